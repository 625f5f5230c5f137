/**
 * Computes the deployment record to store after a plan succeeds. The record lists a deployment's objects and services.
 * It also maps each Compose volume (`identity`) to the PVC that holds its data (`backing`).
 */

import { deploymentIdOf } from "../model/bundle.ts";
import type { LiveObject } from "../model/objects/manifest.ts";
import { keyOf, refOf } from "../model/objects/manifest.ts";
import { projectOf, targetKey } from "../model/objects/workloads.ts";
import type { DeploymentRecord, RecordedData, RecordedObject, RecordedService } from "../model/record/record.ts";
import { mergeRoutePorts, routePortsOf } from "../model/record/route_ports.ts";
import { imageVolumeClaims, isSameBacking, serviceKey, withImageVolumes } from "../model/record/services.ts";
import { type Comparison, isDeclaredInComposeFiles } from "./facts/comparison.ts";
import { restrictedRoutesToKeep } from "./facts/restricted_routes.ts";
import { displacedDeployment } from "./hazards/owner.ts";
import { allowsIpv6ByDefault } from "./ipv6_default.ts";
import { overlapsOnVolumesByDefault, usesRollingUpdatesByDefault } from "./rolling_updates.ts";
import { isSameIdentity } from "./volumes/reuse_volumes.ts";

const sortedByKey = <T>(items: readonly T[], key: (item: T) => string): T[] =>
  items.toSorted((a, b) => (key(a) < key(b) ? -1 : 1));

export function nextRecord(
  comparison: Comparison,
  orphans: readonly LiveObject[],
  deleted: readonly LiveObject[],
): DeploymentRecord | undefined {
  const { bundle } = comparison;
  const id = deploymentIdOf(bundle);
  if (id === undefined) return undefined;
  const services = servicesAfter(comparison, deleted);
  return {
    version: 1,
    id,
    owner: bundle.owner ?? { type: "user" },
    ...(usesRollingUpdatesByDefault(comparison.observed, bundle) && { overlapsVersions: true }),
    ...(overlapsOnVolumesByDefault(comparison.observed, bundle) && { overlapsOnVolumes: true }),
    ...(allowsIpv6ByDefault(comparison.observed) && { allowsIpv6: true }),
    ...routesAfter(comparison),
    objects: sortedByKey(objectsAfter(comparison, orphans, deleted), keyOf),
    services: sortedByKey(services, serviceKey),
    data: sortedByKey(volumeMappingsAfter(comparison, services), ({ backing }) =>
      backing.type === "claim" ? backing.name : "",
    ),
  };
}

function routesAfter({ observed, bundle, manifestsToApply }: Comparison) {
  const restrictedRoutes = restrictedRoutesToKeep(observed, bundle);
  const portsIn = (objects: readonly LiveObject[]) =>
    routePortsOf(
      objects.flatMap((one) => (bundle.project !== undefined && projectOf(one) === bundle.project ? [one.object] : [])),
    );
  const earlier = mergeRoutePorts(portsIn(observed.objects), observed.record?.routePorts);
  const ports = mergeRoutePorts(portsIn(manifestsToApply), earlier).filter(({ workload }) =>
    isDeclaredInComposeFiles(bundle, workload),
  );
  return {
    ...(restrictedRoutes.length > 0 && { restrictedRoutes: sortedByKey(restrictedRoutes, ({ route }) => route) }),
    ...(ports.length > 0 && { routePorts: sortedByKey(ports, ({ route }) => route) }),
  };
}

function objectsAfter(comparison: Comparison, orphans: readonly LiveObject[], deleted: readonly LiveObject[]) {
  const { observed, bundle, manifestsToApply, liveOf } = comparison;
  const recorded = new Map(observed.record?.objects.map((one) => [keyOf(one), one]));
  const applied = manifestsToApply.map((manifest): RecordedObject => {
    const live = liveOf(manifest);
    const entry = recorded.get(targetKey(manifest));
    const previousOwner = live && displacedDeployment(comparison, manifest, live);
    return {
      ...refOf(manifest),
      uid: live?.object.metadata?.uid,
      // `isAdopted` means that the object already existed when this deployment first applied it. `takeovers` counts how
      // often the object has moved between deployments.
      isAdopted:
        (bundle.project === undefined && live !== undefined && (entry === undefined || entry.isAdopted)) || undefined,
      takeovers: previousOwner === undefined ? entry?.takeovers : previousOwner.takeovers + 1,
    };
  });
  const appliedOrDeletedKeys = new Set([...manifestsToApply, ...deleted].map(targetKey));
  const orphanKeys = new Set(orphans.map(targetKey));
  const untouchedObjects = [...recorded]
    .filter(([key]) => !appliedOrDeletedKeys.has(key))
    .map(([key, entry]): RecordedObject => ({ ...entry, isOrphan: orphanKeys.has(key) || undefined }));
  return [...applied, ...untouchedObjects];
}

function servicesAfter({ observed, bundle, changes }: Comparison, deleted: readonly LiveObject[]): RecordedService[] {
  const claims = imageVolumeClaims(observed.objects, bundle.namespace, bundle.project);
  const isDeleted = ({ workload, namespace }: RecordedService) =>
    deleted.some((one) => one.name === workload && one.namespace === namespace);
  const retainedServices = (observed.record?.services ?? []).filter((service) => {
    const successor = changes.find(({ before }) => before === service);
    if (successor !== undefined && !successor.isRenamed) return false;
    if (
      bundle.project === undefined &&
      changes.some(({ next }) => next.workload === service.workload && next.namespace === service.namespace)
    )
      return false;
    return !isDeleted(service) || (successor === undefined && service.mounts.length > 0);
  });
  return [
    ...changes.map(({ next }) => withImageVolumes(next, claims)),
    ...retainedServices.map((one) => ({ ...one, isRemoved: !isDeclaredInComposeFiles(bundle, one.name) || undefined })),
  ];
}

/**
 * Returns a one-to-one mapping of Compose volumes to PVCs. If there is a conflict, the applied services take precedence
 * over the old record.
 */
function volumeMappingsAfter({ observed }: Comparison, services: readonly RecordedService[]): RecordedData[] {
  const mounts = services.flatMap((service) => service.mounts);
  const data: RecordedData[] = [];
  for (const { identity, backing } of [...mounts, ...(observed.record?.data ?? [])]) {
    const isListed = data.some((one) => isSameIdentity(one.identity, identity) || isSameBacking(one.backing, backing));
    // Drop the PVC of a volume that now uses a host directory, so that later deploys do not switch back to the PVC.
    const hasMovedToHostPath =
      mounts.find((one) => isSameIdentity(one.identity, identity))?.backing.type === "hostPath";
    if (identity !== undefined && backing.type === "claim" && !isListed && !hasMovedToHostPath)
      data.push({ identity, backing });
  }
  return data;
}
