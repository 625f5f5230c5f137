/**
 * Mounts the claims of an image's VOLUME paths by name, because a node supplies only local ones by itself. Failover
 * needs that before it converts such a claim. Afterwards, files that do not list the path would start the service
 * empty.
 */
import { hasFailoverMark } from "../../../wherry_api/deploy/failover.ts";
import { imageVolumeOf } from "../../../wherry_api/storage/image_volumes.ts";
import type { Bundle } from "../bundle.ts";
import type { Manifest } from "../manifest.ts";
import { imageVolumeClaims, isImageVolumeClaim } from "../record/services.ts";
import { findByKindAndName, replicasOf } from "../record/workloads.ts";
import { type ServiceChange, serviceChanges } from "./comparison.ts";
import type { ClusterSnapshot } from "./plan.ts";
import { withBacking, withRecreateStrategy } from "./pod_mounts.ts";

interface ClaimAtPath {
  readonly claim: string;
  readonly path: string;
}

export function withImageVolumeMounts(observed: ClusterSnapshot, bundle: Bundle): Bundle {
  const added = serviceChanges(observed, bundle).flatMap((change) => {
    const { manifest, next, isRenamed } = change;
    if (isRenamed) return [];
    return [...convertedClaims(observed, change), ...claimsToConvert(observed, bundle, change)]
      .filter(
        ({ path }) => !next.mounts.some((one) => one.path === path) && next.imageVolumes?.includes(path) !== false,
      )
      .filter(({ path }, at, all) => all.findIndex((one) => one.path === path) === at)
      .map(({ claim, path }) => ({
        manifest,
        service: next.name,
        mount: {
          path,
          isWritable: true,
          identity: { type: "anonymous", service: next.name, path },
          backing: { type: "claim", name: claim },
        } as const,
      }));
  });
  if (added.length === 0) return bundle;
  const withMounts = (manifest: Manifest) =>
    added
      .filter((one) => one.manifest === manifest)
      .reduce(
        (result, { service, mount }) => withRecreateStrategy(withBacking(result, service, mount.path, mount.backing)),
        manifest,
      );
  const services = bundle.services.map((service) => ({
    ...service,
    mounts: [...service.mounts, ...added.flatMap((one) => (one.service === service.name ? one.mount : []))],
  }));
  return { ...bundle, manifests: bundle.manifests.map(withMounts), services };
}

function convertedClaims({ objects }: ClusterSnapshot, { before, next }: ServiceChange): ClaimAtPath[] {
  return (before?.mounts ?? []).flatMap((mount) => {
    const { path, identity, backing } = mount;
    if (identity?.type !== "anonymous" || backing.type !== "claim" || !isImageVolumeClaim(mount, next.workload))
      return [];
    const claim = findByKindAndName(objects, "PersistentVolumeClaim", next.namespace, backing.name);
    return claim !== undefined && imageVolumeOf(claim.object) === undefined ? { claim: backing.name, path } : [];
  });
}

/** A path with several claims, as of several replicas, is left to the owner. */
function claimsToConvert({ objects }: ClusterSnapshot, bundle: Bundle, { manifest, next }: ServiceChange) {
  if (bundle.copyOf !== undefined || !hasFailoverMark(manifest.object) || replicasOf(manifest.object) > 1) return [];
  const own = imageVolumeClaims(objects, bundle.namespace, bundle.project).filter(
    ({ workload, service }) => workload === next.workload && service === next.name,
  );
  return own.filter(({ path }) => own.filter((other) => other.path === path).length === 1);
}
