import { resourcePath } from "../../client/rest/api_connection.ts";
import { readList, shortName } from "../../client/rest/object.ts";
import { readLines } from "../../client/rest/watch.ts";
import { projectLabel } from "../../compose/context.ts";
import type { Composed } from "../../compose/objects.ts";
import { ProjectApply } from "../../deploy/compose/project_apply.ts";
import { orphansOf, projectObjects } from "../../deploy/compose/project_objects.ts";
import { type Manifest, podSpecOf } from "../../deploy/manifest.ts";
import { namespaceKind } from "../../kinds/core/namespace.ts";
import { persistentVolumeClaimKind } from "../../kinds/core/persistent_volume_claim.ts";
import { podKind } from "../../kinds/core/pod.ts";
import { isNotFound } from "../../kinds/meta/status_error.ts";
import type { Cli } from "../cli.ts";
import { deployContext } from "../deploy_context.ts";
import { ExitError } from "../errors.ts";
import type { DryRun } from "../flags.ts";
import type { PushResult } from "../images/push_image.ts";
import type { SelectedObject } from "../objects/selection.ts";
import { buildImages } from "./build.ts";
import type { ComposeOptions } from "./files.ts";
import { releaseHeldPorts } from "./held_ports.ts";

/** The extra steps of `apply` for a Compose file. Does nothing if all files are ordinary manifests. */
export class ComposeApply {
  readonly options: ComposeOptions;
  readonly #cli: Cli;
  readonly #dryRun: DryRun;
  readonly #builds: boolean;
  #composed: Composed | undefined;
  /** Undefined in a dry run. */
  #project: ProjectApply | undefined;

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
    if (this.#dryRun === "client") return;
    await checkNamespace(this.#cli, manifests);
    const { namespace } = await this.#cli.session();
    let built: ReadonlyMap<string, PushResult> = new Map();
    const project = new ProjectApply(
      await deployContext(this.#cli),
      { namespace, project: composed.project, manifests },
      { only: (manifest) => this.has(manifest), mustRecreate: (manifest) => isRebuilt(this.#cli, built, manifest) },
    );
    await project.check();
    if (this.#dryRun !== "none") return;
    this.#project = project;
    if (this.#builds) built = await buildImages(this.#cli, composed.builds);
    else
      for (const { image } of composed.builds)
        await this.#cli.warn(
          `note: ${image} is not built, so the nodes use the image they already have. Use --build to build it and push it to the nodes`,
        );
    await releaseHeldPorts(
      this.#cli,
      manifests.filter((one) => this.has(one)),
    );
  }

  has(manifest: Manifest): boolean {
    return this.#composed?.objects.some((one) => one === manifest.given) === true;
  }

  async apply<T extends { readonly word: string }>(
    manifest: Manifest,
    applyOne: (manifest: Manifest) => Promise<T>,
  ): Promise<T> {
    return this.has(manifest) && this.#project !== undefined
      ? this.#project.apply(manifest, applyOne)
      : applyOne(manifest);
  }

  async end(manifests: readonly Manifest[]): Promise<void> {
    if (this.#composed === undefined || this.#project === undefined) return;
    await this.#project.removeUnused();
    const { api, namespace } = await this.#cli.session();
    const orphans = await orphansOf(api, { namespace, project: this.#composed.project, manifests });
    if (orphans.length > 0)
      await this.#cli.warn(
        `some objects are no longer in the Compose file but still exist. To delete them, run: wherry delete ${orphans.map(({ kind, name }) => shortName(kind, name)).join(" ")} -n ${namespace}`,
      );
    if (!(await this.#project.reportOutcomes())) throw new ExitError(1);
  }
}

/** Whether the workload's pods must be re-created, because one of their images was built again. */
export async function isRebuilt(
  cli: Cli,
  built: ReadonlyMap<string, PushResult>,
  manifest: Manifest,
): Promise<boolean> {
  const { containers = [], initContainers = [] } = podSpecOf(manifest.object) ?? {};
  for (const { name, image = "" } of [...initContainers, ...containers]) {
    const result = built.get(image);
    if (result !== undefined && (result.isNew || (await hasOtherImage(cli, manifest, name, result.id)))) return true;
  }
  return false;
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
  const { api, namespace } = await cli.session();
  const all = [...(await projectObjects(api, namespace, project)), ...ofOthers];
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
