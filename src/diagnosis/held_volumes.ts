/** Explains why pods do not start while a move, restore or rollback holds their volume. */
import { holdOf } from "../kinds/storage/volume_hold.ts";
import type { Cause } from "./diagnosis.ts";
import type { StorageState } from "./volume_problems.ts";

export function heldVolumeCauses({ pods, volumes = [] }: StorageState): Cause[] {
  return volumes.flatMap((volume): Cause[] => {
    const hold = holdOf(volume);
    const { namespace, name } = volume.spec.claimRef ?? {};
    if (hold === undefined || name === undefined) return [];
    const isNeeded = pods.some(
      ({ metadata, spec, status }) =>
        metadata.namespace === namespace &&
        status.phase !== "Succeeded" &&
        status.phase !== "Failed" &&
        spec.volumes?.some(({ persistentVolumeClaim }) => persistentVolumeClaim?.claimName === name),
    );
    if (!isNeeded) return [];
    const cancel = hold.cancel === undefined ? "" : `cancel it with "${hold.cancel}", or `;
    const text =
      hold.operation === "unknown"
        ? "No container starts on a held volume. To release it, run"
        : `The pods start when the ${hold.operation} finishes. If its command is no longer running, ${cancel}finish it with`;
    return [
      {
        id: "VolumeHeld",
        summary: `the volume of the PVC ${namespace}/${name} is held because ${hold.reason}`,
        evidence: hold.since === "" ? undefined : `held since ${hold.since}`,
        remedy: { text, command: hold.finish },
      },
    ];
  });
}
