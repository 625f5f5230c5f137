/**
 * Keeps an image's VOLUME mounted after it has become a replicated volume. A node supplies only local image volumes by
 * itself, so files that do not list the path, such as those of an earlier release, would start the service empty.
 */
import { imageVolumeOf } from "../../../wherry_api/storage/image_volumes.ts";
import type { Bundle } from "../bundle.ts";
import type { Manifest } from "../manifest.ts";
import { findByKindAndName } from "../record/workloads.ts";
import { type ServiceChange, serviceChanges } from "./comparison.ts";
import type { ClusterSnapshot } from "./plan.ts";
import { withBacking, withRecreateStrategy } from "./pod_mounts.ts";

export function withConvertedVolumes(observed: ClusterSnapshot, bundle: Bundle): Bundle {
  const kept = serviceChanges(observed, bundle).flatMap((change) => unlistedMountsOf(observed, change));
  if (kept.length === 0) return bundle;
  const withMounts = (manifest: Manifest) =>
    kept
      .filter(({ change }) => change.manifest === manifest)
      .reduce(
        (result, { change, mount }) =>
          withRecreateStrategy(withBacking(result, change.next.name, mount.path, mount.backing)),
        manifest,
      );
  const services = bundle.services.map((service) => ({
    ...service,
    mounts: [
      ...service.mounts,
      ...kept.flatMap(({ change, mount }) => (change.next.name === service.name ? mount : [])),
    ],
  }));
  return { ...bundle, manifests: bundle.manifests.map(withMounts), services };
}

function unlistedMountsOf({ objects }: ClusterSnapshot, change: ServiceChange) {
  const { before, next, isRenamed } = change;
  return (isRenamed ? [] : (before?.mounts ?? [])).flatMap(({ path, identity, backing, isWritable }) => {
    // Only a node names a claim WORKLOAD.PATH.ID.
    if (identity?.type !== "anonymous" || backing.type !== "claim" || !backing.name.startsWith(`${next.workload}.`))
      return [];
    if (next.mounts.some((one) => one.path === path) || next.imageVolumes?.includes(path) === false) return [];
    const claim = findByKindAndName(objects, "PersistentVolumeClaim", next.namespace, backing.name);
    const isConverted = claim !== undefined && imageVolumeOf(claim.object) === undefined;
    return isConverted ? { change, mount: { path, identity, backing, isWritable } } : [];
  });
}
