/** Finds local volumes that pods cannot use: their node is unreachable or removed, or their directory is missing. */

import type { Pod } from "../../../kinds/core/pod.ts";
import type { Observed } from "../../../kinds/kind.ts";
import { timeMs } from "../../../kinds/meta/timestamp.ts";
import { holdOf, type VolumeHold } from "../../../kinds/storage/volume_hold.ts";
import { tryParseJsonAs } from "../../../lib/json/try_parse.ts";
import {
  adoptPathCommand,
  MissingMount,
  missingMountAnnotation,
  missingMountReason,
} from "../../../wherry_api/storage/missing_mount.ts";
import { isUnreachable } from "../causes/node_causes.ts";
import { quoted, wherryCommand } from "../command_text.ts";
import type { Cause } from "../diagnosis.ts";
import type { Finding } from "../finding.ts";
import { containerStatusesOf, eventsOf, isReady, isSucceededOrDeleting, lastSeenMs } from "../pod_view.ts";
import { jointRestartHint, jointRestartRemedy, refusalOf } from "../refused_nodes.ts";
import { isRunningRestore, runningRestoreRemedy } from "./held_volumes.ts";
import {
  type ClaimRef,
  hostnameLabel,
  type LocalVolume,
  localVolumes,
  podsUsing,
  restoreCommand,
} from "./local_volumes.ts";
import { lostHolderProblems } from "./lost_holders.ts";
import type { StorageState, VolumeProblem } from "./storage_state.ts";

/**
 * Explains why the pods cannot use their volumes. This includes replicated volumes whose holder (the node with the
 * writable data) is lost.
 */
export function volumeCauses(state: StorageState): Cause[] {
  return [
    ...[...unavailableNodeProblems(state), ...lostHolderProblems(state)].filter(({ pods }) => pods.length > 0),
    ...missingDataProblems(state),
  ].map(({ cause }) => cause);
}

/** Returns findings for unusable volumes. Unlike `volumeCauses`, this includes PVCs that no pod currently uses. */
export function volumeFindings(state: StorageState): Finding[] {
  const problems = [...unavailableNodeProblems(state), ...lostHolderProblems(state), ...missingDataProblems(state)];
  return problems
    .filter(({ isBeingRestored }) => !isBeingRestored)
    .map(({ cause, about, pods, riskSuffix, hint, endsByItself, subject }) => ({
      id: cause.id,
      about,
      severity: pods.length > 0 ? "high" : "medium",
      finding: cause.summary,
      risk: `${usersOf(pods)} cannot run${riskSuffix}`,
      subjects: { data: subject, users: usersOf(pods) },
      command: `${cause.remedy.command}   # ${hint}`,
      autoFixable: false,
      ...(endsByItself && { endsByItself }),
    }));
}

const usersOf = (pods: VolumeProblem["pods"]) =>
  pods.map(({ metadata }) => metadata.name).join(", ") || "containers that use it";

function unavailableNodeProblems(state: StorageState): VolumeProblem[] {
  const { nodes, pods, volumes = [] } = state;
  // The node list is empty if the user may not list nodes. Report nothing then, because every node would appear to be
  // removed.
  if (nodes.length === 0) return [];
  return localVolumes(volumes).flatMap((volume) => {
    const volumeNodes = nodes.filter(({ metadata: { name, labels } }) =>
      volume.nodeNames.some((wanted) => wanted === name || wanted === labels?.[hostnameLabel]),
    );
    if (volume.claim === undefined || !volumeNodes.every(isUnreachable)) return [];
    const claimPods = podsUsing(pods, volume.claim);
    const persistentVolume = volumes.find(({ metadata }) => metadata.name === volume.name);
    const restoreCommandLine = restoreCommand(persistentVolume, volume.claim);
    const [volumeNode] = volumeNodes;
    return volumeNode === undefined
      ? withHoldRemedy(
          removedNodeProblem(volume, volume.claim, claimPods, restoreCommandLine),
          persistentVolume && holdOf(persistentVolume),
        )
      : unreachableNodeProblem(volume, volume.claim, claimPods, volumeNode.metadata.name, restoreCommandLine, state);
  });
}

/**
 * If the volume has a "hold", replaces the problem's remedy with the command that finishes the operation that placed
 * the hold. A hold locks a volume during a move or a restore. The usual remedy, `wherry volume adopt`, would reject
 * such a volume.
 */
