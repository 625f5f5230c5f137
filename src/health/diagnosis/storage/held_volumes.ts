/**
 * Explains why pods do not start while their volume or host path is held. A hold is a lock that a move, restore or
 * rollback takes, so that no pod uses the data in the meantime. A hold's `finish` and `cancel` fields are the command
 * lines that complete or abort that operation.
 */
import { timeMs } from "../../../kinds/meta/timestamp.ts";
import { clusterRestoreReason, holdOf, type VolumeHold } from "../../../kinds/storage/volume_hold.ts";
import { tryParseJsonAs } from "../../../lib/json/try_parse.ts";
import { isRecord } from "../../../lib/record.ts";
import { pathHoldAnnotation, ShownPathHold } from "../../../wherry_api/storage/path_hold.ts";
import type { Cause, Diagnosis, Remedy } from "../diagnosis.ts";
import type { Finding } from "../finding.ts";
import { eventsOf } from "../pod_view.ts";
import { podsUsing } from "./local_volumes.ts";
import type { StorageState } from "./storage_state.ts";

/** The age at which a hold becomes a finding. A newer hold most likely belongs to a command that is still running. */
const overdueAfterMs = 600_000;

/** The server is restoring the data, so a second restore is the wrong advice. */
export const isRunningRestore = ({ reason }: Pick<VolumeHold, "reason">) => reason === clusterRestoreReason;

export const runningRestoreRemedy: Remedy = {
  text: "The restore is running, and the containers start when it has finished. To follow it, run",
  command: "wherry status",
};

function heldVolumes({ pods, volumes = [] }: Pick<StorageState, "pods" | "volumes">) {
  return volumes.flatMap((volume) => {
    const hold = holdOf(volume);
    const { namespace, name } = volume.spec.claimRef ?? {};
    if (hold === undefined || namespace === undefined || name === undefined) return [];
    const about = `${namespace}/${name}`;
    const summary =
      hold.operation === "restore" && !isRunningRestore(hold)
        ? `a restore of the volume ${about} is unfinished: ${hold.reason}`
        : `the volume ${about} is held because ${hold.reason}`;
    return [
      {
        hold,
        about,
        summary,
        isUsedByPods: volume.status.phase !== "Released" && podsUsing(pods, { namespace, name }).length > 0,
      },
    ];
  });
}

/**
 * Finds the host paths that are held. Only an administrator can read these holds directly, so they are taken from the
 * FailedMount events of waiting pods.
 */
function heldPaths({ pods, events = [] }: StorageState) {
  const found = pods.flatMap(({ metadata, spec, status }) => {
    const containers = [...(status.initContainerStatuses ?? []), ...(status.containerStatuses ?? [])];
    const isWaiting = containers.every(({ state }) => state?.waiting !== undefined);
    if (!isWaiting || !spec.volumes?.some(({ hostPath }) => hostPath !== undefined)) return [];
    const event = eventsOf({ events }, "Pod", metadata.name, "FailedMount").find(
      ({ involvedObject }) => involvedObject.uid === metadata.uid,
    );
    const stored = event?.metadata.annotations?.[pathHoldAnnotation];
    const hold = tryParseJsonAs(ShownPathHold, stored);
    if (hold === undefined) return [];
    const summary = `the host path ${hold.path} is held because ${hold.reason}`;
    return [{ ...hold, summary, sinceMs: timeMs(metadata.creationTimestamp) ?? 0 }];
  });
  return [...new Map(found.map((hold) => [hold.summary, hold])).values()];
}

export function heldVolumeCauses(state: StorageState): Cause[] {
  const paths = heldPaths(state).map(({ summary, reason, finish, cancel }): Cause => {
    if (isRunningRestore({ reason })) return { id: "VolumeHeld", summary, remedy: runningRestoreRemedy };
    const evidence = cancel && `to use the path as it is, run: ${cancel}`;
    const text = "The containers start when the restore finishes. If it is no longer running, finish it with";
    return { id: "VolumeHeld", summary, evidence, remedy: { text, command: finish } };
  });
  const volumes = heldVolumes(state).filter(({ isUsedByPods }) => isUsedByPods);
  return [...volumes.map(causeOf), ...paths];
}

