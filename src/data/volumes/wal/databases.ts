/** Finds the databases among the cluster's objects, and says where their data is. Pure. */
import type { InventoryInput } from "../../../cluster/inventory/inventory.ts";
import type { Item } from "../../../cluster/inventory/item.ts";
import { workloadOfPod } from "../../../cluster/inventory/workloads.ts";
import type { Deployment } from "../../../kinds/apps/deployment.ts";
import type { Pod } from "../../../kinds/core/pod.ts";
import type { Observed } from "../../../kinds/kind.ts";
import { replicaRecordOf } from "../../../kinds/storage/replicated.ts";
import { hasArchiveArgs, hasContinuousBackupMark } from "../../../wherry_api/deploy/databases.ts";
import { exactImageOf, exactNameOf } from "../../../wherry_api/deploy/exact_images.ts";
import { imageVolumeOf } from "../../../wherry_api/storage/image_volumes.ts";
import { type BackupSettings, reasonToLeaveOut } from "../backup/plan.ts";
import type { Assignment } from "./operations.ts";

export const databaseIdOf = ({ metadata }: Observed<Deployment>): string => `${metadata.namespace}/${metadata.name}`;

export const markedDatabases = ({ deployments = [] }: InventoryInput): string[] =>
  deployments.filter(hasContinuousBackupMark).map(databaseIdOf);

export function runningPodOf({ metadata }: Observed<Deployment>, { pods = [] }: InventoryInput) {
  return pods.find(
    (pod) =>
      pod.metadata.namespace === metadata.namespace &&
      pod.status.phase === "Running" &&
      pod.metadata.deletionTimestamp === undefined &&
      workloadOfPod(pod).name === `deployment/${metadata.name}`,
  );
}

export const containerOf = ({ spec: { containers } }: Observed<Pod>) =>
  containers.find(hasArchiveArgs) ?? containers[0];

export function imageOf(
  deployment: Observed<Deployment>,
  pod: Observed<Pod>,
): Pick<Assignment, "image" | "imageDigest"> {
  const image = containerOf(pod)?.image ?? "";
  const exact = exactImageOf(pod, image) ?? exactImageOf(deployment, image);
  return exact === undefined ? { image } : { image: exactNameOf(exact), imageDigest: exact.digest };
}

/** `cluster` is the part of the place that all databases share. */
export function mountsOf(pod: Observed<Pod>, items: readonly Item[], settings: BackupSettings, cluster: string) {
  const own = items.filter(({ workloads }) => workloads.some((one) => one.pod?.metadata.uid === pod.metadata.uid));
  const mountOf = (mountPath: string, subPath: string, item: Item | undefined): Assignment["mounts"][number] => {
    const mount = { mountPath: mountPath.replace(/(?<=.)\/+$/, ""), subPath };
    if (item === undefined || item.node !== pod.spec.nodeName || reasonToLeaveOut(item, settings)) return mount;
    const { id, node, volume, path } = item;
    const record = volume && replicaRecordOf(volume);
    const placeOf = (holder?: string, epoch?: number) => [cluster, holder, id, volume?.metadata.uid, epoch].join(" ");
    const hasSwitched = record?.promotion?.kind === "switchover" && record.state !== "Promoting";
    const formerPlace = hasSwitched ? placeOf(record.promotion.from, record.epoch - 1) : undefined;
    const location = { name: volume?.metadata.name, path };
    return { ...mount, saved: { item: id, place: placeOf(node, record?.epoch), formerPlace, location } };
  };
  const listed = (containerOf(pod)?.volumeMounts ?? []).map(({ name, mountPath, subPath = "" }) => {
    const { hostPath, persistentVolumeClaim } = pod.spec.volumes?.find((volume) => volume.name === name) ?? {};
    const isMounted = ({ claim, path }: Item) =>
      claim
        ? claim.metadata.name === persistentVolumeClaim?.claimName
        : hostPath && path === hostPath.path.replace(/\/+$/, "");
    return mountOf(mountPath, subPath, own.find(isMounted));
  });
  const ofImage = own.flatMap((item) => {
    const path = item.volume && imageVolumeOf(item.volume)?.path;
    return path === undefined || listed.some(({ mountPath }) => mountPath === path) ? [] : mountOf(path, "", item);
  });
  return [...listed, ...ofImage];
}
