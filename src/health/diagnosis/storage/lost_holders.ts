/**
 * Finds replicated volumes whose holder is unreachable or removed. The holder is the node with the writable data, and
 * the standby is the node that receives copies of it.
 */

import type { PersistentVolume } from "../../../kinds/core/persistent_volume.ts";
import type { Observed } from "../../../kinds/kind.ts";
import { estimateReplicationLagMs, isUnprotected, replicaRecordOf } from "../../../kinds/storage/replicated.ts";
import { humanDuration } from "../../../lib/duration.ts";
import { isUnreachable } from "../causes/node_causes.ts";
import { volumeCommand, wherryCommand } from "../command_text.ts";
import { jointRestartHint, jointRestartRemedy, refusalOf } from "../refused_nodes.ts";
import { appOfClaim, podsUsing, restoreCommand } from "./local_volumes.ts";
import type { StorageState, VolumeProblem } from "./storage_state.ts";

/**
 * True if the volume fails over without a user's help. There are two cases:
 * - State "Fencing": the failover has already begun.
 * - State "Protected" with `armed` set: the standby has a recent copy, and automatic failover is enabled. With
 *   `--sync-writes`, that copy must also be in sync.
 */
function failsOverAutomatically(volume: Observed<PersistentVolume>): boolean {
  const { state, armed } = replicaRecordOf(volume) ?? {};
  return state === "Fencing" || (state === "Protected" && armed === true && !isUnprotected(volume));
}

const repairs = ["restore", "upgrade", "mixed", "promote", "automatic"] as const;
type Repair = (typeof repairs)[number];
type RankedProblem = VolumeProblem & { readonly rank: number };

