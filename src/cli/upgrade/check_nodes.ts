/** Checks the nodes' versions before an upload. A server before 0.7.0 does not check them itself. */

import type { ApiConnection } from "../../client/rest/api_connection.ts";
import { readList } from "../../client/rest/object.ts";
import { type RunningNode, whyNodesAreTooOld } from "../../cluster/upgrade/mixing.ts";
import { abortAfter, type Clock } from "../../env/clock.ts";
import { describeError } from "../../env/log.ts";
import { nodeKind } from "../../kinds/core/node.ts";
import { oldestPeerRelease } from "../../lib/peers/oldest_peer.ts";
import { fieldOf } from "../../lib/record.ts";
import { wherryVersionFromKubeletVersion } from "../../lib/version.ts";
import type { Cli } from "../cli.ts";
import { readMembers } from "../status/members.ts";
import type { LocalArchive } from "./archive.ts";

const askTimeoutMs = 10_000;

/** Asks the node's process, because its stored Node may be outdated. */
async function runningVersionOf(api: ApiConnection, clock: Clock, name: string): Promise<string | undefined> {
  const { signal, cancel } = abortAfter(clock, askTimeoutMs);
  try {
    const request = { method: "GET", path: `/api/v1/nodes/${name}/proxy/metrics`, accept: "*/*" } as const;
    const metrics = Buffer.concat(await Array.fromAsync(await api.stream(request, signal))).toString();
    return wherryVersionFromKubeletVersion(/^kubernetes_build_info\{.*?git_version="([^"]+)"/m.exec(metrics)?.[1]);
  } catch {
    // A witness has no kubelet. The cluster itself reports a node that is down.
    return undefined;
  } finally {
    cancel();
  }
}

async function readRunningNodes(api: ApiConnection, clock: Clock): Promise<RunningNode[]> {
  const nodeNames = (await readList(api, nodeKind, undefined)).map(({ metadata }) => metadata.name);
  // With an external etcd, there are no members.
  const members = (await readMembers(api).catch(() => undefined))?.members ?? [];
  const names = [...new Set([...nodeNames, ...members.map(({ name }) => name)])].sort();
  const nodes = await Promise.all(
    names.map(async (name) => ({ name, version: await runningVersionOf(api, clock, name) })),
  );
  // The server that answers may run no kubelet. It then stands for the first node whose version is unknown.
  const gitVersion = fieldOf(await api.json({ method: "GET", path: "/version" }), "gitVersion");
  const serverVersion = wherryVersionFromKubeletVersion(String(gitVersion));
  if (nodes.some(({ version }) => version === serverVersion)) return nodes;
  const unknown = nodes.find(({ version }) => version === undefined);
  return nodes.map((node) => (node === unknown ? { name: api.server, version: serverVersion } : node));
}

/** Throws if a node is older than the oldest peer that the archive permits. */
export async function checkNodesAgainstArchive(cli: Cli, { path }: LocalArchive): Promise<void> {
  const { api } = await cli.session();
  const nodes = await readRunningNodes(api, cli.env.clock);
  if (nodes.length < 2) return;
  const oldestPeer = await cli.env.oldestPeerOfArchive?.(path).catch(async (error: unknown) => {
    await cli.warn(
      `warning: ${describeError(error)}. Assuming that it needs ${oldestPeerRelease} or later on every node`,
    );
    return oldestPeerRelease;
  });
  const problem = whyNodesAreTooOld(nodes, oldestPeer);
  if (problem !== undefined) throw new Error(problem);
}
