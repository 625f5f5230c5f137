/** Removes a Compose project or some of its services. Used by `down`, `wait`, `up -V`, `import` and `delete -f`. */

import type { Preview } from "../../apps/check/preview.ts";
import { objectName } from "../../apps/compose/project/names.ts";
import type { Project } from "../../apps/compose/project/project.ts";
import { applyRemoval, previewRemoval } from "../../apps/deploy/lifecycle/remove.ts";
import type { DeployContext } from "../../apps/model/api/context.ts";
import { removeAndWait } from "../../apps/model/api/objects.ts";
import { refOf } from "../../apps/model/objects/manifest.ts";
import { isComposeWorkloadKind } from "../../apps/model/objects/workloads.ts";
import { ignoreForbiddenOrNotFound } from "../../apps/model/record/store.ts";
import type { RemovalRequest } from "../../apps/plan/facts/plan.ts";
import { skipsTrash } from "../../apps/plan/removal.ts";
import { gracePeriodProblems } from "../../apps/plan/run_state.ts";
import { podKind } from "../../kinds/core/pod.ts";
import { ignoreNotFound } from "../../kinds/meta/status_error.ts";
import { noteOf } from "../../wherry_api/deploy/note.ts";
import type { Cli } from "../cli.ts";
import { deployContext } from "../client/deploy_context.ts";
import { ExitError } from "../errors.ts";
import { showNotices } from "../output/events.ts";
import { rememberCurrentImages } from "./builds/history.ts";
import { type Container, findServices, listOneOffContainers } from "./containers.ts";
import { convertProject } from "./deployment.ts";
import { checkPreview, withAllowFlagHints } from "./hazards.ts";
import { reportStep } from "./lifecycle.ts";
import { composeContext } from "./progress.ts";
import type { TargetProject } from "./target.ts";
import { serviceNamesIn } from "./workload_fields.ts";

export interface DownOptions {
  /** The services to remove. Empty means all. */
  readonly services: readonly string[];
  readonly removesVolumes?: boolean | undefined;
  readonly removesOrphans?: boolean | undefined;
  readonly graceSeconds?: number | undefined;
  readonly isDryRun?: boolean | undefined;
  readonly allow?: readonly string[] | undefined;
}

export async function takeDown(cli: Cli, target: TargetProject, options: DownOptions): Promise<void> {
  const { services: requestedServices, removesVolumes, removesOrphans, allow } = options;
  const { name: project, namespace, definition } = target;
  const { workloads, selectedWorkloads, selected } = await findServices(cli, target, requestedServices, {
    isLimitedToFile: true,
  });
  const declaredNames = Object.keys(definition?.fullProject.services ?? {}).map(objectName);
  const orphans = definition ? workloads.filter(({ name }) => !declaredNames.includes(name)) : [];
  const workloadsToRemove = [...new Set([...selectedWorkloads, ...(removesOrphans ? orphans : [])])];
  for (const { name, object } of requestedServices.length > 0 ? selectedWorkloads : []) {
    const unselectedServices = serviceNamesIn(object).filter((candidate) => !selected.has(candidate));
    if (unselectedServices.length > 0)
      throw new Error(
        `nothing was removed, because ${unselectedServices.join(", ")} would be removed too, with the pod of ${name}. Name them as well`,
      );
  }
  const [problem] = gracePeriodProblems(workloadsToRemove, options.graceSeconds);
  if (problem !== undefined) throw new Error(`nothing was changed, because ${problem}`);
  const declarations =
    removesVolumes && definition
      ? await readDeclarations(cli, await definition.enabledProject(requestedServices), selected)
      : undefined;
  const request: RemovalRequest = {
    namespace,
    project,
    volumes: removesVolumes,
    allow,
    declaredMounts: declarations?.mounts,
    keepsBindMounts: true,
    workloads:
      definition || requestedServices.length > 0
        ? [...workloadsToRemove.map(refOf), ...(declarations?.workloads ?? [])]
        : undefined,
  };
  const oneOffs = (await listOneOffContainers(cli, target)).filter(
    ({ name }) => requestedServices.length === 0 || selected.has(name),
  );
  const runningOneOffs = oneOffs.filter(({ state }) => state !== "exited" && !removesOrphans);
  const oneOffsToRemove = oneOffs.filter((candidate) => !runningOneOffs.includes(candidate));
  let preview = await withAllowFlagHints(checkRemoval(cli, request));
  if (deletedObjectsOf(preview).length + oneOffs.length === 0)
    await cli.warn(`warning: no resource found to remove for the project "${project}"`);
  if (options.isDryRun) {
    for (const object of deletedObjectsOf(preview))
      if (isComposeWorkloadKind(object)) await reportStep(cli, "Service", object.name, "would be removed");
      else if (isClaim(object)) await reportStep(cli, "Volume", object.name, "would be removed");
    await printNotes(cli, preview);
    await printKeptObjects(cli, preview);
    return;
  }
  await rememberCurrentImages((await cli.session()).api, target).catch(ignoreForbiddenOrNotFound);
  await removeOneOffContainers(cli, oneOffsToRemove);
  preview = await performRemoval(await composeContext(cli), request, options.graceSeconds);
  await printKeptObjects(cli, preview);
  for (const { name } of deletedObjectsOf(preview).filter(isClaim))
    if (!skipsTrash(preview, name))
      await cli.warn(`note: to get the volume back from the trash, run: wherry undelete pvc ${name} -n ${namespace}`);
  const keptOrphans =
    requestedServices.length > 0
      ? []
      : orphans.filter((candidate) => !workloadsToRemove.includes(candidate)).map(({ name }) => name);
  if (keptOrphans.length > 0)
    await cli.warn(
      `note: ${keptOrphans.join(", ")}: not in the Compose file, and not removed without --remove-orphans`,
    );
  for (const { pod } of runningOneOffs)
    await cli.warn(`note: the one-off container ${pod.metadata.name} still runs. To stop it, add --remove-orphans`);
}

