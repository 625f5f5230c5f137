import { resourcePath } from "../../client/rest/api_connection.ts";
import { type AnyObject, findObject, readAnyList, readList, shortName } from "../../client/rest/object.ts";
import { readLines } from "../../client/rest/watch.ts";
import { dependsOnAnnotation, environmentLabel, projectLabel } from "../../compose/context.ts";
import type { Composed } from "../../compose/objects.ts";
import { rfc3339 } from "../../env/clock.ts";
import { daemonSetKind } from "../../kinds/apps/daemon_set.ts";
import { deploymentKind } from "../../kinds/apps/deployment.ts";
import { jobKind } from "../../kinds/batch/job.ts";
import { configMapKind } from "../../kinds/core/config_map.ts";
import { namespaceKind } from "../../kinds/core/namespace.ts";
import { persistentVolumeClaimKind } from "../../kinds/core/persistent_volume_claim.ts";
import { podKind } from "../../kinds/core/pod.ts";
import { secretKind } from "../../kinds/core/secret.ts";
import { dnsAliasesOf } from "../../kinds/core/service/annotations.ts";
import { serviceKind } from "../../kinds/core/service.ts";
import type { AnyKind } from "../../kinds/kind.ts";
import { isNotFound } from "../../kinds/meta/status_error.ts";
import { ingressKind } from "../../kinds/networking/ingress.ts";
import { networkPolicyKind } from "../../kinds/networking/network_policy.ts";
import { isRecord } from "../../lib/record.ts";
import type { Cli } from "../cli.ts";
import { waitForObject } from "../client/wait_for_object.ts";
import { ExitError, UsageError } from "../errors.ts";
import type { DryRun } from "../flags.ts";
import type { PushResult } from "../images/push_image.ts";
import type { Manifest } from "../objects/manifests.ts";
import { podSpecOf } from "../objects/pod_owner.ts";
import type { SelectedObject } from "../objects/selection.ts";
import { buildImages } from "./build.ts";
import type { ComposeOptions } from "./files.ts";
import { isUsedImageVolume, withStrategyKept } from "./image_volumes.ts";
import { awaitOutcome, isCompleted, isWorkload, reportOutcomes, workloadOutcome } from "./outcome.ts";
import { checkImageVolumes, removeAndWait, removeSuperseded, removeUnused } from "./superseded.ts";

/** The extra steps of `apply` for a Compose file. Does nothing if all files are ordinary manifests. */
export class ComposeApply {
  readonly options: ComposeOptions;
  readonly #cli: Cli;
  readonly #dryRun: DryRun;
  readonly #builds: boolean;
  #built: ReadonlyMap<string, PushResult> = new Map();
  /** Maps each skipped service to the failed Job that it depends on. */
  readonly #failed = new Map<string, string>();
  #composed: Composed | undefined;
  #manifests: readonly Manifest[] = [];
  #isLate = false;

  constructor(
    cli: Cli,
    how: { readonly profiles: readonly string[]; readonly dryRun: DryRun; readonly builds: boolean },
  ) {
    this.#cli = cli;
    this.#dryRun = how.dryRun;
    this.#builds = how.builds;
    this.options = {
      profiles: how.profiles,
      onRead: (composed) => {
        this.#composed = composed;
      },
    };
  }

