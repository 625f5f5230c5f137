/** Decides whether a pod's storage can hang while the other pods' mounts still work. */
import type { Client } from "../../client/client.ts";
import { persistentVolumeKind } from "../../kinds/core/persistent_volume.ts";
import { persistentVolumeClaimKind } from "../../kinds/core/persistent_volume_claim.ts";
import type { Pod } from "../../kinds/core/pod.ts";
import type { Observed } from "../../kinds/kind.ts";
import type { PodFiles } from "../host.ts";
import type { KubeletRoot } from "../kubelet_root.ts";
import { claimNameOf } from "./pod_storage.ts";

export interface HangingStorageContext {
  readonly client: Pick<Client, "get">;
  readonly files: Pick<PodFiles, "fileSystemsOf">;
  readonly kubeletRoot: Pick<KubeletRoot, "podsDir" | "toHostPath">;
}

/**
 * False if all of the pod's storage is on the root file system or on that of the pods' directories, because every pod
 * depends on those already. True if that is not known, also after an error.
 */
export async function hasStorageThatMayHang(context: HangingStorageContext, pod: Observed<Pod>): Promise<boolean> {
  const { client, files, kubeletRoot } = context;
  const { namespace = "", name: podName } = pod.metadata;
  const pathOfClaim = async (name: string) => {
    const { spec } = await client.get(persistentVolumeClaimKind, { namespace, name });
    if (!spec.volumeName) return undefined;
    const { local, hostPath } = (await client.get(persistentVolumeKind, { name: spec.volumeName })).spec;
    return local?.path ?? (hostPath && kubeletRoot.toHostPath(hostPath.path));
  };
  try {
    for (const volume of pod.spec.volumes ?? []) {
      const claimName = claimNameOf(volume, podName);
      if (volume.csi ?? volume.nfs) return true;
      if (claimName === undefined && volume.hostPath === undefined) continue;
      const common = await Promise.all(["/", kubeletRoot.podsDir].map((path) => files.fileSystemsOf(path)));
      const path = claimName ? await pathOfClaim(claimName) : kubeletRoot.toHostPath(volume.hostPath?.path ?? "/");
      if (path === undefined) return true;
      const { containing, below } = await files.fileSystemsOf(path);
      if (![containing, ...below].every((id) => common.some((one) => one.containing === id))) return true;
    }
    return false;
  } catch {
    return true;
  }
}
