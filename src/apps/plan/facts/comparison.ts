/**
 * Compares the running version of an app with the version in its new files. The deploy plan's steps and hazards (risky
 * changes that need confirmation) are derived from this comparison. A "service" is a Compose service, or a container in
 * plain manifests. The "record" is the stored description of the previous deploy.
 */

import { canonicalJson } from "../../../lib/json/fields.ts";
import { type Message, worded } from "../../../wherry_api/deploy/wording.ts";
import type { Bundle } from "../../model/bundle.ts";
import type { Hazard, HazardKind } from "../../model/objects/hazard.ts";
import type { LiveObject, Manifest } from "../../model/objects/manifest.ts";
import { isTopLevelWorkload, projectOf, targetKey } from "../../model/objects/workloads.ts";
import type { RecordedService } from "../../model/record/record.ts";
import { dataKey, recordedServicesOf, serviceKey } from "../../model/record/services.ts";
import { withDescription } from "./descriptions.ts";
import type { ClusterSnapshot, PlanOptions } from "./plan.ts";

export interface ServiceChange {
  readonly manifest: Manifest;
  readonly next: RecordedService;
  /** The running service that `next` replaces. It has another name if the service was renamed. */
  readonly before: RecordedService | undefined;
  readonly isRenamed: boolean;
}

export interface Comparison {
  readonly observed: ClusterSnapshot;
  /** The new objects, rewritten to mount the PVCs and host directories that already hold the app's data. */
  readonly bundle: Bundle;
  readonly options: PlanOptions;
  readonly manifestsToApply: readonly Manifest[];
  /** The changes to all services in the bundle, including services that this deploy does not apply. */
  readonly allChanges: readonly ServiceChange[];
  /** The changes to the services that this deploy applies. */
  readonly changes: readonly ServiceChange[];
  readonly liveOf: (manifest: Manifest) => LiveObject | undefined;
}

export function hazard(kind: HazardKind, subject: readonly string[], message: string, advice: Message): Hazard {
  const id = [kind, ...subject].join(":").replace(/[^\w.:/@%+=-]/g, "_");
  const { text: remedy, consoleText: consoleRemedy } = worded`${advice}`;
  return { id, kind, message, remedy, ...(consoleRemedy !== remedy && { consoleRemedy }) };
}

/** Returns a service's display name: "db", or "web/sidecar" for a container that is not named after its workload. */
export const serviceDisplayName = ({ project }: Bundle, { name, workload }: RecordedService): string =>
  project !== undefined || name === workload ? name : `${workload}/${name}`;

/**
 * Returns the services in the new files. Compose services also get details that their manifests lack, such as the
 * source of each volume and the interpolated variables.
 */
function nextServices({ manifests, services }: Bundle, { objects }: ClusterSnapshot) {
  const keys = new Set(manifests.map(targetKey));
  const referencedObjects = [
    ...manifests,
    ...objects.filter((one) => !keys.has(targetKey(one)) && /Secret|ConfigMap|^Pod$/.test(one.kind.kind)),
  ];
  return manifests.filter(isTopLevelWorkload).flatMap((manifest) =>
    recordedServicesOf(manifest, referencedObjects).map((service): { manifest: Manifest; next: RecordedService } => {
      const info = services.find(({ name, workload }) => name === service.name && workload === service.workload);
      if (info === undefined) return { manifest, next: service };
      const mounts = [
        ...info.mounts.map((mount) => ({ ...service.mounts.find(({ path }) => path === mount.path), ...mount })),
        ...service.mounts.filter(({ path }) => !info.mounts.some((mount) => mount.path === path)),
      ];
      const interpolated = Object.keys(info.variables).filter((name) => info.variables[name]);
      const details = {
        defaulted: info.defaulted?.slice(),
        missingEnvFiles: info.missingEnvFiles?.slice(),
        fromEnvFiles: info.fromEnvFiles?.slice(),
        imageVolumes: info.imageVolumes?.slice(),
        updateOrder: info.updateOrder,
      };
      return { manifest, next: { ...service, mounts, interpolated, ...details } };
    }),
  );
}

