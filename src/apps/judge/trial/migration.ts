/** Decides whether a deploy may have migrated data, which makes an automatic rollback unsafe. */

import type { AnyObject } from "../../../client/rest/object.ts";
import { storagePathsOverlap } from "../../../kinds/core/pod/writable_data.ts";
import { equalJson } from "../../../lib/json/fields.ts";
import { fieldOf, listAt } from "../../../lib/record.ts";
import { scheduledForLabel } from "../../../wherry_api/deploy/compose_label.ts";
import { isOfficialPostgres, lookUpImage } from "../../../wherry_api/deploy/database_table.ts";
import { isCandidate } from "../../../wherry_api/deploy/gate.ts";
import { merged } from "../../../wherry_api/deploy/postgres_image.ts";
import { describeLive, describeService } from "../../../wherry_api/deploy/service_description.ts";
import { isFilledClaim, mountsBacking } from "../../check/outside_data/fills.ts";
import { filesAnnotation } from "../../compose/service/context.ts";
import {
  type ContainerStatus,
  initContainersOf,
  phaseOf,
  podVolumesOf,
  volumeMountsOf,
} from "../../model/objects/fields.ts";
import type { LiveObject } from "../../model/objects/manifest.ts";
import { type ObjectRef, refOf } from "../../model/objects/manifest.ts";
import { isFinished } from "../../model/objects/stopped.ts";
import { dependenciesOf, podTemplateOf, referencesObject, writableVolumeKeys } from "../../model/objects/usage.ts";
import { isPodReady } from "../../model/objects/workload_status.ts";
import { containersOf, findByKindAndName, isKind, projectOf } from "../../model/objects/workloads.ts";
import { lastApplied } from "../../model/patch/last_applied.ts";
import { imageVolumeClaims, mountsOfWorkload } from "../../model/record/services.ts";
import type { Trial } from "../../model/releases/open_trial.ts";
import { containerStatuses, currentPodsOf, imageIdOf, isOneShotWorkload, podsOf } from "../../model/releases/pods.ts";
import type { Release } from "../../model/releases/release.ts";
import { kindAndName } from "../../model/releases/scope.ts";
import { changesCollations } from "../../plan/databases/distribution.ts";
import { rerunOf } from "../../plan/facts/exited.ts";
import { isReleaseCommand, podAnnotationOf } from "../../plan/facts/release_command.ts";
import {
  type AppContents,
  isSetToStopFirst,
  keepsDatabaseElsewhere,
  namesDatabaseServer,
  servesBesideCommand,
} from "../../plan/facts/sql_databases.ts";
import { overlapsVersions } from "../../plan/rolling_updates.ts";

/** What an update replaces, and the services that replace it. */
export interface Versions {
  /** Empty if it is not known. */
  readonly old: AppContents;
  readonly next: AppContents["services"];
}

/** Returns the workloads that have a ready pod with a port. */
export function servingWorkloads(workloads: readonly ObjectRef[], objects: readonly LiveObject[]): ObjectRef[] {
  const isServing = (pod: AnyObject) => isPodReady(pod) && containersOf(pod).some(({ ports }) => ports?.length);
  return workloads.filter(({ kind, namespace, name }) => {
    const workload = findByKindAndName(objects, kind, namespace, name);
    return workload !== undefined && podsOf(objects, workload).some(isServing);
  });
}

/**
 * Describes an event during the trial that may have migrated data, which makes a rollback to `fallback` unsafe. Returns
 * undefined if there was no such event. `objects` are the live workloads, pods, PVCs and ConfigMaps. If `fallback` is a
 * rollback, `original` is the release that it has restored. The rollback itself lists the withdrawn release's steps.
 */
