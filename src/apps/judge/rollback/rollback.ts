/** Deploys a stored release again, with the caller's permissions. */

import { appCommand, whyCommand } from "../../../health/diagnosis/command_text.ts";
import { persistentVolumeClaimKind } from "../../../kinds/core/persistent_volume_claim.ts";
import { fieldOf, isRecord } from "../../../lib/record.ts";
import { type Note, noteOf } from "../../../wherry_api/deploy/note.ts";
import type { ApplyBundleOptions, ApplyResult } from "../../apply/apply.ts";
import { resolveImages } from "../../apply/images/resolve.ts";
import type { ReleaseOrigin } from "../../apply/releases/recorder.ts";
import { type InspectImage, inspectThroughApi } from "../../apply/workloads/pinned_images.ts";
import { builtImagePrefix } from "../../builds/image_name.ts";
import type { LocalDirectories } from "../../compose/service/context.ts";
import { resolveBundle } from "../../load/resolve_bundle.ts";
import { type DeployContext, DeployError } from "../../model/api/context.ts";
import type { Bundle } from "../../model/bundle.ts";
import { fieldManagerForUser } from "../../model/objects/change_author.ts";
import type { LiveObject } from "../../model/objects/manifest.ts";
import { keyOf, type Manifest, refOf } from "../../model/objects/manifest.ts";
import { belongsToAny, podTemplateOf } from "../../model/objects/usage.ts";
import { hasJobFailed } from "../../model/objects/workload_status.ts";
import { findByKindAndName, isKind, isTopLevelWorkload } from "../../model/objects/workloads.ts";
import { currentUser, isInvitedUser } from "../../model/record/current_user.ts";
import type { DeploymentId, Owner } from "../../model/record/record.ts";
import { readRecord } from "../../model/record/store.ts";
import { type ReleaseContent, readContent } from "../../model/releases/content.ts";
import { readReleases } from "../../model/releases/ledger.ts";
import { isOneShotWorkload, listWorkloads, withPodStates } from "../../model/releases/pods.ts";
import { appliedReleases, defaultRollbackTarget, neededImages, type Release } from "../../model/releases/release.ts";
import { isAllowedInRelease, kindAndName } from "../../model/releases/scope.ts";
import { definitionIn } from "../../model/settings/stored_definition.ts";
import type { PlanOptions } from "../../plan/facts/plan.ts";
import { isReleaseCommand } from "../../plan/facts/release_command.ts";
import { applyBundle } from "../trial/apply_bundle.ts";
import { withKeptBackups } from "./backup_limit.ts";
import { isConfigMapOrSecret, replacesPodsOnUpdate, workloadsWithChangedConfig } from "./changed_config.ts";
import { deleteFailedCommands } from "./failed_commands.ts";
import { withReleaseImages } from "./images.ts";
import { withKeptPasswords } from "./kept_passwords.ts";
import { withKeptProtections } from "./kept_protections.ts";
import { withKeptSettings } from "./kept_settings.ts";
import { changedServerFileNotes } from "./server_files.ts";
import { deleteStuckPods } from "./stuck_pods.ts";

export interface RollbackRequest {
  readonly id: DeploymentId;
  /** The deployment's present owner, which the caller has verified. A rollback does not change it. */
  readonly owner: Owner;
  /** The release to restore (default: see `defaultRollbackTarget`). */
  readonly number?: number | undefined;
  /**
   * Whether to also restore one-shot workloads, such as Jobs. Restoring such a workload runs it again if it differs
   * from the version in the cluster.
   */
  readonly runsJobs?: boolean | undefined;
  /** Whether to use the images that the tags point to now, instead of the images that the release ran. */
  readonly usesTags?: boolean | undefined;
  /** The hazards that the caller has confirmed. They may say that the domains are to lose their protections. */
  readonly allow?: readonly string[] | undefined;
  /** The caller's disk, to find mounted files that have changed since the last deploy. */
  readonly directories?: LocalDirectories | undefined;
  /**
   * Selects the workloads that are pinned to the exact images that the release ran, and that are restarted if the
   * rollback changes their ConfigMaps or Secrets (default: all workloads).
   */
  readonly shouldPinAndRestart?: ((manifest: Manifest) => boolean) | undefined;
}