export const deletedObjectsOf = ({ changes }: Preview) =>
  changes.flatMap(({ action, object }) => (action === "delete" ? [object] : []));

export const isClaim = ({ kind }: { readonly kind: string }) => kind === "PersistentVolumeClaim";

/** Returns the workloads and mounts that the Compose files declare for `services` (default: all services). */
async function readDeclarations(cli: Cli, project: Project, services?: ReadonlySet<string>) {
  const converted = await convertProject(cli, project, { isLenient: true });
  const chosenServices = converted.services.filter(({ name }) => services?.has(name) !== false);
  const workloads = converted.objects
    .filter(
      (object) =>
        isComposeWorkloadKind(object) && chosenServices.some(({ workload }) => workload === object.metadata.name),
    )
    .map(({ apiVersion, kind, metadata }) => ({ apiVersion, kind, name: metadata.name }));
  return { workloads, mounts: chosenServices.flatMap(({ mounts }) => mounts) };
}

/** Previews the removal without changing anything. Throws if the removal would be rejected. */
export async function checkRemoval(cli: Cli, request: RemovalRequest): Promise<Preview> {
  const preview = await previewRemoval(await deployContext(cli), request);
  checkPreview(preview, request.allow);
  return preview;
}

/**
 * Performs the removal. If a step fails, throws ExitError without a message, because the reason has already been
 * printed.
 */
export async function performRemoval(
  context: DeployContext,
  request: RemovalRequest,
  graceSeconds?: number,
): Promise<Preview & { readonly isInTrash: boolean }> {
  const { isOk, preview, isInTrash } = await withAllowFlagHints(applyRemoval(context, request, { graceSeconds }));
  if (!isOk) throw new ExitError(1);
  return { ...preview, isInTrash };
}

export async function printNotes(cli: Cli, { notes }: Preview): Promise<void> {
  for (const note of notes) await cli.warn(`note: ${note}`);
}

export async function printKeptObjects(cli: Cli, { kept }: Preview): Promise<void> {
  for (const { object, reason } of kept)
    await showNotices(
      cli,
      noteOf`ObjectKept: the ${isClaim(object) ? "volume" : object.kind} ${object.name} is kept, because ${reason}`,
    );
}

export async function removeOneOffContainers(cli: Cli, containers: readonly Container[]): Promise<void> {
  const context = await deployContext(cli);
  await Promise.all(
    containers.map(async ({ pod: { metadata } }) => {
      const { namespace, name } = metadata;
      await removeAndWait(context, { kind: podKind, namespace, name }).catch(ignoreNotFound);
      await reportStep(cli, "Container", name, "Removed");
    }),
  );
}