function withHoldRemedy(problem: VolumeProblem, hold: VolumeHold | undefined): VolumeProblem {
  if (hold === undefined) return problem;
  const text = `The volume is held because ${hold.reason}. If that operation is no longer running, finish it with`;
  // A restore is expected to find the node or the directory missing, as on a new server.
  const summary =
    hold.operation === "restore" ? `the volume ${problem.about} is held because ${hold.reason}` : problem.cause.summary;
  const isBeingRestored = isRunningRestore(hold);
  const remedy = isBeingRestored ? runningRestoreRemedy : { text, command: hold.finish };
  return {
    ...problem,
    isBeingRestored,
    ...(hold.operation === "restore" && { subject: undefined }),
    cause: { ...problem.cause, summary, remedy },
    riskSuffix: ` while the volume is held, because ${hold.reason}`,
    hint: "if it is no longer running",
  };
}

function unreachableNodeProblem(
  { path }: LocalVolume,
  claim: ClaimRef,
  pods: VolumeProblem["pods"],
  node: string,
  restoreCommandLine: string,
  state: StorageState,
): VolumeProblem {
  const about = `${claim.namespace}/${claim.name}`;
  const states = pods.map(({ metadata: { name, deletionTimestamp }, spec }) => {
    if (!spec.nodeName) return `${name} cannot be scheduled on another node`;
    return deletionTimestamp === undefined ? `${name} cannot move to another node` : `${name} is stuck in Terminating`;
  });
  const subject = `the data of the volume ${about}`;
  const refusal = refusalOf(node, state);
  const problem: VolumeProblem = {
    about,
    subject,
    pods,
    cause: {
      id: "VolumeOnLostNode",
      summary: `${subject} is on the server ${node}, which is ${refusal ?? "unreachable"}`,
      evidence: [`the volume is ${path} on ${node}`, ...states].join("; "),
      remedy: {
        text:
          `Only ${node} has this data, so deleting the container does not help. If ${node} is permanently lost, run ` +
          `"${wherryCommand(["delete", "node", node])}", and then restore a backup on another node with "${restoreCommandLine}". ` +
          `Otherwise check its power and network. On ${node}, run`,
        command: "systemctl restart wherry",
      },
    },
    riskSuffix: ` until ${node} is back, because no other server has ${path}`,
    hint: `on ${node}, after you check its power and network`,
  };
  if (refusal === undefined) return problem;
  return { ...problem, cause: { ...problem.cause, remedy: jointRestartRemedy }, hint: jointRestartHint };
}

function removedNodeProblem(
  { path, nodeNames: [node = ""] }: LocalVolume,
  claim: ClaimRef,
  pods: VolumeProblem["pods"],
  restoreCommandLine: string,
): VolumeProblem {
  const about = `${claim.namespace}/${claim.name}`;
  const deleteClaimCommand = wherryCommand(["delete", "pvc", claim.name], claim.namespace);
  const subject = `the data of the volume ${about}`;
  return {
    about,
    subject,
    pods,
    cause: {
      id: "VolumeOnRemovedNode",
      summary: `${subject} is on the server ${node}, which is no longer in the cluster`,
      evidence: `the volume is ${path} on ${node}`,
      remedy: {
        text:
          `To restore a backup on another node, run "${restoreCommandLine}". If there is no copy at all, run "${deleteClaimCommand}" and ` +
          "re-create the volume and its container: the new volume is empty. If a server has the directory, because " +
          `${node} was renamed or you copied the data, run`,
        command: wherryCommand(["volume", "adopt", claim.name, "--node", "NODE"], claim.namespace),
      },
    },
    riskSuffix: `; "${restoreCommandLine}" restores a backup, and "${deleteClaimCommand}" lets you start again with an empty volume`,
    hint: `if NODE has the directory; add --path if it is not ${path}`,
  };
}

/** Matches the kubelet's FailedMount message for a missing directory. */
const missingPathPattern = /for volume "([^"]+)" : path "(.+)" does not exist$/;
/** The reasons that a container may report while it waits for a mount. */
const mountWaitReasons = new Set(["ContainerCreating", "PodInitializing", "CrashLoopBackOff", missingMountReason]);

const missingDataProblems = (state: StorageState) => [
  ...missingDirectoryProblems(state),
  ...missingMountProblems(state),
];

/** Lists the pods that wait for a mount, each with its newest FailedMount event. */
function failedMounts({ pods, events = [] }: StorageState) {
  return pods.flatMap((pod) => {
    const { name, namespace, uid } = pod.metadata;
    const node = pod.spec.nodeName;
    if (!node || isReady(pod) || isSucceededOrDeleting(pod)) return [];
    // Compare the UID too, because a StatefulSet reuses pod names and events outlive their pods.
    const event = eventsOf({ events }, "Pod", name, "FailedMount").find(
      ({ involvedObject }) => involvedObject.namespace === namespace && (involvedObject.uid ?? uid) === uid,
    );
    return event === undefined || hasMountedSince(pod, lastSeenMs(event)) ? [] : [{ pod, node, event }];
  });
}