export interface Rollback {
  readonly id: DeploymentId;
  readonly release: Release;
  readonly content: ReleaseContent;
  readonly bundle: Bundle;
  /** True if the current release has failed, and this one is the last that worked. */
  readonly undoesFailedRelease: boolean;
  /** True if a file that is mounted in place has changed since the release. No rollback restores it. */
  readonly hasChangedServerFiles: boolean;
  /** The live release commands that have failed, and that the rollback does not run again. */
  readonly failedCommands: readonly LiveObject[];
  /** Must be passed to the planner together with `bundle`. */
  readonly options: {
    readonly only: (manifest: Manifest) => boolean;
    readonly mustRecreate: (manifest: Manifest) => boolean;
    readonly scope: PlanOptions["scope"];
  };
}

/** Prepares a rollback without changing anything. Throws DeployError if the release cannot be restored. */
export async function prepareRollback(
  context: DeployContext,
  request: RollbackRequest,
  inspect: InspectImage = inspectThroughApi(context),
): Promise<Rollback> {
  const { api } = context;
  const { id, owner } = request;
  const { namespace, name, type } = id;
  const releases = await readReleases(api, id);
  const release = chooseRelease(releases, request);
  const original = request.runsJobs ? originalWithJobs(release, releases) : undefined;
  const content = await readValidatedContent(context, id, original ?? release);
  await requireBuiltImages(release, releases, inspect);
  const objects = content.objects.map((object) => ({ source: `release ${release.number}`, object }));
  const project = type === "compose" ? name : undefined;
  const { services, declared } = content;
  const readResult = { objects, project, services, declared, notes: [], variables: [], missingFiles: [] };
  const storedBundle = await resolveBundle(api, readResult, namespace);
  const live = await listWorkloads(api, namespace);
  await live.list([{ kind: persistentVolumeClaimKind, namespace }]);
  // A first deploy can finish before the leader has recorded the images that its pods pulled.
  const isCurrent = release === appliedReleases(releases)[0];
  const ran = original ?? (isCurrent ? withPodStates(release, live.objects) : release);
  const skippedJobs = request.runsJobs ? [] : storedBundle.manifests.filter((one) => isOneShotWorkload(one, release));
  const notes = skippedNotes(
    skippedJobs.filter(({ object }) => !isReleaseCommand(object)),
    content,
  );
  let changedFiles: Note[] = [];
  if (services.some(({ mounts }) => mounts.some(({ backing }) => backing.type === "hostPath"))) {
    const current = { record: await readRecord(api, id), workloads: live.objects, directories: request.directories };
    changedFiles = await changedServerFileNotes(content, release.number, current);
    notes.push(...changedFiles);
  }
  if (release.failure !== undefined)
    notes.push(noteOf`ReleaseHadFailed: release ${release.number} failed when it ran: ${release.failure}`);
  // Restart the workloads whose ConfigMaps or Secrets change. A Compose project does not need this, because its pod
  // templates change whenever its variables or files do.
  const configs = project === undefined ? storedBundle.manifests.filter(isConfigMapOrSecret) : [];
  await live.get(configs);
  const staleWorkloads = configs.length === 0 ? [] : workloadsWithChangedConfig(storedBundle.manifests, live.objects);
  const restarted = staleWorkloads.filter(
    (one) => replacesPodsOnUpdate(one) && request.shouldPinAndRestart?.(one) !== false,
  );
  notes.push(...staleWorkloads.filter((one) => !restarted.includes(one)).map(restartNote));
  const mustRecreate = (manifest: Manifest) => restarted.some((one) => keyOf(refOf(one)) === keyOf(refOf(manifest)));
  // Apply the workloads last, so that new pods get the restored values.
  const rank = (one: Manifest) => Number(configs.length > 0 && isTopLevelWorkload(one));
  const manifests: Manifest[] = [];
  for (const manifest of storedBundle.manifests.toSorted((a, b) => rank(a) - rank(b))) {
    const shouldPinImages =
      podTemplateOf(manifest.object) !== undefined && !skippedJobs.includes(manifest) && !request.usesTags;
    const pinned =
      shouldPinImages && request.shouldPinAndRestart?.(manifest) !== false
        ? await withReleaseImages(manifest, ran, mustRecreate(manifest) ? [] : live.objects, inspect)
        : undefined;
    manifests.push(pinned?.manifest ?? withCurrentClaimSize(manifest, live.objects));
    notes.push(...(pinned?.notes ?? []));
  }
  const restored: Bundle = {
    ...storedBundle,
    definition: definitionIn(content),
    manifests,
    notes,
    fileNotes: undefined,
    copyOf: "release",
    owner,
    name: project === undefined ? name : undefined,
  };
  const opensDomains = request.allow?.some((one) => one.startsWith("restriction:ingress:")) === true;
  const protectedBundle = opensDomains ? restored : await withKeptProtections(api, id, restored);
  const kept = await withKeptSettings(api, id, await withKeptPasswords(api, id, protectedBundle), live.objects);
  const { bundle, unrestored } = (await isInvitedUser(api))
    ? await withKeptBackups(context, kept, live.objects, allExcept(skippedJobs, storedBundle))
    : { bundle: kept, unrestored: [] };
  const shouldRestore = allExcept([...skippedJobs, ...unrestored], storedBundle);
  return {
    id,
    release,
    content,
    hasChangedServerFiles: changedFiles.length > 0,
    failedCommands: skippedJobs
      .flatMap((one) => findByKindAndName(live.objects, one.kind.kind, namespace, one.name) ?? [])
      .filter(({ object }) => isReleaseCommand(object) && hasJobFailed(object)),
    bundle: request.usesTags ? (await resolveImages(context, bundle, {}, { isDryRun: true })).bundle : bundle,
    undoesFailedRelease:
      appliedReleases(releases)[0]?.failure !== undefined && release === defaultRollbackTarget(releases),
    options: { only: shouldRestore, mustRecreate, scope: (target) => isAllowedInRelease(namespace, refOf(target)) },
  };
}

