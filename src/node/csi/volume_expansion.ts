/**
 * Performs the node step of volume expansion, which usually resizes the file system. The driver's external-resizer
 * sidecar has already expanded the underlying volume.
 */
import type { Client } from "../../client/client.ts";
import type { EventRecorder } from "../../client/events.ts";
import { type PersistentVolumeClaim, persistentVolumeClaimKind } from "../../kinds/core/persistent_volume_claim.ts";
import { mutableCopy } from "../../kinds/kind.ts";
import { compareQuantities, integerValue, parseQuantity } from "../../kinds/machinery/quantity.ts";
import type { VolumeRequest } from "../volumes/storage_plugin.ts";
import { VolumeError } from "../volumes/volume_error.ts";

export interface ExpansionOptions {
  readonly client: Client;
  readonly events: Pick<EventRecorder, "report">;
  readonly nodeName: string;
}

const resizeConditionTypes: readonly string[] = [
  "FileSystemResizePending",
  "Resizing",
  "NodeResizeError",
  "ControllerResizeError",
];

/** The size in bytes to which the node must expand the volume, or undefined if no expansion is pending. */
export function pendingExpansionBytes({ persistent }: VolumeRequest): number | undefined {
  if (persistent === undefined) return undefined;
  const { status } = persistent.claim;
  const isRequested =
    status.allocatedResourceStatuses?.storage?.startsWith("NodeResize") ||
    status.conditions?.some((condition) => condition.type === "FileSystemResizePending" && condition.status === "True");
  const volumeSize = persistent.volume.spec.capacity?.storage;
  const claimSize = status.capacity?.storage ?? "0";
  if (
    !isRequested ||
    volumeSize === undefined ||
    compareQuantities(parseQuantity(volumeSize), parseQuantity(claimSize)) <= 0
  )
    return undefined;
  return integerValue(parseQuantity(volumeSize));
}

/** Calls `expand`, then records the new size in the claim's status. Throws VolumeError if `expand` fails. */
export async function finishExpansion(
  { client, events, nodeName }: ExpansionOptions,
  { pod, persistent, name }: VolumeRequest,
  expand: () => Promise<unknown>,
): Promise<void> {
  if (persistent === undefined) return;
  try {
    await expand();
  } catch (error) {
    throw new ExpansionError(name, error);
  }
  const { namespace = "" } = persistent.claim.metadata;
  const claim = mutableCopy(
    await client.get(persistentVolumeClaimKind, { namespace, name: persistent.claim.metadata.name }),
  );
  await client.updateStatus(
    persistentVolumeClaimKind,
    withResizeCompleted(claim, persistent.volume.spec.capacity?.storage ?? ""),
  );
  const message = `MountVolume.NodeExpandVolume succeeded for volume "${name}" ${nodeName}`;
  for (const subject of [pod, persistent.claim])
    events.report(subject, "Normal", "FileSystemResizeSuccessful", message);
}

function withResizeCompleted(claim: PersistentVolumeClaim, storage: string): PersistentVolumeClaim {
  const { allocatedResourceStatuses = {}, conditions = [], ...status } = claim.status ?? {};
  const { storage: _, ...otherResourceStatuses } = allocatedResourceStatuses;
  const otherConditions = conditions.filter(({ type }) => !resizeConditionTypes.includes(type));
  return {
    ...claim,
    status: {
      ...status,
      capacity: { ...status.capacity, storage },
      ...(otherConditions.length > 0 ? { conditions: otherConditions } : {}),
      ...(Object.keys(otherResourceStatuses).length > 0 ? { allocatedResourceStatuses: otherResourceStatuses } : {}),
    },
  };
}

class ExpansionError extends VolumeError {
  override readonly reason = "VolumeResizeFailed";

  constructor(volume: string, cause: unknown) {
    super(volume, cause instanceof Error ? cause.message : String(cause), cause, "MountVolume.NodeExpandVolume failed");
  }
}