  /** Called after all files are read, and before anything is changed. */
  async begin(manifests: readonly Manifest[]): Promise<void> {
    const composed = this.#composed;
    // Other files want a cluster, whatever is done with them.
    if (composed === undefined) return void (await this.#cli.session());
    for (const note of composed.notes) await this.#cli.warn(`note: ${note}`);
    this.#manifests = manifests.filter((manifest) => this.has(manifest));
    if (this.#dryRun !== "client") {
      await checkNamespace(this.#cli, manifests);
      await checkOwners(this.#cli, manifests, composed.project);
      await checkImageVolumes(this.#cli, this.#manifests, composed.project);
      await warnAboutSharedNames(this.#cli, this.#manifests, composed.project);
    }
    if (this.#dryRun !== "none") return;
    if (this.#builds) this.#built = await buildImages(this.#cli, composed.builds);
    else
      for (const { image } of composed.builds)
        await this.#cli.warn(
          `note: ${image} is not built, so the nodes use the image they already have. Use --build to build it and push it to the nodes`,
        );
  }

  has(manifest: Manifest): boolean {
    return this.#composed?.objects.some((one) => one === manifest.given) === true;
  }

  async apply<T extends { readonly word: string }>(
    manifest: Manifest,
    applyOne: (manifest: Manifest) => Promise<T>,
  ): Promise<T> {
    if (!this.has(manifest) || this.#dryRun !== "none") return applyOne(manifest);
    const wanted = await withStrategyKept(this.#cli, manifest);
    const apply = () => applyOne(wanted);
    const needs = await waitForDependencies(this.#cli, manifest, this.#manifests, this.#failed);
    if (needs === "late") this.#isLate = true;
    else if (needs !== "met") {
      this.#failed.set(manifest.name, needs.failed);
      throw new Error(
        `${manifest.name} was not applied because ${needs.failed} failed. For details, run: wherry why ${needs.failed} -n ${manifest.namespace}`,
      );
    }
    const { containers = [], initContainers = [] } = podSpecOf(manifest.object) ?? {};
    let isStale = false;
    for (const { name, image = "" } of [...initContainers, ...containers]) {
      const built = this.#built.get(image);
      isStale ||= built !== undefined && (built.isNew || (await hasOtherImage(this.#cli, manifest, name, built.id)));
    }
    await removeSuperseded(this.#cli, manifest);
    await removeStaleJob(this.#cli, manifest, isStale);
    const applied = await apply().catch(async (error: unknown) => {
      if (await removeImmutableJob(this.#cli, manifest, error)) return apply();
      throw error;
    });
    if (applied.word !== "created" && isStale) await restart(this.#cli, manifest);
    else if (
      applied.word === "unchanged" &&
      manifest.kind === deploymentKind &&
      (await isCompleted(this.#cli, manifest))
    )
      await this.#cli.warn(
        `note: ${manifest.name} has completed and is not run again. To run it, use: wherry rollout restart deployment/${manifest.name} -n ${manifest.namespace}`,
      );
    return applied;
  }

  async end(manifests: readonly Manifest[]): Promise<void> {
    if (this.#composed === undefined || this.#dryRun !== "none") return;
    await removeUnused(this.#cli, manifests, this.#composed.project);
    await warnAboutOrphans(this.#cli, manifests, this.#composed);
    if (!(await reportOutcomes(this.#cli, this.#manifests)) || this.#isLate) throw new ExitError(1);
  }
}

/**
 * Whether a pod runs another image than `id`. If the build ran in a node's own Docker, only the pods still record the
 * previous image.
 */
async function hasOtherImage(
  cli: Cli,
  { namespace, object }: Manifest,
  container: string,
  id: string,
): Promise<boolean> {
  const { api } = await cli.session();
  const labelSelector = Object.entries(object.metadata?.labels ?? {})
    .map((pair) => pair.join("="))
    .join(",");
  const pods = await readList(api, podKind, namespace, { labelSelector });
  return pods
    .filter(({ metadata }) => metadata.deletionTimestamp === undefined)
    .flatMap(({ status }) => [...(status.initContainerStatuses ?? []), ...(status.containerStatuses ?? [])])
    .some(({ name, imageID }) => name === container && imageID && !imageID.endsWith(id));
}

/** Restarts the pods after a rebuild. The image name is unchanged, so applying the object does not restart them. */
async function restart(cli: Cli, { kind, namespace, name }: Manifest): Promise<void> {
  if (kind === jobKind) return;
  const { api } = await cli.session();
  const annotations = { "kubectl.kubernetes.io/restartedAt": rfc3339(cli.env.clock.now()) };
  await api.json({
    method: "PATCH",
    path: resourcePath(kind, namespace, name),
    contentType: "application/strategic-merge-patch+json",
    body: { spec: { template: { metadata: { annotations } } } },
  });
}

const labelOf = (object: AnyObject | undefined) => object?.metadata?.labels?.[projectLabel];

async function checkNamespace(cli: Cli, manifests: readonly Manifest[]): Promise<void> {
  const { api, namespace } = await cli.session();
  if (namespace === "default" || manifests.some(({ kind, name }) => kind === namespaceKind && name === namespace))
    return;
  // A user may have rights in a namespace without the right to read it.
  const isMissing = await api
    .json({ method: "GET", path: resourcePath(namespaceKind, undefined, namespace) })
    .then(() => false, isNotFound);
  if (isMissing)
    throw new Error(
      `the namespace ${namespace} does not exist, so nothing was changed. Create it with: wherry create namespace ${namespace}`,
    );
}

/** DNS names are shared by all projects in a namespace. */
async function warnAboutSharedNames(cli: Cli, manifests: readonly Manifest[], project: string): Promise<void> {
  const { api, namespace } = await cli.session();
  const namesOf = ({ metadata }: AnyObject) => [metadata?.name, ...dnsAliasesOf({ metadata: metadata ?? {} })];
  const ours = new Set(manifests.flatMap(({ kind, object }) => (kind === serviceKind ? namesOf(object) : [])));
  const { items } = await readAnyList(api, serviceKind, namespace, { labelSelector: `${projectLabel}!=${project}` });
  for (const other of items.filter((service) => labelOf(service) !== project))
    for (const name of namesOf(other).filter((one) => ours.has(one)))
      await cli.warn(
        `note: the name ${name} also resolves to the Service ${other.metadata?.name}, which is not part of the project. Apply the project in a separate namespace`,
      );
}

/**
 * Compose gives each project its own network, but here projects can share a namespace. Rejects before anything is
 * changed if an object exists and does not belong to this project.
 */
async function checkOwners(cli: Cli, manifests: readonly Manifest[], project: string): Promise<void> {
  const { api, namespace } = await cli.session();
  const taken = await Promise.all(
    manifests
      .filter(({ object }) => labelOf(object) === project)
      .map(async ({ kind, name, namespace: where }) => {
        const present = await findObject(api, resourcePath(kind, where, name));
        return present === undefined || labelOf(present) === project ? [] : [{ kind, name, owner: labelOf(present) }];
      }),
  );
  const [first] = taken.flat();
  if (first === undefined) return;
  const owner =
    first.owner === undefined ? "was not created from a Compose file" : `belongs to the project ${first.owner}`;
  const ifRenamed =
    first.owner === undefined ? "" : `\nIf both are the same project, set COMPOSE_PROJECT_NAME=${first.owner}`;
  throw new UsageError(
    `${shortName(first.kind, first.name)} in the namespace ${namespace} ${owner}, so nothing was changed. Apply the project ${project} in a separate namespace:\n  wherry create namespace ${project}; wherry apply -n ${project} -f ...${ifRenamed}`,
  );
}

/** How long to wait for a dependency or for the deletion of a Job, and when to suggest `wherry why`. */
const [dependencyTimeoutMs, hintDelayMs] = [5 * 60_000, 20_000];

/**
 * Waits for the `depends_on` conditions of a service, as `docker compose up` does. A late dependency may still become
 * ready; a failed one will not.
 */
async function waitForDependencies(
  cli: Cli,
  { object, namespace }: Manifest,
  all: readonly Manifest[],
  leftOut: ReadonlyMap<string, string>,
): Promise<"met" | "late" | { readonly failed: string }> {
  const text = object.metadata?.annotations?.[dependsOnAnnotation];
  const needs: unknown = text === undefined ? {} : JSON.parse(text);
  if (!isRecord(needs)) return "met";
  let isLate = false;
  for (const [name, condition] of Object.entries(needs)) {
    let failed = leftOut.get(name);
    if (failed !== undefined) return { failed };
    const isEnd = condition === "service_completed_successfully";
    const needed = all.find((one) => one.name === name && isWorkload(one));
    if (needed === undefined) continue;
    const { kind } = needed;
    let isAnnounced = false;
    const hint = cli.env.clock.schedule(hintDelayMs, () => {
      void cli.warn(`still waiting for ${name}. For details, run: wherry why ${name} -n ${namespace}`);
    });
    const untilMs = cli.env.clock.monotonicMs() + dependencyTimeoutMs;
    const start = await awaitOutcome(cli, () => workloadOutcome(cli, needed), untilMs);
    if (typeof start !== "string") {
      hint.cancel();
      await cli.warn(`error: ${name}: ${start.problem}`);
      return { failed: name };
    }
    const leftMs = Math.max(1000, untilMs - cli.env.clock.monotonicMs());
    const isMet = await waitForObject(cli, { kind, namespace, name }, leftMs, async (present) => {
      const status = isRecord(present?.status) ? present.status : {};
      // A dependency that shares a pod with a later service does not exist yet.
      if (present === undefined || condition === "service_started") return true;
      if (hasFailed(present)) failed = name;
      if (failed !== undefined) return true;
      // Pods of the version before do not count.
      const isSeen = status.observedGeneration === present.metadata?.generation;
      const { availableReplicas, numberAvailable, updatedReplicas, updatedNumberScheduled } = status;
      const ready = Math.min(
        Number(availableReplicas ?? numberAvailable ?? 0),
        Number(updatedReplicas ?? updatedNumberScheduled ?? 0),
      );
      const isJobMet = Number(status.succeeded ?? 0) > 0 || (!isEnd && Number(status.ready ?? 0) > 0);
      if (kind === jobKind ? isJobMet : isSeen && ready > 0) return true;
      if (!isAnnounced) await cli.warn(`waiting for ${name}, which ${object.metadata?.name} depends on`);
      isAnnounced = true;
      return false;
    });
    hint.cancel();
    if (failed !== undefined) return { failed };
    if (isMet) continue;
    await cli.warn(
      `error: ${name} is still not ${isEnd ? "complete" : "healthy"}. For details, run: wherry why ${name} -n ${namespace}`,
    );
    isLate = true;
  }
  return isLate ? "late" : "met";
}

function hasFailed(job: AnyObject | undefined): boolean {
  const conditions = isRecord(job?.status) && Array.isArray(job.status.conditions) ? job.status.conditions : [];
  return conditions.some((one: unknown) => isRecord(one) && one.type === "Failed" && one.status === "True");
}

/**
 * Deletes a Job that ran an older image or that failed. Applying again retries a failed Job, because the cause may have
 * been external.
 */
async function removeStaleJob(cli: Cli, manifest: Manifest, isStale: boolean): Promise<void> {
  const { kind, namespace, name } = manifest;
  if (kind !== jobKind) return;
  const { api } = await cli.session();
  const present = await findObject(api, resourcePath(kind, namespace, name));
  if (present !== undefined && (isStale || hasFailed(present))) await removeAndWait(cli, manifest);
}

/**
 * Jobs are immutable, so a changed Job is deleted and re-created, as in Compose. Resolves to whether it was deleted.
 */
async function removeImmutableJob(cli: Cli, manifest: Manifest, error: unknown): Promise<boolean> {
  if (manifest.kind !== jobKind || labelOf(manifest.object) === undefined) return false;
  if (!(error instanceof Error && error.message.includes("field is immutable"))) return false;
  await removeAndWait(cli, manifest);
  return true;
}

/** The kinds that a project creates, in deletion order. */
const projectKinds: readonly AnyKind[] = [
  deploymentKind,
  daemonSetKind,
  jobKind,
  ingressKind,
  serviceKind,
  networkPolicyKind,
  configMapKind,
  secretKind,
  persistentVolumeClaimKind,
];

/** The objects in the namespace that any version of the project's files created. */
async function projectObjects(cli: Cli, project: string, isWanted = (_: AnyObject) => true): Promise<SelectedObject[]> {
  const { api, namespace } = await cli.session();
  const found = await Promise.all(
    projectKinds.map(async (kind) => {
      const { items } = await readAnyList(api, kind, namespace, { labelSelector: `${projectLabel}=${project}` });
      return items.filter(isWanted).map(({ metadata }) => ({ kind, namespace, name: metadata?.name ?? "" }));
    }),
  );
  return found.flat();
}

/**
 * The objects that `delete -f compose.yaml` deletes: all of the project's, and those in the other files. Volumes
 * require confirmation, because their data is lost.
 */
export async function composeObjectsToDelete(
  cli: Cli,
  { project, objects }: Composed,
  read: readonly SelectedObject[],
  volumes: boolean | undefined,
): Promise<SelectedObject[]> {
  const ofOthers = read.filter(
    ({ kind, name }) => !objects.some((object) => object.kind === kind.kind && object.metadata.name === name),
  );
  const all = [...(await projectObjects(cli, project)), ...ofOthers];
  if (all.length === 0) await checkOtherNamespaces(cli, project);
  const claims = all.filter((one) => one.kind === persistentVolumeClaimKind && !ofOthers.includes(one));
  if (claims.length === 0 || volumes === true) return all;
  const names = claims.map(({ name }) => name).join(", ");
  const { terminal } = cli.env;
  if (volumes === undefined && terminal.inputIsTerminal) {
    await terminal.write(`Also delete the volumes and all their data (${names})? (yes/no) `);
    for await (const answer of readLines(terminal.input())) {
      if (answer.trim() === "yes") return all;
      break;
    }
  }
  await cli.warn(`volumes were not deleted: ${names} (use --volumes to delete them)`);
  return all.filter((one) => !claims.includes(one));
}

/** Rejects if the project runs in another namespace, because the user most likely meant that one. */
async function checkOtherNamespaces(cli: Cli, project: string): Promise<void> {
  const { api, namespace } = await cli.session();
  if (cli.flags.namespace !== undefined) return;
  const pods = await readList(api, podKind, undefined, { labelSelector: `${projectLabel}=${project}` }).catch(() => []);
  const other = pods.find(({ metadata }) => metadata.namespace !== namespace)?.metadata.namespace;
  if (other !== undefined)
    throw new Error(
      `the project ${project} is not in the namespace ${namespace}, but in ${other}. To delete it, add -n ${other}`,
    );
}

/** Warns about objects that were removed from the file. They are not deleted, because they may hold data. */
async function warnAboutOrphans(cli: Cli, manifests: readonly Manifest[], { project }: Composed): Promise<void> {
  const { namespace } = await cli.session();
  const isLeft = ({ kind, name }: SelectedObject) => !manifests.some((one) => one.kind === kind && one.name === name);
  const names = (
    await projectObjects(
      cli,
      project,
      (object) => !isUsedImageVolume(object, manifests) && object.metadata?.labels?.[environmentLabel] === undefined,
    )
  )
    .filter(isLeft)
    .map(({ kind, name }) => shortName(kind, name));
  if (names.length > 0)
    await cli.warn(
      `some objects are no longer in the Compose file but still exist. To delete them, run: wherry delete ${names.join(" ")} -n ${namespace}`,
    );
}
