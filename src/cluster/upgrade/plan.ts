/**
 * Checks every node and every uploaded release archive, and decides what an upgrade or a rollback does to each node. In
 * a node's plan, `from` is the current version, `to` is the target version, and `origin` is the version that a later
 * rollback would restore.
 */

import { checkVersionSupportsFormats } from "../../client/stored_formats.ts";
import { describeError } from "../../env/log.ts";
import { StatusError } from "../../kinds/meta/status_error.ts";
import type { UpgradeCluster, UpgradeNode } from "./cluster.ts";
import { whyNodesAreTooOld, whyTargetIsTooOld } from "./mixing.ts";
import type { NodeStatus } from "./node_protocol.ts";
import { whyRelayWouldBeLost } from "./relay_protocol.ts";
import type { ArchiveInfo, NodeProgress, Upgrade } from "./status.ts";

export const conflictError = (message: string) => new StatusError(409, "Conflict", message);

type Plan = Pick<Upgrade, "version" | "nodes" | "archive">;

/** A node's status, or the error if the status request failed. */
interface NodeStatusResult {
  readonly node: UpgradeNode;
  readonly status?: NodeStatus;
  readonly error?: unknown;
}

async function collectStatuses(cluster: UpgradeCluster): Promise<NodeStatusResult[]> {
  const fetchStatus = (node: UpgradeNode): Promise<NodeStatusResult> =>
    cluster.call(node, { type: "status" }).then(
      (status) => ({ node, status }),
      (error: unknown) => ({ node, error }),
    );
  return Promise.all((await cluster.nodes()).map(fetchStatus));
}

/** Plans an upgrade. `archiveNodeName` is the node that stores the uploaded archives. */
export async function planUpgrade(
  cluster: UpgradeCluster,
  archiveNodeName: string,
  uploadedArchives: readonly ArchiveInfo[],
  lastUpgrade: Upgrade | undefined,
): Promise<Plan> {
  const archiveNode = { name: archiveNodeName, role: "server" } as const;
  const archiveNodeStatus = await cluster.call(archiveNode, { type: "status" });
  const archivesByArchitecture = new Map<string, ArchiveInfo>();
  for (const { sha256, size } of uploadedArchives) {
    const inspectedArchitecture = (await cluster.call(archiveNode, { type: "inspect", sha256 })).data;
    // If the archive's architecture is unknown, assume that it is the architecture of `archiveNode`. A wrong guess is
    // detected later: the executable fails to run, so the node rejects it.
    const architecture = inspectedArchitecture ?? archiveNodeStatus.architecture;
    if (archivesByArchitecture.has(architecture))
      throw conflictError(
        `nothing was changed, because two of the archives are for ${architecture}; specify one of them`,
      );
    archivesByArchitecture.set(architecture, { sha256, size });
  }
  const describeMissingArchive = (architecture: string) =>
    `it needs an archive for ${architecture}, but got only ${[...archivesByArchitecture.keys()].join(" and ")}; specify wherry-VERSION-linux-${architecture}.tar.xz`;
  const statusResults = await collectStatuses(cluster);
  const archive = archivesByArchitecture.get(archiveNodeStatus.architecture);
  // The only way to learn the new version is to run the executable. A "stage" request makes `archiveNode` unpack the
  // executable and report its version.
  const stageResult = archive && (await cluster.call(archiveNode, { type: "stage", archive }));
  const version = stageResult?.staged;
  const runningNodes = statusResults.map(({ node, status }) => ({ name: node.name, version: status?.version }));
  const mixingProblem =
    whyNodesAreTooOld(runningNodes, stageResult?.data) ?? whyTargetIsTooOld(runningNodes.length, version ?? "");
  if (mixingProblem !== undefined) throw conflictError(mixingProblem);
  const relayProblem = await whyRelayWouldBeLost(cluster.client, stageResult?.stagedRelayProtocol);
  if (relayProblem !== undefined) throw conflictError(relayProblem);

  const problems: string[] = [];
  const nodes: NodeProgress[] = [];
  for (const { node, status, error } of statusResults) {
    if (status === undefined) {
      problems.push(`${node.name}: ${describeError(error)}; start the node, or remove it from the cluster`);
      continue;
    }
    const from = status.version;
    const architecture = status.architecture;
    if (from === version) {
      // The node already runs the new version, perhaps because an earlier attempt at this upgrade installed it. In that
      // case, keep the `origin` from that attempt, so that the node can still be rolled back.
      const origin = lastUpgrade?.version === version ? versionBeforeUpgrade(lastUpgrade, node.name, status) : null;
      nodes.push({ ...node, from, to: from, state: "unchanged", architecture, origin });
      continue;
    }
    const nodeArchive = archivesByArchitecture.get(architecture);
    const problem =
      nodeArchive === undefined ? describeMissingArchive(architecture) : version && blockerOf(status, version);
    if (problem !== undefined) problems.push(`${node.name}: ${problem}`);
    const progress = { ...node, from, to: version ?? from, state: "pending", architecture, origin: from } as const;
    nodes.push(nodeArchive === archive ? progress : { ...progress, archive: nodeArchive });
  }
  if (problems.length > 0 || archive === undefined || version === undefined)
    throw blockedNodesError("upgraded", problems);
  if (nodes.some(({ state }) => state === "pending")) await checkVersionSupportsFormats(cluster.client, version);
  return { version, nodes, archive: { ...archive, node: archiveNodeName } };
}