export function describeMigrationRisk(
  trial: Trial,
  fallback: Release,
  versions: Versions,
  objects: readonly LiveObject[],
  original: Release = fallback,
): string | undefined {
  const fallbackObjects = versions.old.objects;
  const changed = trial.workloads.filter((one) => !keepsScheduledCommand(one, fallbackObjects, objects));
  const steps = changed.filter((step) => !hasServedBeside(step, trial, versions, objects));
  for (const { kind, namespace, name } of steps) {
    const workload = findByKindAndName(objects, kind, namespace, name);
    const isSinceTrialStart = (time: unknown) => typeof time === "string" && time >= trial.startedAt;
    const allPods = workload === undefined ? [] : podsOf(objects, workload);
    const pods = allPods.filter(({ metadata }) => isSinceTrialStart(metadata?.creationTimestamp));
    const startedContainers = pods.flatMap((pod) =>
      startedContainerNames(pod).map((container) => ({ pod, container })),
    );
    const hasImagesOf = (release: Release) =>
      !startedContainers.some(({ pod, container }) => workload && hasNewImage(release, workload, pod, container));
    // A rollback has served on the data that the withdrawn release's step left, so that step may run again too.
    const isOnlyRerun = trial.reruns?.includes(kindAndName({ kind, name }))
      ? hasImagesOf(original) || hasImagesOf(fallback)
      : workload && repeatsCommand(fallbackObjects, objects, workload) && hasImagesOf(original);
    if (isOnlyRerun || (workload && reachesOnlyCopy(workload, fallbackObjects, objects))) continue;
    if (kind === "Job") {
      // A Job may have run without leaving a trace, because its pods or the Job itself may have been deleted. So assume
      // that the Job has run if it is gone, or if it was created during the trial and has no pods.
      const mayHaveRunUnobserved =
        !workload || (pods.length === 0 && isSinceTrialStart(workload.object.metadata?.creationTimestamp));
      if (mayHaveRunUnobserved || startedContainers.length > 0) return `the one-shot step ${name} has run`;
    }
    if (workload === undefined) continue;
    if (kind === "CronJob" && isSinceTrialStart(fieldOf(workload.object, "status", "lastScheduleTime")))
      return `the CronJob ${name} has run`;
    const wasServing = trial.servers?.includes(kindAndName({ kind, name }));
    // A Deployment also counts as a one-shot step if its pod has Succeeded. This can happen with a Compose service
    // whose `restart` policy is unset or `on-failure`, because Wherry does not restart it after it exits with 0.
    const isOneShot = (pod: AnyObject) =>
      isOneShotWorkload(workload, fallback) ||
      (!wasServing && phaseOf(pod) === "Succeeded" && pod.metadata?.deletionTimestamp === undefined);
    if (startedContainers.some(({ pod }) => isOneShot(pod))) return `the one-shot step ${name} has run`;
    for (const { pod, container } of startedContainers.filter((one) => isInitContainer(one.pod, one.container))) {
      const step = `the init container ${container} of ${name} has run`;
      if (hasNewImage(fallback, workload, pod, container)) return `${step} with a new image`;
      if (hasNewInput(fallbackObjects, objects, workload, container))
        return `${step} with a new command, variable or file`;
    }
  }
  return describeNewImageWithVolume(changed, fallback, versions, objects);
}

/**
 * Whether the previous version has kept serving beside the step, and has thus run on the migrated data already. That
 * must be true of every service whose new version comes after the step: by `depends_on`, or because the gate holds it.
 */
function hasServedBeside(
  step: ObjectRef,
  trial: Trial,
  { old, next }: Versions,
  objects: readonly LiveObject[],
): boolean {
  const followers = liveWorkloads(trial.workloads, objects).filter((service) => {
    const current = currentPodsOf(objects, service);
    if (current.length > 0 && current.every(isCandidate) && podsOf(objects, service).some(isPodReady)) return true;
    const wasServing = trial.servers?.includes(kindAndName(refOf(service)));
    return wasServing && step.kind === "Job" && step.name in dependenciesOf(service.object);
  });
  const keptServing = (service: LiveObject) =>
    overlapsVersions(service) ||
    liveWorkloads([step], objects).some(({ object }) => servesBesideCommand(object, old, next, service.name));
  return followers.length > 0 && followers.every(keptServing);
}

/**
 * Whether the step has a volume that was filled with the old version's files, and the old version has no other data.
 * That version gets its own files back, which the step has not touched.
 */
function reachesOnlyCopy(step: LiveObject, old: readonly AnyObject[], objects: readonly LiveObject[]): boolean {
  const claims = objects.filter(isFilledClaim);
  const hasCopy =
    claims.some(({ name }) => mountsBacking(step, { type: "claim", name })) ||
    mountsOfWorkload(step).some(({ backing, isWritable }) => backing.type === "hostPath" && isWritable);
  if (!hasCopy || old.length === 0 || imageVolumeClaims(objects, step.namespace, projectOf(step)).length > 0)
    return false;
  const hasData = (one: AnyObject) =>
    writableVolumeKeys(one).length > 0 ||
    namesDatabaseServer(old, one) ||
    containersOf(one).some(({ image = "" }) => lookUpImage(image).isDatabase);
  return !old.some(hasData) && !namesDatabaseServer(old, step.object);
}

const liveWorkloads = (refs: readonly ObjectRef[], objects: readonly LiveObject[]) =>
  refs.flatMap(({ kind, namespace, name }) => findByKindAndName(objects, kind, namespace, name) ?? []);

