/** Validates PVCs for the `replicated` provisioner, and converts their sizes to bytes. */
import type { PersistentVolume } from "../../../kinds/core/persistent_volume.ts";
import type { PersistentVolumeClaim } from "../../../kinds/core/persistent_volume_claim.ts";
import type { Observed } from "../../../kinds/kind.ts";
import { integerValue, parseQuantity } from "../../../kinds/machinery/quantity.ts";
import { checkReplicationParameters } from "../../../kinds/storage/replicated.ts";

type Claim = Observed<PersistentVolumeClaim>;

/** The minimum size of a volume. Its quota includes btrfs metadata, so a smaller volume could not hold a file. */
const minVolumeBytes = 8 * 2 ** 20;

export const bytesOf = (quantity: string | undefined): number => integerValue(parseQuantity(quantity ?? "0"));
export const capacityBytesOf = ({ spec }: Observed<PersistentVolume>): number => bytesOf(spec.capacity?.storage);

/** Returns the reason why no node can provision the claim, or undefined if the claim is supported. */
export function whyUnsupported({ spec }: Claim, parameters: Readonly<Record<string, string>>): string | undefined {
  const modes = spec.accessModes ?? [];
  if (modes.some((mode) => mode !== "ReadWriteOnce" && mode !== "ReadWriteOncePod"))
    return `one node at a time uses a replicated volume: use access mode ReadWriteOnce or ReadWriteOncePod, not ${modes.join(", ")}`;
  if (spec.volumeMode === "Block") return "its volumes are btrfs subvolumes: use volumeMode Filesystem, not Block";
  if (spec.selector !== undefined) return "claim Selector is not supported";
  if (spec.dataSourceRef !== undefined) return `a ${spec.dataSourceRef.kind} is not supported as a data source`;
  const size = spec.resources?.requests?.storage;
  if (bytesOf(size) < minVolumeBytes)
    return `the size ${size} is too small, because it is enforced: request at least 8Mi`;
  // Validate the StorageClass parameters again, because the class may have been created before Wherry's API server
  // validated them.
  if (checkReplicationParameters(parameters, "parameters").length === 0) return undefined;
  return `the class has unknown or invalid parameters ${JSON.stringify(parameters)}: it supports only the durations failoverAfter and maxLoss`;
}
