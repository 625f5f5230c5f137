/** Finds the volume that has a path of a service. Only the inventory says where data is, because it trusts no claim. */
import { type InventoryInput, takeInventory } from "../../../cluster/inventory/inventory.ts";
import type { Item } from "../../../cluster/inventory/item.ts";
import { exitedServicesOf, type Workload, workloadsOf } from "../../../cluster/inventory/workloads.ts";
import { isReplicated } from "../../../kinds/storage/replicated.ts";
import { describeHold, holdOf } from "../../../kinds/storage/volume_hold.ts";
import { isWithin } from "../../../wherry_api/storage/host_paths.ts";
import { imageVolumeOf, lastPodAnnotation } from "../../../wherry_api/storage/image_volumes.ts";
import type { Mount, User } from "./operations.ts";

export interface Destination {
  readonly node: string;
  readonly mount: Mount;
  /** As in `writableStoragePaths`. */
  readonly storagePath: string;
  /** Who a shell in the service runs as. Unknown without a container. */
  readonly user: User | undefined;
}

/** Returns a reason if a volume has the path but cannot take it, and undefined if no volume has it. */
export type FindDestination = (service: string, path: string) => Destination | string | undefined;

export const notWritable = "it is in a read-only mount, or is itself a mount point";

const normalized = (path: string) => `/${path}/`.replace(/\/\.?(?=\/|$)/g, "");

export function destinationsOf(input: InventoryInput, app: string): FindDestination {
  const items = takeInventory(input);
  // A terminating pod would hide its service's template.
  const running = workloadsOf({ ...input, pods: input.pods?.filter(({ metadata }) => !metadata.deletionTimestamp) });
  const workloads = [...running, ...exitedServicesOf(input, running)].filter(
    ({ composeService, name }) => composeService?.project === app && /^(deployment|daemonset|job)\//.test(name),
  );
  const known = new Map<string, ReturnType<typeof mountsOf>>();
  return (service, path) => {
    const mounts = known.get(service) ?? mountsOf(items, workloads, service);
    known.set(service, mounts);
    const found = mounts.find(({ mountPath }) => isWithin(path, mountPath));
    return found?.mountPath === path ? notWritable : found?.destination;
  };
}

/** The deepest first. */
function mountsOf(items: readonly Item[], workloads: readonly Workload[], service: string) {
  const replicas = workloads.filter(({ spec }) => spec.containers.some(({ name }) => name === service));
  const workload = replicas.find(({ pod }) => pod?.status.phase === "Running") ?? replicas[0];
  if (workload === undefined) return [];
  const { spec, pod, composeService } = workload;
  const linux = pod?.status.containerStatuses?.find(({ name }) => name === service)?.user?.linux;
  const user = linux && {
    uid: Number(linux.uid),
    gid: Number(linux.gid),
    supplementalGroups: (linux.supplementalGroups ?? []).map(Number),
  };
  const mounted = (spec.containers.find(({ name }) => name === service)?.volumeMounts ?? []).flatMap((one) => {
    const { persistentVolumeClaim: claim, hostPath, nfs } = spec.volumes?.find(({ name }) => name === one.name) ?? {};
    const mountPath = normalized(one.mountPath);
    if (one.readOnly || claim?.readOnly) return { mountPath, destination: notWritable };
    if (!claim && !hostPath && !nfs) return { mountPath, destination: undefined };
    const matches = items.filter((item) =>
      claim
        ? item.claim?.metadata.name === claim.claimName
        : item.path === normalized(hostPath?.path ?? "") && item.kind === "bind-mount",
    );
    const isSpread = !claim && new Set(replicas.map(({ node }) => node)).size > 1;
    const destination = one.subPathExpr || isSpread ? perReplica : destinationIn(matches, mountPath, one.subPath, user);
    return { mountPath, destination };
  });
  // An image volume stays after its replica is gone, and after the image has lost its VOLUME.
  const imageVolumes = items.filter(
    ({ volume, kind }) =>
      kind === "image-volume" &&
      imageVolumeOf(volume ?? {})?.project === composeService?.project &&
      imageVolumeOf(volume ?? {})?.service === service &&
      replicas.some((one) => !one.pod || one.pod.metadata.uid === volume?.metadata.annotations?.[lastPodAnnotation]),
  );
  const implied = [...Map.groupBy(imageVolumes, ({ volume }) => imageVolumeOf(volume ?? {})?.path ?? "")].map(
    ([mountPath, matches]) => ({ mountPath, destination: destinationIn(matches, mountPath, undefined, user) }),
  );
  return [...mounted, ...implied].sort((a, b) => b.mountPath.length - a.mountPath.length);
}

const perReplica = "each replica has its own volume there";

function destinationIn(
  matches: readonly Item[],
  mountPath: string,
  subPath: string | undefined,
  user: User | undefined,
) {
  if (matches.length > 1) return perReplica;
  const { volume, claim, path, node, coverage } = matches[0] ?? {};
  const isOnNode = path !== undefined || (volume !== undefined && isReplicated(volume));
  if (node === undefined || !isOnNode || coverage?.action === "system")
    return "its volume does not exist yet, or is on NFS, other external storage or a system directory";
  const hold = volume && holdOf(volume);
  if (hold !== undefined) return `its volume is in use: ${describeHold(hold)}`;
  const storagePath = `${claim ? `claim/${claim.metadata.name}` : `host${path}`}${normalized(subPath ?? "")}/`;
  return { node, mount: { name: volume?.metadata.name, path, mountPath, subPath }, storagePath, user };
}