/** The problems that need more than a promotion come first, because an app's report shows only its first one. */
export function lostHolderProblems({
  nodes,
  pods,
  claims,
  volumes = [],
  nodeStorage = [],
  nowMs,
  connections,
}: StorageState): VolumeProblem[] {
  // The node list is empty if the user may not list nodes. Report nothing then, because every node would appear to be
  // removed.
  if (nodes.length === 0) return [];
  const nodeNamed = (name: string | undefined) => nodes.find(({ metadata }) => metadata.name === name);
  const problems = volumes.flatMap((volume): RankedProblem[] => {
    const record = replicaRecordOf(volume);
    const { namespace, name } = volume.spec.claimRef ?? {};
    if (record === undefined || volume.status.phase !== "Bound" || !namespace || !name) return [];
    const { holder, standby, state } = record;
    const holderNode = nodeNamed(holder);
    // In the Conflict state, the data is on a node other than the recorded holder. replica_problems.ts reports that
    // case.
    if (state === "Conflict" || (holderNode !== undefined && !isUnreachable(holderNode))) return [];
    const about = `${namespace}/${name}`;
    const refusal = holderNode && refusalOf(holder, { connections });
    const holderStatus = holderNode === undefined ? "no longer in the cluster" : (refusal ?? "unreachable");
    const blockedReason = record.requested?.action === "promote" ? undefined : record.failoverBlocked;
    const obstacleSuffix =
      record.standbyObstacle && `, and its containers would not start on ${standby}: ${record.standbyObstacle}`;
    const blockedSuffix =
      blockedReason === undefined
        ? (obstacleSuffix ?? "")
        : `, and its automatic failover is blocked: ${blockedReason}`;
    const problem = (
      repair: Repair,
      evidence: string,
      text: string,
      commandLine: string,
      hint: string,
    ): RankedProblem[] => [
      {
        rank: repairs.indexOf(repair),
        about,
        hint,
        subject: `the replicated volume ${about}`,
        endsByItself: repair === "automatic",
        pods: podsUsing(pods, { namespace, name }),
        riskSuffix: ` until ${holder} is back or the volume has another holder`,
        cause: {
          id: holderNode === undefined ? "VolumeOnRemovedNode" : "VolumeOnLostNode",
          summary: `the replicated volume ${about} is held by the server ${holder}, which is ${holderStatus}${blockedSuffix}`,
          evidence,
          remedy: { text, command: commandLine },
        },
      },
    ];
    const reachableNodes = nodes.filter((node) => !isUnreachable(node)).map(({ metadata }) => metadata.name);
    // Volumes that a workload uses together form a group, and fail over together.
    const group = volumes.filter(
      (member) => record.group?.includes(member.metadata.name) && replicaRecordOf(member)?.holder === holder,
    );
    const successor = record.requested?.node ?? standby ?? "";
    if (
      blockedReason === undefined &&
      reachableNodes.includes(successor) &&
      [volume, ...group].every(failsOverAutomatically)
    ) {
      const listCommand = wherryCommand(["volume", "list"], namespace);
      return problem(
        "automatic",
        `it is ${state}`,
        `It fails over to ${successor} automatically. To follow that, run`,
        listCommand,
        "it fails over automatically",
      );
    }
    if (refusal !== undefined) {
      const { text, command } = jointRestartRemedy;
      return problem("upgrade", `it is ${state}`, text, command, jointRestartHint);
    }
    const copiesReportedBy = (node: string) => nodeStorage.find((report) => report.node === node)?.copies;
    // Look for copies on all nodes, not only on the current standby, because a former standby may have a better copy.
    // Each node reports two ages:
    // - "ageMs": the age of its newest consistent copy, taken of the whole group at one instant.
    // - "ownAgeMs": the age of its newest copy of this volume alone.
    const copyAgeOn = (node: string, ageField: "ageMs" | "ownAgeMs") => {
      const report = copiesReportedBy(node);
      if (report !== undefined) return report.find((copy) => copy.volume === volume.metadata.name)?.[ageField];
      return node === standby ? estimateReplicationLagMs(record, nowMs) : undefined;
    };
    const newestCopy = (ageField: "ageMs" | "ownAgeMs") =>
      reachableNodes
        .map((node) => ({ node, ageMs: copyAgeOn(node, ageField) }))
        .flatMap(({ node, ageMs }) => (ageMs === undefined ? [] : [{ node, ageMs }]))
        .sort((a, b) => a.ageMs - b.ageMs)[0];
    const consistentCopy = newestCopy("ageMs");
    const bestCopy = consistentCopy ?? newestCopy("ownAgeMs");
    if (bestCopy === undefined) {
      const removeAdvice =
        holderNode === undefined ? "" : `run "${wherryCommand(["delete", "node", holder])}", and then `;
      const haveAllReported = reachableNodes.every((node) => copiesReportedBy(node) !== undefined);
      const checkAdvice = haveAllReported
        ? ""
        : `"${wherryCommand(["volume", "copies", name], namespace)}" shows which nodes have a copy. `;
      const hasLostStandby =
        standby !== undefined &&
        !reachableNodes.includes(standby) &&
        estimateReplicationLagMs(record, nowMs) !== undefined;
      const noCopyEvidence = haveAllReported
        ? "no reachable node has a complete copy"
        : "it has no standby with a complete copy";
      return problem(
        "restore",
        hasLostStandby ? `its standby ${standby} is unavailable too` : noCopyEvidence,
        `${checkAdvice}Bring back a server that has the data if you can. Otherwise ${removeAdvice}restore the last backup`,
        restoreCommand(volume, { namespace, name }),
        `only if ${holder} is permanently lost and deleted`,
      );
    }
    const { node, ageMs } = bestCopy;
    // The app's other groups may have no copy on a node that is not their standby.
    const promoteCommand = (...flags: string[]) =>
      node === standby
        ? volumeCommand("promote", appOfClaim({ pods, claims }, { namespace, name }), { namespace, name }, ...flags)
        : wherryCommand(["volume", "promote", name, "--to", node, ...flags], namespace);
    if (consistentCopy === undefined)
      return problem(
        "mixed",
        `${node} has a copy that is ${humanDuration(ageMs)} old, but not from one instant with the workload's other volumes`,
        `Start ${holder} again if you can. Otherwise make sure that it is powered off, and restore the last backup or ` +
          "continue from the copies, which can corrupt a database. The command shows their ages and asks first",
        promoteCommand("--allow-mixed"),
        `only if ${holder} is powered off; the copies on ${node} are from different instants, so a backup may be safer`,
      );
    return problem(
      "promote",
      `${node} has a copy${ageMs === 0 ? "" : ` that is ${humanDuration(ageMs)} old`}`,
      `Start ${holder} again if you can, because the copy lacks the last writes. Otherwise make sure that it is ` +
        "powered off, and continue from the copy. The command shows its age and asks first",
      promoteCommand(),
      node === standby && record.standbyObstacle !== undefined
        ? `only if ${holder} is powered off; it first lists the steps that let the containers start on ${node}`
        : `only if ${holder} is powered off; the copy on ${node} ${isUnprotected(volume) ? "may lack confirmed" : "lacks the last"} writes`,
    );
  });
  return problems.sort((a, b) => a.rank - b.rank);
}