/** A service's scheduled command gets each new image with its service, which does not make it a migration. */
function keepsScheduledCommand(ref: ObjectRef, fallbackObjects: readonly AnyObject[], objects: readonly LiveObject[]) {
  const before = fallbackObjects.find((one) => one.kind === ref.kind && one.metadata?.name === ref.name);
  const [live] = liveWorkloads([ref], objects);
  if (before === undefined || live?.object.metadata?.labels?.[scheduledForLabel] === undefined) return false;
  const commandLineOf = (one: AnyObject) => containersOf(one).map((it) => [listAt(it, "command"), listAt(it, "args")]);
  return equalJson(commandLineOf(before), commandLineOf(live.object));
}

/** Whether a release command has the image name, command and files that it had in the fallback. */
function repeatsCommand(fallbackObjects: readonly AnyObject[], objects: readonly LiveObject[], job: LiveObject) {
  const before = fallbackObjects.find((one) => one.kind === "Job" && one.metadata?.name === job.name);
  if (before === undefined || !isReleaseCommand(job.object)) return false;
  const inputsOf = (one: AnyObject) => [
    podAnnotationOf(one, filesAnnotation) ?? "",
    ...containersOf(one).map((container) => [container.image, listAt(container, "command"), listAt(container, "args")]),
  ];
  return equalJson(inputsOf(before), inputsOf(job.object)) && rerunOf({ objects }, job) === "sameInputs";
}

/**
 * Returns the name of a changed one-shot step that may still start, for example after its image is pulled. A rollback
 * does not remove the step, so the step would run alongside the restored release.
 */
export function findPendingOneShotStep(
  trial: Trial,
  fallback: Release,
  objects: readonly LiveObject[],
): string | undefined {
  return trial.workloads.find(({ kind, namespace, name }) => {
    const workload = findByKindAndName(objects, kind, namespace, name);
    if (workload === undefined || !isOneShotWorkload(workload, fallback) || isFinished(workload.object)) return false;
    const pods = podsOf(objects, workload);
    return pods.length === 0 || !pods.every(isFinished);
  })?.name;
}

/**
 * Returns a message if a pod has started with a different image than in `fallback`, on a volume that can hold the old
 * version's database. The new image may have migrated it.
 */
export function describeNewImageWithVolume(
  workloads: readonly ObjectRef[],
  fallback: Release,
  versions: Versions,
  objects: readonly LiveObject[],
): string | undefined {
  for (const { kind, namespace, name } of workloads) {
    const workload = findByKindAndName(objects, kind, namespace, name);
    // Skip Jobs. A rollback never restores a Job's old image, so that image cannot end up running on migrated data.
    if (workload === undefined || kind === "Job") continue;
    const writers = podsOf(objects, workload).filter((pod) => mayReachOldDatabase(pod, workload, versions, objects));
    if (
      writers.some((pod) =>
        startedContainerNames(pod).some(
          (container) =>
            hasNewImage(fallback, workload, pod, container) &&
            !isSafeForPostgres(fallback, versions, workload, pod, container),
        ),
      )
    )
      return `${name} has started with a new image on a volume`;
  }
  return undefined;
}

/**
 * PostgreSQL never converts its data: another major version has refused it, or has a copy and stays in a rollback.
 * The planner also keeps an image of another repository, such as pgvector's, if its extension has been installed.
 */
function isSafeForPostgres({ images }: Release, { old }: Versions, workload: LiveObject, pod: AnyObject, name: string) {
  const before = images.find(({ container }) => container === name);
  const now = containersOf(pod).find((one) => one.name === name);
  if (before === undefined || now === undefined) return false;
  const stored = old.services.find((one) => one.workload === workload.name)?.description?.postgresImage;
  const postgresImage = merged(stored, before.exact?.postgres);
  const from = describeService(pod, { ...now, image: before.image }, { postgresImage });
  const to = describeLive(pod, now);
  if (!to.isServer || from.major === undefined || to.major === undefined) return false;
  const addsOrDropsExtensions = isOfficialPostgres(before.image) !== isOfficialPostgres(`${now.image}`);
  return from.major !== to.major || (addsOrDropsExtensions && !changesCollations(from, to));
}

