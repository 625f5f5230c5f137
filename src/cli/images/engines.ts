import type { RunningProgram } from "../../env/programs.ts";
import { nodeKind } from "../../kinds/core/node.ts";
import type { Cli } from "../cli.ts";
import { sshTarget } from "../connection.ts";
import { UsageError } from "../failure.ts";
import { readList } from "../object.ts";
import { onServer, quoted, textOf } from "../server_shell.ts";
import { readArchive } from "./layers.ts";

/** The Docker Engine of a node, wherever that is. */
export interface NodeEngine {
  readonly name: string;
  docker(words: readonly string[], input?: AsyncIterable<Uint8Array>): RunningProgram;
  /** The paths in the archive that `docker save` writes there. The archive itself stays on the node. */
  savedPaths(image: string): Promise<readonly string[]>;
}

/** `named`: servers by hand. Else all nodes of the cluster, by the user of `wherry connect`; the one on this machine directly. */
export async function nodeEngines(cli: Cli, named: readonly string[] = []): Promise<NodeEngine[]> {
  const byShell = (name: string, target: string): NodeEngine => ({
    name,
    docker: (words, input) => onServer(cli, target, `$S docker ${words.map(quoted).join(" ")}`, input),
    async savedPaths(image) {
      const listing = onServer(cli, target, `$S docker image save ${quoted(image)} | tar -tf -`);
      return (await textOf(listing, `check ${image} on ${name}`)).split("\n");
    },
  });
  if (named.length > 0) return named.map((target) => byShell(target, target));
  const isHere = (await cli.env.runningNode()) !== undefined;
  const { api } = await cli.session();
  const nodes = await readList(api, nodeKind, undefined);
  if (isHere) {
    if (nodes.length > 1) await cli.warn("only this machine: --to USER@HOST names the others");
    return [localEngine(cli, nodes.length === 1 ? (nodes[0]?.metadata.name ?? "") : "this machine")];
  }
  const target = await sshTarget(cli);
  if (target === undefined)
    throw new UsageError(
      "how are the servers reached? Say --to USER@HOST for each, or let wherry connect USER@HOST remember it",
    );
  const user = target.includes("@") ? target.slice(0, target.lastIndexOf("@") + 1) : "";
  const connected = new URL(api.server).hostname;
  const isAway = ({ status }: (typeof nodes)[number]) =>
    status.conditions?.some((condition) => condition.type === "Ready" && condition.status !== "True") === true;
  for (const node of nodes.filter(isAway))
    await cli.warn(`${node.metadata.name} is not ready, and is left out: do the same again when it is back`);
  return nodes
    .filter((node) => !isAway(node))
    .map(({ metadata: { name }, status }) => {
      const address = status.addresses?.find(({ type }) => type === "InternalIP")?.address ?? name;
      // As it was typed: ssh's configuration may have more to say about that name.
      return byShell(name, address === connected || nodes.length === 1 ? target : user + address);
    });
}

export function localEngine({ env }: Cli, name: string): NodeEngine {
  const docker: NodeEngine["docker"] = (words, input) => env.programs.start("docker", words, input);
  const savedPaths = async (image: string) => [
    ...(await readArchive(docker(["image", "save", image]).output)).sizes.keys(),
  ];
  return { name, docker, savedPaths };
}