/** Pairs each service in the files with the running service that it replaces. */
export function serviceChanges(observed: ClusterSnapshot, bundle: Bundle): ServiceChange[] {
  const { record, objects } = observed;
  const keys = new Set(bundle.manifests.map(targetKey));
  const recorded = record?.services ?? [];
  const adoptedServices = objects
    .filter((one) => keys.has(targetKey(one)) && isTopLevelWorkload(one))
    .filter((one) => bundle.project === undefined || projectOf(one) !== bundle.project)
    .flatMap((one) => recordedServicesOf(one, objects))
    .filter((service) => !recorded.some((one) => serviceKey(one) === serviceKey(service)));
  const previousServices = [...adoptedServices, ...recorded];
  const servicesInFiles = nextServices(bundle, observed);
  const isSame = (a: RecordedService, b: RecordedService) =>
    bundle.project === undefined ? serviceKey(a) === serviceKey(b) : a.name === b.name;
  const servicesMissingFromFiles = previousServices.filter(
    (one) => !servicesInFiles.some(({ next }) => isSame(one, next)) && !isDeclaredInComposeFiles(bundle, one.name),
  );
  // The record also lists services that an earlier deploy removed, marked with `isRemoved`. If a service in the files
  // reuses such a name, it counts as existing only if its workload is still in the cluster. Otherwise, it counts as
  // added, and is checked for being a renamed service.
  const existedBefore = ({ manifest, next }: (typeof servicesInFiles)[number]) =>
    previousServices.some(
      (one) => isSame(one, next) && (!one.isRemoved || objects.some((live) => targetKey(live) === targetKey(manifest))),
    );
  const added = servicesInFiles.filter((one) => !existedBefore(one)).map(({ next }) => next);
  return servicesInFiles.map(({ manifest, next }) => {
    const sameNameService = previousServices.find((one) => isSame(one, next));
    const candidates =
      sameNameService === undefined
        ? servicesMissingFromFiles
        : servicesMissingFromFiles.filter(({ isRemoved }) => !isRemoved);
    const before = (added.includes(next) ? renamedFrom(next, candidates, added) : undefined) ?? sameNameService;
    return {
      manifest,
      next: withDescription(bundle, manifest, next, before),
      before,
      isRenamed: before !== sameNameService,
    };
  });
}

/** Whether the Compose files define the service, even if its profile is not active. */
export const isDeclaredInComposeFiles = ({ declared }: Bundle, name: string): boolean => declared.includes(name);

/**
 * Returns the image's repository without a trailing service name, which Compose appends to the images that it builds.
 * For the service "web", the image "shop-web:1" gives "shop-".
 */
export function repositoryWithoutServiceName({ image, name }: RecordedService): string {
  const repository = image.replace(/(:[^/]*)?(@.*)?$/, "").replaceAll("_", "-");
  return repository.endsWith(`-${name}`) ? repository.slice(0, -name.length) : repository;
}

const writableMountsOf = ({ mounts }: RecordedService) => mounts.filter(({ isWritable }) => isWritable);
const pathsOf = (service: RecordedService) => writableMountsOf(service).map(({ path }) => path);
const settingsOf = ({ variables, ports, routes }: RecordedService) => [...variables, ...ports, ...routes];
const dataKeysOf = (service: RecordedService) =>
  writableMountsOf(service).flatMap(({ identity, backing }) => [
    ...(identity === undefined ? [] : [canonicalJson(identity)]),
    ...[dataKey(backing, service.namespace) ?? []].flat(),
  ]);

type KeysOf = (service: RecordedService) => string[];
const overlap = (a: RecordedService, b: RecordedService, keysOf: KeysOf) =>
  keysOf(a).some((key) => keysOf(b).includes(key));

/**
 * Returns the service that `next` was most likely renamed from, if any. The files do not mark renames, so each service
 * that is missing from the files is scored by what it shares with `next`.
 */
function renamedFrom(
  next: RecordedService,
  missingServices: readonly RecordedService[],
  added: readonly RecordedService[],
) {
  // `isRemoved` marks a service that an earlier deploy already removed. The other missing services are removed by this
  // deploy.
  const isOneAddedAndOneRemoved =
    added.length === 1 && missingServices.filter(({ isRemoved }) => !isRemoved).length === 1;
  const score = (old: RecordedService, candidate = next) => {
    const shares = (keysOf: KeysOf) => overlap(old, candidate, keysOf);
    if (old.isRemoved) return shares(dataKeysOf) ? 2 : 0;
    const isSameWorkload = old.workload === candidate.workload && old.namespace === candidate.namespace;
    const evidence: readonly [boolean, number][] = [
      [shares(dataKeysOf), 4],
      [repositoryWithoutServiceName(old) === repositoryWithoutServiceName(candidate), 2],
      [isSameWorkload, 1],
      [shares(pathsOf), 1],
      [shares(settingsOf), 1],
      [isOneAddedAndOneRemoved, 1],
    ];
    return evidence.reduce((sum, [applies, weight]) => sum + (applies ? weight : 0), 0);
  };
  const bestMatch = (rivalsFor: (old: RecordedService) => readonly RecordedService[]) =>
    missingServices
      .filter((old) => score(old) >= 2 && rivalsFor(old).includes(next))
      .filter((old) => rivalsFor(old).every((other) => score(old, other) <= score(old)))
      .sort((a, b) => score(b) - score(a))[0];
  // A worker or a migration often has the same image. It must not hide the service that takes over the mounts.
  const withSameMounts = (old: RecordedService) =>
    added.filter((one) => overlap(old, one, dataKeysOf) || overlap(old, one, pathsOf));
  return bestMatch(() => added) ?? bestMatch(withSameMounts);
}
