/** Checks that the nodes of a cluster work together. */

import { readList } from "../../client/rest/object.ts";
import { lastArchive } from "../../data/volumes/backup/destination_history.ts";
import { checkNodeOperation, checkNodeTimeoutMs } from "../../data/volumes/health/node_checks.ts";
import { sleep } from "../../env/clock.ts";
import { describeError } from "../../env/log.ts";
import type { ClusterSnapshot } from "../../health/diagnosis/findings/cluster_findings.ts";
import type { NodeChecks } from "../../health/diagnosis/findings/node_check_findings.ts";
import { nodeKind } from "../../kinds/core/node.ts";
import { StatusError } from "../../kinds/meta/status_error.ts";
import type { NodeCheck } from "../../wherry_api/node/node_check.ts";
import { isNodeReady } from "../../wherry_api/node/node_ready.ts";
import { expectsPodTraffic } from "../../wherry_api/node/pod_network.ts";
import { clientOf, findBackupState } from "../backup/schedule.ts";
import type { Cli } from "../cli.ts";
import { readMembers } from "../status/members.ts";
import { connectVolumeCluster } from "../volumes/volume_cluster.ts";

export interface NodeReport extends NodeChecks {
  /** The number of servers and witnesses. */
  readonly memberCount?: number | undefined;
  /** The nodes without a result. `mayRespondLater` is false if the user lacks the right. */
  readonly unchecked: readonly { readonly node: string; readonly reason: string; readonly mayRespondLater: boolean }[];
}

type Cluster = Pick<ClusterSnapshot, "nodes" | "servers">;

/** Asks each ready node once. A single node is not asked. */
export async function readNodeChecks(cli: Cli, { nodes, servers }: Cluster): Promise<NodeReport> {
  if (nodes.length < 2) return { checks: [], servers: [], unchecked: [] };
  const { nodeRpc } = await connectVolumeCluster(cli);
  const { api } = await cli.session();
  const to = (await findBackupState(api).catch(() => undefined))?.to;
  const backups = to?.startsWith("/")
    ? { directory: to, file: await lastArchive(clientOf(api), to).catch(() => undefined) }
    : undefined;
  const serverNames = (servers?.members ?? []).flatMap(({ name, role }) => (role === "witness" ? [] : name));
  const checks: NodeCheck[] = [];
  const unchecked: NodeReport["unchecked"][number][] = [];
  const check = async (object: Cluster["nodes"][number]) => {
    const node = object.metadata.name;
    if (!isNodeReady(object)) return void unchecked.push({ node, reason: "it is not ready", mayRespondLater: true });
    const request = serverNames.includes(node) ? { backups } : {};
    try {
      checks.push({
        node,
        ...(await nodeRpc.call(node, checkNodeOperation, request, { timeoutMs: checkNodeTimeoutMs })),
      });
    } catch (error) {
      const mayRespondLater = !(error instanceof StatusError && error.code === 403);
      unchecked.push({ node, reason: describeError(error), mayRespondLater });
    }
  };
  await Promise.all(nodes.map(check));
  // A node that does not respond may have died a moment ago, which is no fault of the network.
  const isJudged = (name: string) =>
    nodes.some((node) => node.metadata.name === name && expectsPodTraffic(node)) &&
    !unchecked.some(({ node, mayRespondLater }) => node === name && mayRespondLater);
  return {
    checks: checks
      .map((one) => ({ ...one, paths: one.paths.filter(({ node }) => isJudged(one.node) && isJudged(node)) }))
      .sort((a, b) => a.node.localeCompare(b.node)),
    nodes,
    servers: serverNames,
    memberCount: servers?.members.length,
    backupDirectory: backups?.directory,
    unchecked,
  };
}

const settleMs = 30_000;

/** Repeats the checks while they fail, for a time, because a node that has just started is still setting its routes. */
export async function readSettledNodeChecks(cli: Cli): Promise<NodeReport> {
  const { clock } = cli.env;
  const { api } = await cli.session();
  for (const endMs = clock.monotonicMs() + settleMs; ; await sleep(clock, 1000)) {
    const isLastTry = clock.monotonicMs() >= endMs;
    try {
      const [nodes, servers] = await Promise.all([
        readList(api, nodeKind, undefined),
        readMembers(api).catch(() => {}),
      ]);
      const report = await readNodeChecks(cli, { nodes, servers: servers ?? undefined });
      const expected = nodes.filter(expectsPodTraffic).map(({ metadata }) => metadata.name);
      const hasAllPaths = ({ node, paths }: NodeCheck) =>
        !expected.includes(node) || paths.filter(({ result }) => result === "open").length === expected.length - 1;
      if (isLastTry || (report.checks.every(hasAllPaths) && !report.unchecked.some((one) => one.mayRespondLater)))
        return report;
    } catch (error) {
      if (isLastTry || !(error instanceof StatusError && error.code >= 500)) throw error;
    }
  }
}

/** Says what has passed, and what was not checked. */
export function nodeReportLines(report: NodeReport): string[] {
  const { checks, servers, backupDirectory, unchecked, memberCount } = report;
  if (checks.length + unchecked.length === 0) return ["The cluster has only one node, so there is nothing to check."];
  const names = (list: readonly NodeCheck[]) => list.map(({ node }) => node).join(", ");
  const withPaths = checks.filter(({ paths }) => paths.length > 0);
  const ofServers = checks.filter(({ node }) => servers.includes(node));
  const passed = (list: readonly NodeCheck[], test: (check: NodeCheck) => boolean, text: string) =>
    list.length > 0 && list.every(test) ? [`OK on ${names(list)}: ${text}.`] : [];
  return [
    ...passed(
      withPaths,
      ({ paths }) => paths.every(({ result }) => result === "open"),
      "pods reach the other nodes, with full-size packets",
    ),
    ...passed(ofServers, ({ backups }) => backups === "same", `${backupDirectory} has the cluster's backups`),
    ...passed(ofServers, (one) => (one.poolProblem ?? one.watchdogProblem) === undefined, "ready for failover"),
    ...(backupDirectory !== undefined && ofServers.length > 1 && !ofServers.some(({ backups }) => backups === "same")
      ? [`Not checked: that all servers share ${backupDirectory}, because it has no finished backup.`]
      : []),
    ...checks.flatMap(({ node, paths }) =>
      paths.some(({ result }) => result === "unknown")
        ? `Not checked: the pod network of ${node}, which cannot send ICMP.`
        : [],
    ),
    ...unchecked.map(({ node, reason }) => `Not checked: ${node}, because ${reason}.`),
    ...(memberCount === 2
      ? ["With two servers, the loss of either stops the cluster. Join a third, or a witness."]
      : []),
  ];
}
