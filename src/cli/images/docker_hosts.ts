import { readList } from "../../client/rest/object.ts";
import type { RunningCommand } from "../../env/command_runner.ts";
import { nodeKind } from "../../kinds/core/node.ts";
import type { Cli } from "../cli.ts";
import { UsageError } from "../errors.ts";
import { sshTarget } from "../kubeconfig/connect.ts";
import { readOutput, runOverSsh, shellQuote } from "../ssh.ts";
import { readArchive } from "./layers.ts";

/** The Docker daemon of a local or remote node. */
export interface DockerHost {
  readonly name: string;
  docker(words: readonly string[], input?: AsyncIterable<Uint8Array>): RunningCommand;
  /** The paths in the archive that `docker save` writes there. The archive itself stays on the node. */
  savedPaths(image: string): Promise<readonly string[]>;
}

/**
 * Returns the Docker daemons of the `named` servers. Without names, returns the local daemon if a node runs on this
 * host, and otherwise those of all ready nodes, over SSH as the user saved by `wherry connect`.
 */
export async function nodeDockerHosts(cli: Cli, named: readonly string[] = []): Promise<DockerHost[]> {
  const byShell = (name: string, target: string): DockerHost => ({
    name,
    docker: (words, input) => runOverSsh(cli, target, `$S docker ${words.map(shellQuote).join(" ")}`, input),
    async savedPaths(image) {
      const listing = runOverSsh(cli, target, `$S docker image save ${shellQuote(image)} | tar -tf -`);
      return (await readOutput(listing, `check ${image} on ${name}`)).split("\n");
    },
  });
  if (named.length > 0) return named.map((target) => byShell(target, target));
  const isHere = (await cli.env.runningNode()) !== undefined;
  const { api } = await cli.session();
  const nodes = await readList(api, nodeKind, undefined);
  if (isHere) {
    if (nodes.length > 1)
      await cli.warn("warning: only this node is included. For the other nodes, use --to USER@HOST");
    return [localDockerHost(cli, nodes.length === 1 ? (nodes[0]?.metadata.name ?? "") : "this host")];
  }
  const target = await sshTarget(cli);
  if (target === undefined)
    throw new UsageError(
      "no SSH login is known for the servers: use --to USER@HOST for each server, or save a login with wherry connect USER@HOST",
    );
  const user = target.includes("@") ? target.slice(0, target.lastIndexOf("@") + 1) : "";
  const connected = new URL(api.server).hostname;
  const isNotReady = ({ status }: (typeof nodes)[number]) =>
    status.conditions?.some((condition) => condition.type === "Ready" && condition.status !== "True") === true;
  for (const node of nodes.filter(isNotReady))
    await cli.warn(
      `warning: skipping ${node.metadata.name} because it is not ready. Run this command again when it is ready`,
    );
  return nodes
    .filter((node) => !isNotReady(node))
    .map(({ metadata: { name }, status }) => {
      const address = status.addresses?.find(({ type }) => type === "InternalIP")?.address ?? name;
      // As it was typed: ssh's configuration may have more to say about that name.
      return byShell(name, address === connected || nodes.length === 1 ? target : user + address);
    });
}

export function localDockerHost({ env }: Cli, name: string): DockerHost {
  const docker: DockerHost["docker"] = (words, input) => env.programs.start("docker", words, input);
  const savedPaths = async (image: string) => [
    ...(await readArchive(docker(["image", "save", image]).output)).sizes.keys(),
  ];
  return { name, docker, savedPaths };
}
