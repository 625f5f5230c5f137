/** The built-in StorageClasses for replicated volumes. Wherry creates each class when a PVC first refers to it. */
import { replicatedDriver } from "../../kinds/storage/replicated.ts";
import type { StorageClass } from "../../kinds/storage/storage_class.ts";

export const replicatedClassName = "replicated";
export const failoverClassName = "replicated-failover";
export const builtInFailoverAfter = "30s";

export function builtInReplicatedClass(name: string): StorageClass | undefined {
  if (name !== replicatedClassName && name !== failoverClassName) return undefined;
  return {
    metadata: { name },
    provisioner: replicatedDriver,
    reclaimPolicy: "Delete",
    volumeBindingMode: "WaitForFirstConsumer",
    allowVolumeExpansion: true,
    ...(name === failoverClassName ? { parameters: { failoverAfter: builtInFailoverAfter } } : {}),
  };
}