/**
 * Diagnoses a pod that does not exist because its volume is held. When Wherry holds a volume, it deletes the standalone
 * pods that use the volume, and saves their manifests in the hold to re-create them later.
 */
export function diagnosePodDeletedByHold(
  name: string,
  namespace: string,
  volumes: NonNullable<StorageState["volumes"]>,
): Diagnosis | undefined {
  const held = heldVolumes({ pods: [], volumes }).find(({ hold }) =>
    hold.pods?.some(
      ({ manifest: { metadata } }) => isRecord(metadata) && metadata.namespace === namespace && metadata.name === name,
    ),
  );
  if (held === undefined) return undefined;
  const state = "stopped until its volume is released";
  const emptyDetails = { timeline: [], containers: [], lastLogLines: [] };
  return { subject: `pod/${name}`, namespace, state, healthy: false, causes: [causeOf(held)], ...emptyDetails };
}

function causeOf({ hold, summary }: { readonly hold: VolumeHold; readonly summary: string }): Cause {
  const cancel = hold.cancel === undefined ? "" : `cancel it with "${hold.cancel}", or `;
  const text =
    hold.operation === "unknown"
      ? "No container starts on a held volume. To release it, run"
      : `The containers start when the ${hold.operation} finishes. If its command is no longer running, ${cancel}finish it with`;
  const evidence = hold.since === "" ? undefined : `held since ${hold.since}`;
  const remedy = isRunningRestore(hold) ? runningRestoreRemedy : { text, command: hold.finish };
  return { id: "VolumeHeld", summary, evidence, remedy };
}

/**
 * Reports holds that have lasted too long. A volume's hold is reported even if no pod is waiting for the volume,
 * because the hold may have deleted standalone pods, which are re-created only when it is released. `restoreMs` is
 * the age at which a restore is reported.
 */
export function heldVolumeFindings(state: StorageState, restoreMs = overdueAfterMs): Finding[] {
  const duePaths = heldPaths(state).filter(({ sinceMs }) => state.nowMs - sinceMs >= restoreMs);
  const dueVolumes = heldVolumes(state).filter(
    ({ hold }) =>
      state.nowMs - (timeMs(hold.since) ?? 0) >= (hold.operation === "restore" ? restoreMs : overdueAfterMs),
  );
  const beingRestored = [
    ...dueVolumes.filter(({ hold }) => isRunningRestore(hold)).map(({ about }) => about),
    ...duePaths.filter(isRunningRestore).map(({ path }) => path),
  ];
  const paths = duePaths
    .filter((hold) => !isRunningRestore(hold))
    .map(
      ({ path, summary, finish }): Finding => ({
        id: "VolumeHeld",
        about: path,
        severity: "high",
        finding: summary,
        risk: "no container that mounts the path can start until it is released",
        command: `${finish}   # if it is no longer running`,
        autoFixable: false,
      }),
    );
  const volumes = dueVolumes
    .filter(({ hold }) => !isRunningRestore(hold))
    .map(
      ({ hold, about, summary, isUsedByPods }): Finding => ({
        id: "VolumeHeld",
        about,
        severity: isUsedByPods || hold.pods !== undefined ? "high" : "medium",
        finding: summary,
        risk: "no container can start on the volume until it is released",
        command: hold.operation === "unknown" ? hold.finish : `${hold.finish}   # if it is no longer running`,
        autoFixable: false,
      }),
    );
  return [...runningRestoreFindings(beingRestored), ...volumes, ...paths];
}

function runningRestoreFindings(items: readonly string[]): Finding[] {
  if (items.length === 0) return [];
  const more = items.length > 3 ? ` and ${items.length - 3} more` : "";
  return [
    {
      id: "VolumeHeld",
      severity: "high",
      finding: `the restore of the cluster is running, and the data of ${items.slice(0, 3).join(", ")}${more} is not back yet`,
      risk: "each service starts only when its data is back",
      command: `${runningRestoreRemedy.command}   # to follow it`,
      autoFixable: false,
    },
  ];
}