export async function planRollback(cluster: UpgradeCluster, lastUpgrade: Upgrade | undefined): Promise<Plan> {
  if (lastUpgrade === undefined)
    throw conflictError("there is nothing to roll back: wherry upgrade has not run in this cluster");
  const { version } = lastUpgrade;
  const problems: string[] = [];
  const statusResults = await collectStatuses(cluster);
  const nodes = statusResults.flatMap(({ node, status, error }): NodeProgress[] => {
    const originalVersion = versionBeforeUpgrade(lastUpgrade, node.name, status);
    const from = status?.version ?? version;
    const unchanged = { ...node, from, to: from, state: "unchanged", origin: originalVersion } as const;
    if (originalVersion === null || from !== version)
      return status === undefined ? [] : [{ ...unchanged, origin: null }];
    if (status === undefined) return [{ ...unchanged, skipped: `it is unreachable (${describeError(error)})` }];
    // `previous` is the version of the executable that the node saved for a rollback. `replacement` is the version of
    // the installed executable, if that file was replaced while the node was running.
    if (status.previous !== originalVersion && status.replacement === originalVersion)
      return [{ ...unchanged, skipped: `${originalVersion} is already installed there; restart Wherry to use it` }];
    if (status.previous !== originalVersion)
      return [
        {
          ...unchanged,
          skipped: `it does not have the executable of ${originalVersion}; install that version manually`,
        },
      ];
    const blocker = blockerOf(status, originalVersion);
    if (blocker !== undefined) problems.push(`${node.name}: ${blocker}`);
    return [{ ...unchanged, to: originalVersion, state: "pending" }];
  });
  if (problems.length > 0) throw blockedNodesError("rolled back", problems);
  const targetVersions = new Set(nodes.filter(({ state }) => state === "pending").map(({ to }) => to));
  if (targetVersions.size === 0) {
    const skipped = nodes.flatMap(({ name, skipped }) => (skipped === undefined ? [] : `${name}: ${skipped}`));
    if (skipped.length > 0) throw blockedNodesError("rolled back", skipped);
    throw conflictError(`there is nothing to roll back: no node runs ${version} as a result of the last upgrade`);
  }
  for (const target of targetVersions) {
    const mixingProblem = whyTargetIsTooOld(statusResults.length, target);
    if (mixingProblem !== undefined) throw conflictError(mixingProblem);
    await checkVersionSupportsFormats(cluster.client, target);
  }
  return { version, nodes };
}

/** Returns the version that the node ran before `lastUpgrade`, or null if that upgrade did not change the node. */
function versionBeforeUpgrade(lastUpgrade: Upgrade, name: string, status: NodeStatus | undefined): string | null {
  const node = lastUpgrade.nodes.find((entry) => entry.name === name);
  if (node === undefined) return null;
  // An upgrade that 0.2.0 has stored lacks `origin`. In that case, use the previous version that the node reports.
  if (node.state === "unchanged") return node.origin === undefined ? (status?.previous ?? null) : node.origin;
  // If `lastUpgrade` has no archive, it was a rollback, and `to` is the node's original version. A node that finished
  // the rollback already runs that version.
  if (lastUpgrade.archive === undefined) return node.state === "done" ? null : node.to;
  return node.state === "pending" || node.state === "staged" ? null : node.from;
}

/** Returns why the node cannot switch to version `to`. Nothing blocks the switch if that version is already on disk. */
const blockerOf = ({ blocker, replacement }: NodeStatus, to: string) => (replacement === to ? undefined : blocker);

const blockedNodesError = (verb: string, problems: string[]) =>
  conflictError(`nothing was changed, because these nodes cannot be ${verb}:\n  ${problems.sort().join("\n  ")}`);
