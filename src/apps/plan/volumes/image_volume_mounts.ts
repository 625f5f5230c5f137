/**
 * Mounts the claims of an image's VOLUME paths by name, because a node supplies only local ones by itself. Failover
 * needs that before it converts such a claim. Afterwards, files that do not list the path would start the service
 * empty. Two versions that run together need it too, because a node gives such a claim to one pod at a time.
 */
import { hasFailoverMark } from "../../../wherry_api/deploy/failover.ts";
import { imageVolumeOf } from "../../../wherry_api/storage/image_volumes.ts";
import type { Bundle } from "../../model/bundle.ts";
import type { Manifest } from "../../model/objects/manifest.ts";
import { findByKindAndName, replicasOf } from "../../model/objects/workloads.ts";
import { imageVolumeClaims, isImageVolumeClaim } from "../../model/record/services.ts";
import { type ServiceChange, serviceChanges } from "../facts/comparison.ts";
import type { ClusterSnapshot } from "../facts/plan.ts";
import { withBacking, withRecreateStrategy } from "./pod_mounts.ts";

interface ClaimAtPath {
  readonly claim: string;
  readonly path: string;
}

/** `shared` names the workloads whose old and new pods are to use the same claims. */
export function withImageVolumeMounts(
  observed: ClusterSnapshot,
  bundle: Bundle,
  shared: readonly string[] = [],
): Bundle {
  const added = serviceChanges(observed, bundle).flatMap((change) => {
    const { manifest, next, isRenamed } = change;
    if (isRenamed) return [];
    const needsNames =
      shared.includes(manifest.name) || (bundle.copyOf === undefined && hasFailoverMark(manifest.object));
    return [...convertedClaims(observed, change), ...(needsNames ? singleClaims(observed, bundle, change) : [])]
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
function singleClaims({ objects }: ClusterSnapshot, bundle: Bundle, { manifest, next }: ServiceChange) {
  if (replicasOf(manifest.object) > 1) return [];
  const own = imageVolumeClaims(objects, bundle.namespace, bundle.project).filter(
    ({ workload, service }) => workload === next.workload && service === next.name,
  );
  return own.filter(({ path }) => own.filter((other) => other.path === path).length === 1);
}
