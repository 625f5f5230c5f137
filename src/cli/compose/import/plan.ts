import { objectName } from "../../../apps/compose/project/names.ts";
import { withDependencies } from "../../../apps/compose/project/selection.ts";
import { withReplicas } from "../../../apps/model/settings/service_settings.ts";
import type { AnyObject } from "../../../client/rest/object.ts";
import { formatBytes } from "../../../lib/byte_size.ts";
import { textsOf } from "../../../wherry_api/deploy/note.ts";
import type { Cli } from "../../cli.ts";
import { acceptsHazards } from "../../settings/hazard_prompt.ts";
import { serviceSpec } from "../canonical_form.ts";
import { type ComposeDeployment, checkDeployment, loadServices } from "../deployment.ts";
import { type DockerContainer, dockerVolumes, listProjectsHint, projectVolumeNames } from "../docker_project.ts";
import { allowHint, unconfirmedHazards } from "../hazards.ts";
import type { ImportRecord } from "../import_record.ts";
import type { TargetWithFiles } from "../target.ts";
import { serviceNamesIn } from "../workload_fields.ts";
import {
  checkClaims,
  checkImages,
  checkNetworks,
  checkSettings,
  checkSharedVolumes,
  checkVolumes,
  type Findings,
  type ImageTag,
  type LocalNodeInfo,
  namedVolumes,
  type SizedVolumeCopy,
} from "./checks.ts";
import { describeDestination, planCopies } from "./copies.ts";

export interface PlanOptions {
  readonly host: LocalNodeInfo;
  readonly allow: readonly string[] | undefined;
  /**
   * The record of an earlier import of the same containers. That import changed their restart policies, and the record
   * holds the original values.
   */
  readonly previousRecord: ImportRecord | undefined;
}

export interface ImportPlan {
  readonly deployment: ComposeDeployment;
  /** The Docker containers, in start order. */
  readonly containers: readonly DockerContainer[];
  readonly copies: readonly SizedVolumeCopy[];
  /** The claims to create. */
  readonly claims: readonly AnyObject[];
  /** The tags to add to locally built images, so that each image has the name that the Compose file specifies. */
  readonly tags: readonly ImageTag[];
  /** The workloads that must be healthy after the import, because their containers are healthy now. */
  readonly healthyWorkloads: readonly string[];
  readonly notes: readonly string[];
}

/**
 * Selects the services that have Docker containers, and uses each service's container count as its replica count. If
 * there are no containers, as after `docker compose down`, selects all enabled services.
 */
export async function selectServicesToImport(
  cli: Cli,
  target: TargetWithFiles,
  projectContainers: readonly DockerContainer[],
) {
  const { fullProject, enabledProject: loadEnabledProject } = target.definition;
  const serviceContainers = projectContainers.filter(
    ({ service, isOneOff }) => !isOneOff && service in fullProject.services,
  );
  // Skip stopped services of optional profiles: such a service may be a one-time task, like a database reset, that must
  // not run again.
  const defaultServices = (await loadEnabledProject()).services;
  const activeContainers = serviceContainers.filter(
    ({ service }) =>
      service in defaultServices || serviceContainers.some((item) => item.service === service && item.isRunning),
  );
  const byService = Map.groupBy(activeContainers, ({ service }) => service);
  const enabledProject = await loadEnabledProject([...byService.keys()]);
  const replicaOverrides = [...byService].flatMap(([name, { length }]) => {
    const { deploy, scale } = serviceSpec(enabledProject, name);
    return length === (deploy?.replicas ?? scale ?? 1) ? [] : [[name, length] as const];
  });
  const project = withReplicas(enabledProject, new Map(replicaOverrides));
  const services = withDependencies(
    project,
    activeContainers.length > 0 ? [...byService.keys()] : Object.keys(project.services),
  );
  const containers = services.flatMap((name) => serviceContainers.filter(({ service }) => service === name));
  return {
    project,
    services,
    containers,
    replicaOverrides,
    deployment: await loadServices(cli, target, project, services, { images: {} }),
  };
}