function mayReachOldDatabase(
  pod: AnyObject,
  workload: LiveObject,
  { old, next }: Versions,
  live: readonly LiveObject[],
) {
  const { kind, namespace, name, object } = workload;
  const project = projectOf(workload);
  const hasImageVolume = imageVolumeClaims(live, namespace, project).some((claim) => claim.workload === name);
  const keys = writableVolumeKeys(pod);
  if (keys.length === 0 && !hasImageVolume) return false;
  if (project === undefined || old.objects.length === 0) return true;
  const holdsNone = (service: string) => keepsDatabaseElsewhere(old, service) && !isSetToStopFirst(next, service);
  // A scheduled command has the volumes of its service.
  if (holdsNone(object.metadata?.labels?.[scheduledForLabel] ?? name)) return false;
  const before = old.objects.find((one) => one.kind === kind.kind && one.metadata?.name === name);
  // Neither version lists an image's volume, and its claim keeps its name when it is mounted.
  if (before && (hasImageVolume || keys.some((key) => key.startsWith(`claim/${name}.`)))) return true;
  const oldWriters = old.objects.filter((one) => writableVolumeKeys(one).length > 0);
  const liveVersionOf = (one: AnyObject) => findByKindAndName(live, `${one.kind}`, namespace, `${one.metadata?.name}`);
  // A release stores the claims' names as the files give them. Only a live workload shows where the data is.
  const sharedKeys = (one: AnyObject) => [one, liveVersionOf(one)?.object ?? {}].flatMap(writableVolumeKeys);
  // A proxy in front of such a service often mounts its uploads.
  const backends = oldWriters.filter(
    ({ metadata }) => `${metadata?.name}` in dependenciesOf(object) && holdsNone(`${metadata?.name}`),
  );
  const ownKeys = keys.filter(
    (key) => isSetToStopFirst(next, name) || !storagePathsOverlap([key], backends.flatMap(sharedKeys)),
  );
  // The old version has written nothing to a volume that the new one has added.
  return (
    ownKeys.length > 0 &&
    oldWriters.some((one) => one === before || !liveVersionOf(one) || storagePathsOverlap(sharedKeys(one), ownKeys))
  );
}

function hasNewImage(fallback: Release, workload: LiveObject, pod: AnyObject, container: string): boolean {
  const title = kindAndName(refOf(workload));
  const before = fallback.images.find((one) => one.workload === title && one.container === container);
  const image = containersOf(pod).find((one) => one.name === container)?.image;
  return before?.id === undefined ? before?.image !== image : before.id !== imageIdOf(pod, container);
}

/**
 * Whether an init container's inputs (command, variables, volumes and ConfigMaps) differ from those in the fallback
 * release.
 */
function hasNewInput(
  fallbackObjects: readonly AnyObject[],
  objects: readonly LiveObject[],
  workload: LiveObject,
  container: string,
): boolean {
  const fallbackVersionOf = ({ kind, name }: LiveObject) =>
    fallbackObjects.find((one) => one.kind === kind.kind && one.metadata?.name === name);
  const [before, after] = [fallbackVersionOf(workload), lastApplied(workload.object)].map(
    (one) => one && inputsAsPod(one, container),
  );
  if (after === undefined || !equalJson(before, after)) return true;
  const filesOf = (configMap: AnyObject) => ["data", "binaryData"].map((key) => fieldOf(configMap, key) ?? {});
  return objects.some((one) => {
    const earlier =
      isKind(one, "ConfigMap") && referencesObject(after, one.object) ? fallbackVersionOf(one) : undefined;
    return earlier !== undefined && !equalJson(filesOf(earlier), filesOf(one.object));
  });
}

/** Builds a minimal Pod object that holds only the inputs of one init container, for comparison. */
function inputsAsPod(workload: AnyObject, name: string): AnyObject {
  const spec = podTemplateOf(workload)?.spec;
  const container = initContainersOf(spec).find((one) => one.name === name);
  const mounted = volumeMountsOf(container).map((one) => one.name);
  const volumes = podVolumesOf(spec).filter((one) => mounted.includes(one.name));
  const inputs = ["command", "args", "env", "envFrom"].map((key) => [key, listAt(container, key)]);
  return { apiVersion: "v1", kind: "Pod", spec: { containers: [Object.fromEntries(inputs)], volumes } };
}

function startedContainerNames(pod: AnyObject): string[] {
  const hasStarted = (status: ContainerStatus) =>
    status.state?.running ?? status.state?.terminated ?? status.lastState?.terminated;
  return containerStatuses(pod)
    .filter(hasStarted)
    .map((status) => status.name);
}

/** Whether the container is an init container that runs to completion. Sidecars are excluded. */
const isInitContainer = (pod: AnyObject, name: string): boolean =>
  initContainersOf(pod.spec).some((one) => one.name === name && !one.restartPolicy);