/** A rollback stores the Jobs that it has left in place, which must not run for the release that it has restored. */
function originalWithJobs({ restores }: Release, releases: readonly Release[]): Release | undefined {
  const original = releases.find(({ number }) => number === restores);
  return original?.isSaved && original.images.some(({ workload }) => workload.startsWith("Job/"))
    ? original
    : undefined;
}

/** Selects the release's objects without the `skipped` workloads, and without what belongs only to those. */
function allExcept(skipped: readonly Manifest[], { manifests }: Bundle): (manifest: Manifest) => boolean {
  const isSkipped = (manifest: Manifest) => skipped.some((one) => keyOf(refOf(one)) === keyOf(refOf(manifest)));
  const restored = manifests.filter((one) => isTopLevelWorkload(one) && !isSkipped(one)).map(({ object }) => object);
  const others = skipped.map(({ object }) => object);
  return (manifest) =>
    podTemplateOf(manifest.object) !== undefined
      ? !isSkipped(manifest)
      : belongsToAny(manifest.object, restored) || !belongsToAny(manifest.object, others);
}

/** Applies a prepared rollback as a new release. Throws as `applyBundle` does. */
export async function applyRollback(
  context: DeployContext,
  { release, content, bundle, failedCommands, options: planOptions }: Rollback,
  origin: Pick<ReleaseOrigin, "via" | "user" | "source">,
  options: Omit<ApplyBundleOptions, "only" | "release">,
): Promise<ApplyResult> {
  const user = origin.user ?? (await currentUser(context.api));
  const { commit, number, restores = number } = release;
  const { omitted } = content;
  const result = await applyBundle({ manager: fieldManagerForUser(user, "rollback"), ...context }, bundle, {
    ...options,
    ...planOptions,
    scope: (target) => [planOptions, options].every(({ scope }) => scope?.(target) !== false),
    release: { ...origin, user, commit, restores, omitted },
  });
  await deleteFailedCommands(context, failedCommands);
  await deleteStuckPods(context, bundle.manifests);
  return result;
}