function missingMountProblems(state: StorageState): VolumeProblem[] {
  const blockedPods = failedMounts(state).flatMap(({ pod, node, event }) => {
    const missing = tryParseJsonAs(MissingMount, event.metadata.annotations?.[missingMountAnnotation]);
    return missing === undefined ? [] : { pod, missing: { ...missing, node } };
  });
  const groups = Map.groupBy(blockedPods, ({ missing }) => `${missing.node}:${missing.path}`);
  return [...groups].flatMap(([about, group]): VolumeProblem[] => {
    const missing = group[0]?.missing;
    if (missing === undefined) return [];
    const { path, mountPoint, node } = missing;
    const ifMoved = `you have moved the data, run "${adoptPathCommand(missing)}"`;
    const problem: VolumeProblem = {
      about,
      subject: `the bind mount ${path}`,
      pods: group.map(({ pod }) => pod),
      cause: {
        id: "VolumeDirectoryMissing",
        summary: `the disk of the bind mount ${path} is not mounted at ${mountPoint} on the server ${node}`,
        evidence: undefined,
        remedy: {
          text: `The container waits, so that it does not start on empty data, and starts when the disk is back. If ${ifMoved}. To mount the disk, run on ${node}`,
          command: `mount ${quoted(mountPoint)}`,
        },
      },
      riskSuffix: " until the disk is back",
      hint: `on ${node}; if ${ifMoved}`,
    };
    return [problem];
  });
}

function missingDirectoryProblems(state: StorageState): VolumeProblem[] {
  const { volumes = [] } = state;
  const blockedPods = failedMounts(state).flatMap(({ pod, node, event }) => {
    const [, volume, path] = missingPathPattern.exec(event.message ?? "") ?? [];
    return volume === undefined || path === undefined ? [] : [{ pod, node, volume, path, evidence: event.message }];
  });
  return [...Map.groupBy(blockedPods, ({ volume }) => volume).values()].flatMap((group): VolumeProblem[] => {
    const [first] = group;
    if (first === undefined) return [];
    const { node, volume, path, evidence } = first;
    const claim = localVolumes(volumes).find(({ name }) => name === volume)?.claim;
    const about = claim === undefined ? volume : `${claim.namespace}/${claim.name}`;
    const persistentVolume = volumes.find(({ metadata }) => metadata.name === volume);
    const subject = claim?.name ?? `pv/${volume}`;
    const adoptCommand = wherryCommand(
      ["volume", "adopt", subject, "--node", node, "--path", "DIRECTORY"],
      claim?.namespace,
    );
    const restoreAdvice =
      claim === undefined
        ? ""
        : `If it was deleted, restore a backup with "${restoreCommand(persistentVolume, claim)}". `;
    const problem: VolumeProblem = {
      about,
      pods: group.map(({ pod }) => pod),
      cause: {
        id: "VolumeDirectoryMissing",
        summary: `the directory ${path} of the volume ${about} is missing on the server ${node}`,
        evidence,
        remedy: {
          text:
            `The container starts when the directory is back. ${restoreAdvice}If the data is elsewhere, run "${adoptCommand}". ` +
            `Creating the directory with mkdir gives the container an empty volume. If its disk is not mounted, run on ${node}`,
          command: `mount -a && ls -ld ${quoted(path)}`,
        },
      },
      riskSuffix: `; creating the directory with mkdir would give an empty volume${claim === undefined ? "" : `, and "${restoreCommand(persistentVolume, claim)}" restores a backup`}`,
      hint: `on ${node}; if the data is elsewhere, run "${adoptCommand}"`,
    };
    return [withHoldRemedy(problem, persistentVolume && holdOf(persistentVolume))];
  });
}

/**
 * Whether the container statuses show that the pod's volumes have been mounted since `atMs`. Used to ignore outdated
 * FailedMount events.
 */
function hasMountedSince(pod: Observed<Pod>, atMs: number): boolean {
  return containerStatusesOf(pod).some(({ state, lastState }) => {
    const reason = state?.waiting?.reason;
    const started = state?.running ?? state?.terminated ?? lastState?.terminated;
    return (reason !== undefined && !mountWaitReasons.has(reason)) || (timeMs(started?.startedAt) ?? 0) > atMs;
  });
}
