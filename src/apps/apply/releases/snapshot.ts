/**
 * Builds a snapshot of an app's objects after a deploy, so that a rollback can apply them again. This module does no
 * I/O.
 */

import { anyObject } from "../../../client/rest/object.ts";
import type { ServiceInfo } from "../../compose/service/mounts.ts";
import type { Bundle } from "../../model/bundle.ts";
import type { LiveObject } from "../../model/objects/manifest.ts";
import { type Manifest, refOf } from "../../model/objects/manifest.ts";
import { belongsToAny } from "../../model/objects/usage.ts";
import { containersOf, isKind, isTopLevelWorkload, projectOf, targetKey } from "../../model/objects/workloads.ts";
import { lastApplied } from "../../model/patch/last_applied.ts";
import type { RecordedService } from "../../model/record/record.ts";
import { changedPartsOf, withSubjectsFirst } from "../../model/releases/change_summary.ts";
import type { ReleaseContent } from "../../model/releases/content.ts";
import type { Release, ReleaseImage } from "../../model/releases/release.ts";
import { isAllowedInRelease, kindAndName } from "../../model/releases/scope.ts";
import { serviceChanges } from "../../plan/facts/comparison.ts";
import type { ClusterSnapshot, PlanOptions } from "../../plan/facts/plan.ts";
import type { Change } from "../../plan/facts/preview_types.ts";

export interface Snapshot {
  readonly content: ReleaseContent;
  readonly images: readonly ReleaseImage[];
}

const maxChanges = 20;
const maxFields = 10;
const maxParts = 20;
const maxImages = 100;

/**
 * Builds the snapshot. If the filter `only` limits the deploy to some services, the other services are taken from the
 * cluster, not from the files.
 */
export function snapshotOf(bundle: Bundle, observed: ClusterSnapshot, only: PlanOptions["only"]): Snapshot {
  const isApplied = (manifest: Manifest) => only?.(manifest) !== false;
  const untouched = untouchedObjects(bundle, observed, isApplied);
  const liveVersions = new Map(untouched.map((one) => [targetKey(one), one]));
  const fileKeys = new Set(bundle.manifests.map(targetKey));
  // Keep the files' order, because it follows `depends_on`.
  const all: LiveObject[] = [
    ...untouched.filter((one) => !fileKeys.has(targetKey(one))),
    ...bundle.manifests.flatMap((one) => (isApplied(one) ? one : (liveVersions.get(targetKey(one)) ?? []))),
  ];
  const objectsToStore = all.filter((one) => isAllowedInRelease(bundle.namespace, refOf(one)));
  const hasWorkload = (objects: readonly LiveObject[], name: string) =>
    objects.some((one) => isTopLevelWorkload(one) && one.name === name);
  const recordedServices = bundle.project === undefined ? [] : (observed.record?.services ?? []);
  const services = [
    ...bundle.services.filter(({ workload }) => hasWorkload(bundle.manifests.filter(isApplied), workload)),
    ...recordedServices.filter(({ workload }) => hasWorkload(untouched, workload)).map(serviceInfoOf),
  ];
  const changes = serviceChanges(observed, bundle).filter(({ manifest }) => isApplied(manifest));
  const content: ReleaseContent = {
    version: 1,
    objects: objectsToStore.map(({ kind, name, object }) => ({
      ...object,
      apiVersion: kind.apiVersion,
      kind: kind.kind,
      metadata: { ...object.metadata, name, namespace: undefined },
    })),
    services: services.map((one) => ({
      ...one,
      description: changes.find(({ next }) => next.name === one.name)?.next.description ?? one.description,
      mounts: [...one.mounts],
      fromEnvFiles: one.fromEnvFiles?.slice(),
      imageVolumes: one.imageVolumes?.slice(),
    })),
    declared: [...bundle.declared],
    omitted: all
      .filter((one) => !objectsToStore.includes(one) && !isKind(one, "Namespace"))
      .map((one) => ({ title: kindAndName(refOf(one)), isWorkload: isTopLevelWorkload(one) })),
  };
  return { content, images: objectsToStore.flatMap(imagesOf).slice(0, maxImages) };
}

/**
 * Returns the workloads that the deploy skips, and the objects that belong to them. Each is returned as it was last
 * applied.
 */
function untouchedObjects(bundle: Bundle, { objects }: ClusterSnapshot, isApplied: (manifest: Manifest) => boolean) {
  const keysOf = (manifests: readonly Manifest[]) => new Set(manifests.map(targetKey));
  const applied = keysOf(bundle.manifests.filter(isApplied));
  const inFiles = keysOf(bundle.manifests);
  const belongsToApp = (one: LiveObject) =>
    bundle.project === undefined ? inFiles.has(targetKey(one)) : projectOf(one) === bundle.project;
  const candidates = objects.flatMap((one): LiveObject[] => {
    const original = belongsToApp(one) && !applied.has(targetKey(one)) ? lastApplied(one.object) : undefined;
    return original === undefined ? [] : [{ ...one, object: anyObject(original) }];
  });
  const workloads = candidates.filter((one) => isTopLevelWorkload(one) && inFiles.has(targetKey(one)));
  const workloadObjects = workloads.map(({ object }) => object);
  return candidates.filter((one) =>
    isTopLevelWorkload(one) ? workloads.includes(one) : belongsToAny(one.object, workloadObjects),
  );
}

function serviceInfoOf(service: RecordedService): ServiceInfo {
  const { name, workload, mounts, interpolated = [], fromEnvFiles, imageVolumes, updateOrder } = service;
  const variables = Object.fromEntries(interpolated.map((variable) => [variable, true]));
  return {
    name,
    workload,
    description: service.description,
    variables,
    fromEnvFiles,
    imageVolumes,
    updateOrder,
    mounts: mounts.filter((one) => one.backing.type !== "imageVolume"),
  };
}

const imagesOf = (workload: LiveObject & Pick<Manifest, "exactImages">): ReleaseImage[] =>
  containersOf(workload.object).map(({ name = "", image = "" }) => ({
    workload: kindAndName(refOf(workload)),
    container: name,
    image: image.slice(0, 600),
    exact: workload.exactImages?.find((one) => one.image === image),
  }));

/** The names of the changed objects and fields, without their values. A first release has no changed parts. */
export function changeSummary(
  namespace: string,
  changes: readonly Change[],
  isFirst: boolean,
): Pick<Release, "changes" | "changedParts"> {
  const all = changes
    .filter(({ object, action }) => action !== "unchanged" && action !== "orphan" && object.namespace === namespace)
    .map(({ object, action, fields }) => ({
      object: kindAndName(object).slice(0, 300),
      action,
      fields: action === "create" ? [] : fields.map(({ path }) => path.slice(0, 200)),
    }));
  const parts = isFirst ? [] : changedPartsOf(all).map((part) => part.slice(0, 300));
  const shorten = (fields: readonly string[]) => withSubjectsFirst(fields).slice(0, maxFields);
  return {
    changes: all.slice(0, maxChanges).map((one) => ({ ...one, fields: shorten(one.fields) })),
    changedParts: parts.length > maxParts ? [...parts.slice(0, maxParts), "more"] : parts,
  };
}