/** A release stays listed for longer than its built images are kept. */
async function requireBuiltImages(release: Release, releases: readonly Release[], inspect: InspectImage) {
  const kept = neededImages(releases).map(({ image }) => image);
  for (const { image, node, container } of release.images)
    if (
      image.startsWith(builtImagePrefix) &&
      !kept.includes(image) &&
      node &&
      (await inspect(node, image)) === undefined
    )
      throw new DeployError(
        `release ${release.number} cannot be restored, because the image of ${container} has been removed. Deploy its source files again`,
      );
}

const restartNote = ({ kind, namespace, name, object }: Manifest) =>
  noteOf`KeptContainers: ${name} keeps its containers, so any that started with the newer variables or files still has them. To check when they started, run: ${whyCommand(`${kind.kind.toLowerCase()}/${name}`, namespace, object)}`;

function chooseRelease(releases: readonly Release[], { id, number }: RollbackRequest): Release {
  const listHint = `To list the releases, run: ${appCommand("releases", id)}`;
  // Versions before 0.6.0 dropped a release from the list although a rollback named it.
  const release =
    number === undefined
      ? defaultRollbackTarget(releases)
      : (releases.find((one) => one.number === number) ??
        releases.find(({ restores, outcome }) => restores === number && outcome === "deployed"));
  if (release === undefined)
    throw new DeployError(
      `${id.name} has no ${number ? `release ${number}` : "earlier release that worked"}. ${listHint}`,
    );
  if (release.isFailedBuild)
    throw new DeployError(`release ${number} cannot be restored, because its build failed. ${listHint}`);
  // Reject a release whose objects were not all applied. A release that has a `failure` is allowed, because that field
  // means that all objects were applied and the pods failed afterwards, possibly for an external reason.
  if (release.outcome !== "deployed" && release.failure === undefined)
    throw new DeployError(
      `release ${number} cannot be restored, because it ${release.outcome === "failed" ? "failed" : "did not finish"}. ${listHint}`,
    );
  return release;
}

async function readValidatedContent(
  { api }: DeployContext,
  id: DeploymentId,
  release: Release,
): Promise<ReleaseContent> {
  const failure = (cause: string) => new DeployError(`release ${release.number} cannot be restored, because ${cause}`);
  const content = release.isSaved ? await readContent(api, id, release.number) : undefined;
  if (content === undefined) throw failure("its Secret is missing or damaged");
  for (const { apiVersion, kind, metadata } of content.objects) {
    const { name, namespace = id.namespace } = metadata;
    if (!isAllowedInRelease(id.namespace, { apiVersion, kind, name, namespace }))
      throw failure(`its Secret was edited: a release cannot contain ${kindAndName({ kind, name })}`);
  }
  const omittedWorkload = content.omitted.find(({ isWorkload }) => isWorkload);
  if (omittedWorkload !== undefined)
    throw failure(
      `${omittedWorkload.title} is outside the namespace ${id.namespace}. Deploy the earlier files instead`,
    );
  return content;
}

function skippedNotes(jobs: readonly Manifest[], { omitted }: ReleaseContent): Note[] {
  const titles = omitted.slice(0, 10).map(({ title }) => title);
  return [
    ...jobs.map(
      ({ name }) =>
        noteOf`StepNotRestored: the one-shot step ${name} is not restored, because it would run again. To run it, roll back with --run-jobs`,
    ),
    ...(titles.length === 0
      ? []
      : [
          noteOf`ObjectsNotRestored: these objects stay as they are, because a release holds only what editors may write: ${titles.join(", ")}`,
        ]),
  ];
}

/** Keeps the size of an existing claim, because a claim cannot shrink. */
function withCurrentClaimSize(manifest: Manifest, objects: readonly LiveObject[]): Manifest {
  const { object, namespace, name } = manifest;
  const claim =
    isKind(manifest, "PersistentVolumeClaim") && findByKindAndName(objects, "PersistentVolumeClaim", namespace, name);
  if (!claim || !isRecord(object.spec)) return manifest;
  const resources = fieldOf(claim.object, "spec", "resources");
  return { ...manifest, object: { ...object, spec: { ...object.spec, resources } } };
}
