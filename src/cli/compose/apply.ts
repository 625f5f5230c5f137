import { dependsOnAnnotation, projectLabel } from "../../compose/context.ts";
import type { Composed } from "../../compose/objects.ts";
import { rfc3339 } from "../../env/clock.ts";
import { daemonSetKind } from "../../kinds/apps/daemon_set.ts";
import { deploymentKind } from "../../kinds/apps/deployment.ts";
import { jobKind } from "../../kinds/batch/job.ts";
import { configMapKind } from "../../kinds/core/config_map.ts";
import { persistentVolumeClaimKind } from "../../kinds/core/persistent_volume_claim.ts";
import { podKind } from "../../kinds/core/pod.ts";
import { secretKind } from "../../kinds/core/secret.ts";
import { serviceKind } from "../../kinds/core/service.ts";
import type { AnyKind } from "../../kinds/kind.ts";
import { isRecord } from "../../lib/record.ts";
import type { Cli } from "../cli.ts";
import { resourcePath } from "../client/api_connection.ts";
import { type AnyObject, findObject, readAnyList, readList, shortName } from "../client/object.ts";
import { waitForDeletion, waitForObject } from "../client/wait_for_object.ts";
import { readLines } from "../client/watch.ts";
import { ExitError, UsageError } from "../errors.ts";
import type { DryRun } from "../flags.ts";
import type { PushResult } from "../images/push_image.ts";
import { deleteObject } from "../objects/delete.ts";
import type { Manifest } from "../objects/manifests.ts";
import { podSpecOf } from "../objects/pod_owner.ts";
import type { SelectedObject } from "../objects/selection.ts";
import { buildImages } from "./build.ts";
import type { ComposeOptions } from "./files.ts";
import { isUsedImageVolume, withStrategyKept } from "./image_volumes.ts";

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
    if (this.#dryRun !== "client") await checkOwners(this.#cli, manifests, composed.project);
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
    const needs = await waitForDependencies(this.#cli, manifest, this.#failed);
    if (needs === "late") this.#isLate = true;
    else if (needs !== "met") {
      this.#failed.set(manifest.name, needs.failed);
      throw new Error(
        `${manifest.name} was not applied because ${needs.failed} failed. For details, run: wherry why ${needs.failed} -n ${manifest.namespace}`,
      );
    }
    const built = this.#built.get(podSpecOf(manifest.object)?.containers[0]?.image ?? "");
    const isStale = built !== undefined && (built.isNew || (await hasOtherImage(this.#cli, manifest, built.id)));
    await removeStaleJob(this.#cli, manifest, isStale);
    const applied = await apply().catch(async (error: unknown) => {
      if (await removeImmutableJob(this.#cli, manifest, error)) return apply();
      throw error;
    });
    if (applied.word !== "created" && isStale) await restart(this.#cli, manifest);
    return applied;
  }

  async end(manifests: readonly Manifest[]): Promise<void> {
    if (this.#composed !== undefined && this.#dryRun === "none")
      await warnAboutOrphans(this.#cli, manifests, this.#composed);
    if (this.#isLate) throw new ExitError(1);
  }
}

/**
 * Whether a pod runs another image than `id`. If the build ran in a node's own Docker, only the pods still record the
 * previous image.
 */
async function hasOtherImage(cli: Cli, { namespace, object }: Manifest, id: string): Promise<boolean> {
  const { api } = await cli.session();
  const labelSelector = Object.entries(object.metadata?.labels ?? {})
    .map((pair) => pair.join("="))
    .join(",");
  const pods = await readList(api, podKind, namespace, { labelSelector });
  return pods
    .filter(({ metadata }) => metadata.deletionTimestamp === undefined)
    .some(({ status }) => status.containerStatuses?.some(({ imageID }) => imageID && !imageID.endsWith(id)));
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
    if (!isEnd && condition !== "service_healthy") continue;
    const kind = isEnd ? jobKind : deploymentKind;
    let isAnnounced = false;
    const hint = cli.env.clock.schedule(hintDelayMs, () => {
      if (isAnnounced) void cli.warn(`still waiting for ${name}. For details, run: wherry why ${name} -n ${namespace}`);
    });
    const isMet = await waitForObject(cli, { kind, namespace, name }, dependencyTimeoutMs, async (present) => {
      const status = isRecord(present?.status) ? present.status : {};
      // A Job or a DaemonSet in its place is not waited for.
      if (present === undefined) return true;
      if (isEnd && hasFailed(present)) failed = name;
      if (failed !== undefined) return true;
      // Pods of the version before do not count.
      const isSeen = status.observedGeneration === present.metadata?.generation;
      const ready = Math.min(Number(status.availableReplicas ?? 0), Number(status.updatedReplicas ?? 0));
      if (isEnd ? Number(status.succeeded ?? 0) > 0 : isSeen && ready > 0) return true;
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
  if (present !== undefined && (isStale || hasFailed(present))) await removeJob(cli, manifest);
}

async function removeJob(cli: Cli, manifest: Manifest): Promise<void> {
  const uid = await deleteObject(cli, manifest, { grace: -1, cascade: "foreground", dryRun: "none" });
  await waitForDeletion(cli, manifest, uid, dependencyTimeoutMs);
}

/**
 * Jobs are immutable, so a changed Job is deleted and re-created, as in Compose. Resolves to whether it was deleted.
 */
async function removeImmutableJob(cli: Cli, manifest: Manifest, error: unknown): Promise<boolean> {
  if (manifest.kind !== jobKind || labelOf(manifest.object) === undefined) return false;
  if (!(error instanceof Error && error.message.includes("field is immutable"))) return false;
  await removeJob(cli, manifest);
  return true;
}

/** The kinds that a project creates, in deletion order. */
const projectKinds: readonly AnyKind[] = [
  deploymentKind,
  daemonSetKind,
  jobKind,
  serviceKind,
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

/** Warns about objects that were removed from the file. They are not deleted, because they may hold data. */
async function warnAboutOrphans(cli: Cli, manifests: readonly Manifest[], { project }: Composed): Promise<void> {
  const { namespace } = await cli.session();
  const isLeft = ({ kind, name }: SelectedObject) => !manifests.some((one) => one.kind === kind && one.name === name);
  const names = (await projectObjects(cli, project, (object) => !isUsedImageVolume(object, manifests)))
    .filter(isLeft)
    .map(({ kind, name }) => shortName(kind, name));
  if (names.length > 0)
    await cli.warn(
      `some objects are no longer in the Compose file but still exist. To delete them, run: wherry delete ${names.join(" ")} -n ${namespace}`,
    );
}
