import { z } from "zod";
import { readList } from "../../client/rest/object.ts";
import { findLocalNode } from "../../cluster/installation/local_node.ts";
import type { RunningCommand } from "../../env/command_runner.ts";
import { describeError } from "../../env/log.ts";
import { nodeKind } from "../../kinds/core/node.ts";
import { scanArchive } from "../../lib/images/archive.ts";
import { ImageInspection } from "../../lib/images/inspection.ts";
import type { Cli } from "../cli.ts";
import { localNodeName } from "../client/local_node_name.ts";
import { UsageError } from "../errors.ts";
import { savedSshTarget } from "../kubeconfig/connect.ts";
import { readOutput, runOverSsh, shellQuote } from "../ssh.ts";

/** The Docker daemon of a local or remote node. */
export interface DockerHost {
  readonly name: string;
  /** Undefined if it is not known which node uses this daemon. */
  readonly nodeName?: string | undefined;
  /** True if the user named this host with `--to`. */
  readonly isExplicit?: boolean;
  /** True for the node on which this command runs. */
  readonly isLocal?: boolean;
  docker(args: readonly string[], input?: AsyncIterable<Uint8Array>): RunningCommand;
  /** Lists the paths in the archive that `docker save` produces on this host, without transferring the archive. */
  listArchivePaths(image: string): Promise<readonly string[]>;
}

const Endpoint = z.object({ dockerHost: z.string(), nodeName: z.string().optional() });

/**
 * Returns a node's Docker daemon, reached over SSH. It runs `wherry images endpoint` on the node to find the daemon's
 * address. If that fails, because Wherry is too old or not on the PATH, the root user's default daemon is used. In the
 * remote commands, `$S` expands to sudo unless the SSH user is root.
 */
async function remoteDockerHost(
  cli: Cli,
  target: string,
  asksForPassword: boolean,
  node?: string,
): Promise<DockerHost> {
  const name = node ?? target;
  const run = (line: string, input?: AsyncIterable<Uint8Array>) =>
    runOverSsh(cli, target, line, { input, asksForPassword });
  const query = run("timeout 60 $S wherry images endpoint -o json 2>/dev/null || true");
  const text = await readOutput(query, `reach ${name} over SSH`);
  const endpoint = text.trimStart().startsWith("{") ? Endpoint.parse(JSON.parse(text)) : undefined;
  const dockerCommandLine = (args: readonly string[]) =>
    `$S docker ${[...(endpoint ? ["--host", endpoint.dockerHost] : []), ...args].map(shellQuote).join(" ")}`;
  return {
    name,
    nodeName: node ?? endpoint?.nodeName,
    isExplicit: node === undefined,
    docker: (args, input) => run(dockerCommandLine(args), input),
    async listArchivePaths(image) {
      const listing = run(`${dockerCommandLine(["image", "save", image])} | tar -tf -`);
      return (await readOutput(listing, `check ${image} on ${name}`)).split("\n");
    },
  };
}

/**
 * Returns the Docker daemons to work on:
 * - If `sshTargets` is not empty, the daemons on those hosts.
 * - Otherwise, if this host is a node, its own daemon.
 * - Otherwise, the daemons of all ready nodes, reached over SSH with the login that `wherry connect` saved.
 */
export async function nodeDockerHosts(
  cli: Cli,
  sshTargets: readonly string[] = [],
  { warnsOfOtherNodes = true, asksForPassword = true } = {},
): Promise<DockerHost[]> {
  // Connect to one host at a time, because SSH may prompt for input.
  const hosts: DockerHost[] = [];
  for (const target of sshTargets) hosts.push(await remoteDockerHost(cli, target, asksForPassword));
  if (hosts.length > 0) return hosts;
  const isOnNode = (await cli.env.runningNodeDataDir()) !== undefined;
  const { api } = await cli.session();
  const nodes = await readList(api, nodeKind, undefined);
  if (isOnNode) {
    if (nodes.length > 1 && warnsOfOtherNodes)
      await cli.warn("warning: only this node is included. For the other nodes, use --to USER@HOST");
    return [await localDockerHost(cli, await localNodeName(cli).catch(() => undefined))];
  }
  const target = await savedSshTarget(cli);
  if (target === undefined)
    throw new UsageError(
      "no SSH login is known for the servers: use --to USER@HOST for each server, or save a login with wherry connect USER@HOST",
    );
  const userPrefix = target.includes("@") ? target.slice(0, target.lastIndexOf("@") + 1) : "";
  const apiHost = new URL(api.server).hostname;
  const isNotReady = ({ status }: (typeof nodes)[number]) =>
    status.conditions?.some((condition) => condition.type === "Ready" && condition.status !== "True") === true;
  for (const node of nodes.filter(isNotReady))
    await cli.warn(
      `warning: skipping ${node.metadata.name} because it is not ready. Run this command again when it is ready`,
    );
  for (const { metadata, status } of nodes.filter((node) => !isNotReady(node))) {
    const address = status.addresses?.find(({ type }) => type === "InternalIP")?.address ?? metadata.name;
    // For the server that `wherry connect` used, keep the SSH target as the user typed it, because the SSH
    // configuration may have settings for that name.
    const login = address === apiHost || nodes.length === 1 ? target : userPrefix + address;
    hosts.push(await remoteDockerHost(cli, login, asksForPassword, metadata.name));
  }
  return hosts;
}

/**
 * Returns the Docker CLI flags that select the local node's daemon. Empty if this host is not a node, so that the
 * shell's default daemon is used.
 */
export async function localDockerFlags({ env }: Cli): Promise<string[]> {
  return (await env.runningNodeDataDir()) === undefined ? [] : ["--host", (await findLocalNode(env)).dockerHost];
}

/** The daemon of the node on this host. */
export async function localDockerHost(cli: Cli, nodeName?: string): Promise<DockerHost> {
  return {
    ...shellDockerHost(cli, await localDockerFlags(cli)),
    name: nodeName ?? "this host",
    nodeName,
    isLocal: true,
  };
}

/** The daemon that the user's own `docker` commands use. */
export function shellDockerHost({ env }: Cli, flags: readonly string[] = []): DockerHost {
  const docker: DockerHost["docker"] = (args, input) => env.commandRunner.start("docker", [...flags, ...args], input);
  const listArchivePaths = async (image: string) => [
    ...(await scanArchive(docker(["image", "save", image]).output)).sizes.keys(),
  ];
  return { name: "this host", docker, listArchivePaths };
}

const Image = ImageInspection.extend({ Size: z.number().optional(), Created: z.string().optional() });

export async function inspectImage(host: DockerHost, image: string): Promise<z.infer<typeof Image> | undefined> {
  try {
    const text = await readOutput(host.docker(["image", "inspect", "--", image]), `inspect ${image} on ${host.name}`);
    return z.array(Image).parse(JSON.parse(text))[0];
  } catch (error) {
    if (/no such image|invalid reference/i.test(describeError(error))) return undefined;
    throw error;
  }
}
