/**
 * Checks whether adding replicas would endanger a workload's data. The CLI and the web console show the same warning.
 * The functions here are pure.
 */

import type { PodSpec } from "../../../kinds/core/pod/spec.ts";
import type { ObjectMeta } from "../../../kinds/meta/meta.ts";
import type { DeepReadonly } from "../../../kinds/schema.ts";
import { isImageVolumeOf } from "../../../wherry_api/deploy/compose_label.ts";

type WithMetadata = { readonly metadata?: DeepReadonly<ObjectMeta> | undefined };

/** A Deployment, a StatefulSet or any other object with a scale subresource. */
export interface Scalable extends WithMetadata {
  readonly spec?: {
    readonly replicas?: number | undefined;
    readonly template?: { readonly spec?: DeepReadonly<PodSpec> | undefined };
    readonly volumeClaimTemplates?: readonly WithMetadata[] | undefined;
  };
}

/**
 * Matches the host paths of sockets, devices and host settings. They are often mounted writable, but hold no
 * application data.
 */
const systemPath = /\.sock$|^\/(dev|proc|sys|run|var\/run)(\/|$)|^\/etc\/(localtime|timezone)$/;

/**
 * Returns a phrase such as "the volume db-data" for each persistent volume that all pods of the workload can write to.
 */
export function sharedVolumeDescriptions({ spec: { template, volumeClaimTemplates = [] } = {} }: Scalable): string[] {
  const { containers = [], initContainers = [], volumes = [] } = template?.spec ?? {};
  const isMountedWritable = (volume: string) =>
    [...initContainers, ...containers].some(
      ({ volumeMounts = [], volumeDevices = [] }) =>
        volumeMounts.some(({ name, readOnly }) => name === volume && !readOnly) ||
        volumeDevices.some(({ name }) => name === volume),
    );
  return volumes.flatMap(({ name, persistentVolumeClaim: claim, hostPath, nfs }) => {
    if (!isMountedWritable(name) || volumeClaimTemplates.some(({ metadata }) => metadata?.name === name)) return [];
    if (claim) return claim.readOnly ? [] : `the volume ${claim.claimName}`;
    if (nfs) return nfs.readOnly ? [] : `the NFS share ${nfs.server}:${nfs.path}`;
    return hostPath && !systemPath.test(hostPath.path) ? `the host path ${hostPath.path}` : [];
  });
}

/**
 * The warning to show before scaling to `replicas`. Undefined if there is no risk, or if the number of replicas does
 * not grow. `claims` are the PVCs of the workload's namespace.
 */
export function scaleWarning(
  workload: Scalable,
  replicas: number,
  claims: readonly WithMetadata[],
): string | undefined {
  if (replicas <= Math.max(1, workload.spec?.replicas ?? 1)) return undefined;
  const { metadata = {} } = workload;
  const advice = "Keep one replica unless the application is designed for this";
  const shared = sharedVolumeDescriptions(workload);
  if (shared.length > 0)
    return `${replicas} replicas of ${metadata.name} write to the same files in ${shared.join(" and ")}. This can corrupt a database such as PostgreSQL, MySQL or SQLite. ${advice}`;
  if (claims.some((claim) => isImageVolumeOf(claim.metadata ?? {}, metadata)))
    return `${metadata.name} stores data in a VOLUME of its image, and each new replica gets a separate, empty one. Clients then see different data in each replica. ${advice}`;
  return undefined;
}