/** Plans the import. If there are problems, throws one error that lists them all. */
export async function planImport(
  cli: Cli,
  target: TargetWithFiles,
  projectContainers: readonly DockerContainer[],
  { host, allow, previousRecord }: PlanOptions,
): Promise<ImportPlan> {
  const { project, services, containers, replicaOverrides, deployment } = await selectServicesToImport(
    cli,
    target,
    projectContainers,
  );
  const workloads = deployment.workloads.map(({ object }) => object);
  const findings: Findings = { problems: [], hazards: [], notes: textsOf(deployment.converted.notes) };
  const { problems, notes } = findings;
  for (const { name, isOneOff } of projectContainers.filter((item) => item.isRunning && !containers.includes(item)))
    problems.push(
      `${name} runs, but is ${isOneOff ? "a one-off container" : "not in the Compose file"}. Stop it first`,
    );
  for (const name of services.filter(
    (item) => !containers.some(({ service, isRunning }) => service === item && isRunning),
  ))
    notes.push(`${name} does not run now, and is started, as by docker compose up`);
  const skipped = projectContainers.filter((item) => !item.isRunning && !containers.includes(item));
  for (const { name } of skipped)
    notes.push(`${name} is stopped and not enabled, so it and its anonymous volumes are not imported`);
  for (const [name, count] of replicaOverrides)
    notes.push(`${name} keeps its ${count} replicas until the next up. To keep them, set deploy.replicas in the file`);
  const tags = await checkImages(cli, project, services, containers, findings);
  await checkSettings(cli, project, containers, previousRecord !== undefined, findings);
  await checkNetworks(cli, project, containers, findings);

  const composeVolumes = namedVolumes(target.definition.fullProject);
  const existingVolumes = (
    await dockerVolumes(
      cli,
      composeVolumes.map(({ volume }) => volume),
    )
  ).filter(({ Options }) => !Options?.device);
  const declaredCopies = composeVolumes
    .filter(({ volume }) => existingVolumes.some(({ Name }) => Name === volume))
    .map(({ volume, to }) => ({ volume, to }));
  const copyPlan = planCopies(containers, workloads, declaredCopies);
  problems.push(...copyPlan.problems);
  if (projectContainers.length + copyPlan.copies.length === 0)
    throw new Error(
      `Docker has no containers or volumes of the project ${target.name}. ${await listProjectsHint(cli)}`,
    );
  if (projectContainers.length === 0)
    notes.push("the containers were removed, so their anonymous volumes cannot be found, and start empty");
  if (copyPlan.usedInPlace.length > 0)
    notes.push(
      `${copyPlan.usedInPlace.join(", ")}: used in place and not copied, so going back does not undo changes there`,
    );
  for (const name of await projectVolumeNames(cli, target.name))
    if (![...copyPlan.copies, ...composeVolumes].some(({ volume }) => volume === name))
      notes.push(`the volume ${name} is not copied, because it is not in the Compose file`);
  const copies = await checkVolumes(cli, copyPlan.copies, projectContainers, host, findings);
  const claims = await checkClaims(cli, deployment, copies, composeVolumes, findings);
  await checkSharedVolumes(cli, target, copies, findings);
  const remainingHazards = unconfirmedHazards(
    [...new Map(findings.hazards.map((item) => [item.id, item])).values()],
    allow,
  );
  if (problems.length > 0 || !(await acceptsHazards(cli, remainingHazards)))
    problems.push(...remainingHazards.map(({ text }) => text));
  if (problems.length > 0)
    throw new Error(
      `cannot import ${target.name}, and nothing was changed:\n  ${problems.join("\n  ")}${allowHint(remainingHazards)}`,
    );
  // The PVCs for external volumes do not exist yet, so checkDeployment reports a risk of data loss. Allow that hazard,
  // because the import creates these PVCs.
  const allowedHazardIds = deployment.converted.services.flatMap(({ name, mounts }) =>
    mounts
      .filter(
        ({ backing }) =>
          backing.type === "claim" &&
          backing.isExternal &&
          claims.some(({ metadata }) => metadata?.name === backing.name),
      )
      .map(({ path }) => `data:${name}:${path}`),
  );
  await checkDeployment(cli, deployment, { allow: [...(allow ?? []), ...allowedHazardIds] });

  const isHealthy = (name: string) => {
    const serviceContainers = containers.filter(({ service }) => objectName(service) === name);
    return serviceContainers.every((item) => item.isHealthy);
  };
  const healthyWorkloads = workloads
    .filter((item) => serviceNamesIn(item).every(isHealthy))
    .map(({ metadata }) => metadata?.name ?? "");
  return { deployment, containers: [...containers, ...skipped], copies, claims, tags, healthyWorkloads, notes };
}

export function describePlan({ deployment, containers, copies, notes }: ImportPlan): string[] {
  const { name, namespace, definition } = deployment.target;
  const running = containers.filter(({ isRunning }) => isRunning).map((item) => item.name);
  const displayName = (volume: string) =>
    /^[\da-f]{64}$/.test(volume) ? `the anonymous volume ${volume.slice(0, 12)}` : volume;
  return [
    `Import the project ${name} (${definition.paths.join(", ")}) into the namespace ${namespace}:`,
    ...(running.length > 0 ? [`  stop ${running.join(", ")}`] : []),
    ...copies.map(
      ({ volume, to, bytes: size }) =>
        `  copy ${displayName(volume)} (${formatBytes(size)}) to ${describeDestination(to)}`,
    ),
    ...(containers.length > 0 ? ["  set the containers' restart policy to no"] : []),
    `  start ${deployment.workloads.map((item) => item.name).join(", ")} in Wherry`,
    ...notes.map((note) => `note: ${note}`),
    "The services are down during the copy. Files outside volumes are not copied. Docker's containers and volumes are kept.",
  ];
}
