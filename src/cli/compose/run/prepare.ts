/** Deploys what a `compose run` container needs: the service's dependencies, volumes, Secrets and ConfigMaps. */

import { resolveImages } from "../../../apps/apply/images/resolve.ts";
import { liveObject } from "../../../apps/check/dry_run.ts";
import { observe } from "../../../apps/check/observe/observe.ts";
import { objectName } from "../../../apps/compose/project/names.ts";
import type { Project } from "../../../apps/compose/project/project.ts";
import { withDependencies } from "../../../apps/compose/project/selection.ts";
import type { PortSpec, VolumeSpec } from "../../../apps/compose/project/service_spec.ts";
import { hasSpecificHostIp } from "../../../apps/compose/service/ports.ts";
import { fitToFork } from "../../../apps/load/fork/fit_bundle.ts";
import { withExactImages } from "../../../apps/model/objects/exact_images.ts";
import { isolatesDirection } from "../../../apps/model/objects/exposure.ts";
import { type Hazard, hazardText } from "../../../apps/model/objects/hazard.ts";
import type { Manifest } from "../../../apps/model/objects/manifest.ts";
import { isStopped } from "../../../apps/model/objects/stopped.ts";
import { dependenciesOf, podTemplateOf, referencesObject, selects } from "../../../apps/model/objects/usage.ts";
import { containersOf } from "../../../apps/model/objects/workloads.ts";
import type { RecordedMount } from "../../../apps/model/record/record.ts";
import { planDeploy } from "../../../apps/plan/deploy.ts";
import type { ClusterSnapshot } from "../../../apps/plan/facts/plan.ts";
import { isReleaseCommand } from "../../../apps/plan/facts/release_command.ts";
import { encodedFilesOf } from "../../../apps/plan/volumes/copied_files.ts";
import { reuseExistingVolumes } from "../../../apps/plan/volumes/reuse_volumes.ts";
import { serviceCommand } from "../../../health/diagnosis/command_text.ts";
import { equalJson } from "../../../lib/json/fields.ts";
import { isDataPort } from "../../../wherry_api/deploy/data_servers.ts";
import { loopbackAddress } from "../../../wherry_api/networking/local_ports.ts";
import type { Cli } from "../../cli.ts";
import { deployContext, questionOf } from "../../client/deploy_context.ts";
import { localNodeName } from "../../client/local_node_name.ts";
import { ExitError, UsageError } from "../../errors.ts";
import { acceptsHazards } from "../../settings/hazard_prompt.ts";
import { dockerName, serviceSpec } from "../canonical_form.ts";
import { listContainers } from "../containers.ts";
import {
  type ComposeDeployment,
  checkDataNotInUseOnHost,
  checkDeployment,
  deployServices,
  loadServices,
  manifestFilter,
} from "../deployment.ts";
import { allowHint, unconfirmedHazards } from "../hazards.ts";
import { dockerHostsIfAllReachable } from "../node_images.ts";
import { awaitWorkloads, stateForCondition } from "../readiness.ts";
import { stopOrStartServices } from "../stop_start.ts";
import type { TargetWithFiles } from "../target.ts";
import { type ImageFlags, planImages, prepareImages } from "../up_images.ts";
import type { ExtraMount } from "./pod.ts";

export interface RunRequest extends ImageFlags {
  readonly service: string;
  readonly startsDependencies: boolean;
  /** True if the container runs the service's normal command, and is therefore a second instance of the service. */
  readonly runsDefaultCommand: boolean;
  readonly volumes: readonly VolumeSpec[];
  readonly ports: readonly PortSpec[];
  readonly prunes: boolean | undefined;
  readonly allow: readonly string[] | undefined;
  /** Whether it is a hazard to change a file that a deployed service mounts. */
  readonly guardsMountedFiles: boolean;
}

const dependencyTimeoutMs = 3_600_000;

export async function prepareRun(cli: Cli, target: TargetWithFiles, project: Project, request: RunRequest) {
  const { service, allow } = request;
  const spec = serviceSpec(project, service);
  if (spec.network_mode?.startsWith("service:"))
    throw new Error(
      `${service} uses the network of another service, which a new container cannot join. Use: wherry exec ${target.name}/${service} -- COMMAND`,
    );
  const services = request.startsDependencies ? withDependencies(project, [service]) : [service];
  const planned = await loadServices(cli, target, project, services);
  await checkDataNotInUseOnHost(cli, planned);
  const options = { prunes: request.prunes, allow };
  let runPlan = await planRun(cli, planned, request);
  const imagePlan = await planImages(cli, await dockerHostsIfAllReachable(cli), planned, request);
  if (imagePlan.pulls.length + imagePlan.builds.length > 0) {
    await checkDeployment(cli, runPlan.deployment, options);
    runPlan = await planRun(cli, await prepareImages(cli, planned, imagePlan, request), request);
  }
  const { deployment, dependencies, stopped, isDeployed, ...podInputs } = runPlan;
  if (podInputs.ports.length < request.ports.length)
    await cli.warn(
      `note: no ports are published, as in Docker, because ${service} has no network that is not internal`,
    );
  await stopOrStartServices(cli, target, { action: "start", workloads: stopped, allow });
  if (!isDeployed && !(await deployServices(cli, deployment, { ...options, isQuiet: true })).isOk)
    throw new ExitError(1);
  for (const [dependency, condition] of Object.entries(dependencies)) {
    const state = stateForCondition[condition] ?? "started";
    await awaitWorkloads(cli, target, [dependency], { state, timeoutMs: dependencyTimeoutMs });
  }
  const only = ({ name }: Manifest) => name === objectName(service);
  const { bundle } = await resolveImages(await deployContext(cli), deployment.bundle, { only });
  const images = bundle.manifests.find((one) => only(one) && one.exactImages)?.exactImages;
  return { ...podInputs, workload: withExactImages(podInputs.workload, images) };
}

/**
 * Works out what to deploy and what the pod mounts, without changing anything. Throws if there is a hazard (a risky
 * change) that the user has not accepted with --allow.
 */
async function planRun(cli: Cli, fullDeployment: ComposeDeployment, request: RunRequest) {
  const { target, project } = fullDeployment;
  const { service, allow } = request;
  const name = objectName(service);
  // Plan the deployment as `up` would, to find the PVCs that hold the service's data.
  const options = { only: manifestFilter(fullDeployment), prunes: request.prunes, allow };
  const { api } = await cli.session();
  const bundle = await fitToFork(api, fullDeployment.bundle);
  const observed = await observe(api, bundle, options);
  const plan = planDeploy(observed, bundle, options);
  const plannedManifests = plan.steps.flatMap((step) => (step.type === "apply" ? [step.manifest] : []));
  const serviceWorkload = fullDeployment.workloads.find((item) => item.name === name);
  const plannedWorkload = plannedManifests.find((item) => item.name === name && item.kind === serviceWorkload?.kind);
  // The service's own ports and domains are not published. Its dependencies are checked when they are deployed.
  const isAboutAddresses = ({ kind, id }: Hazard) => kind === "restriction" || id.startsWith("owner:original:");
  const hazards = plan.hazards.filter(
    (one) => !isAboutAddresses(one) && (request.runsDefaultCommand || one.id !== `writer:${name}:run`),
  );
  const mounts = fullDeployment.converted.services.find((item) => item.name === name)?.mounts ?? [];
  const writableMount = mounts.find(({ isWritable, identity }) => isWritable && identity?.type !== "anonymous");
  const isRunning = async () =>
    (await listContainers(cli, target)).some((item) => item.name === name && item.state === "running");
  if (request.runsDefaultCommand && writableMount !== undefined && (await isRunning()))
    hazards.push(secondWriterHazard(target, service, writableMount.path));
  if (request.guardsMountedFiles && changesMountedFile(observed, fullDeployment, plannedManifests))
    hazards.push(mountedFileHazard(service));
  const remainingHazards = unconfirmedHazards(hazards, allow);
  if (
    plan.problems.length > 0 ||
    (remainingHazards.length > 0 && !(await acceptsHazards(cli, remainingHazards.map(questionOf)))) ||
    serviceWorkload === undefined ||
    plannedWorkload === undefined
  )
    throw new Error(
      `nothing was changed:\n  ${[...plan.problems, ...remainingHazards.map(hazardText)].join("\n  ")}${allowHint(remainingHazards)}`,
    );
  // Replace the service's anonymous volumes with emptyDirs, because in Compose a `run` container does not share them
  // with the service.
  const emptyDirMounts = mounts
    .filter(({ identity }) => identity?.type === "anonymous" && objectName(identity.service) === name)
    .map(({ path }) => ({ path, isReadOnly: false, source: { emptyDir: {} } }));
  const networkPolicy = fullDeployment.bundle.manifests.find(
    ({ kind, object }) => kind.kind === "NetworkPolicy" && selects(object, serviceWorkload.object),
  );
  // Docker publishes no ports for a service that has only internal networks. Only such a service has a NetworkPolicy
  // that restricts egress.
  const isIsolated = networkPolicy !== undefined && isolatesDirection(networkPolicy.object, "Egress");
  const requestedPorts = isIsolated ? [] : request.ports;
  const container = containersOf(serviceWorkload.object).find((one) => one.name === name) ?? {};
  const ports = requestedPorts.map((port) =>
    !port.host_ip && isDataPort(container, port.target) ? { ...port, host_ip: loopbackAddress } : port,
  );
  const needsThisHost = request.volumes.some(({ type }) => type === "bind") || requestedPorts.some(hasSpecificHostIp);
  const node = needsThisHost ? await localNodeName(cli) : undefined;
  // Collect the project's mounts from both the Compose file and the record of the last deployment. Neither is complete:
  // the parsed file lacks disabled services, and the record lacks services that were never deployed.
  const knownMounts = [
    ...reuseExistingVolumes(observed, fullDeployment.bundle).bundle.services,
    ...(plan.record?.services ?? []),
  ].flatMap((item): readonly RecordedMount[] => item.mounts);
  const requestedMounts = request.volumes.map((volume) => extraMount(project, knownMounts, node, volume));
  const declaredMounts = fullDeployment.converted.services.flatMap((item) => item.mounts);
  const extraClaims = request.volumes.flatMap((volume) => claimNameOf(project, declaredMounts, volume) ?? []);

  // Saved files are no request for a change: what is deployed stays as it is, and the release command does not run.
  const isSaved = target.definition.saved !== undefined;
  const liveOf = (item: Manifest) => (isSaved ? liveObject(observed, item) : undefined);
  const others = fullDeployment.workloads.filter((item) => item !== serviceWorkload);
  const skipped = others.filter((item) => isSaved && isReleaseCommand(item.object)).map((item) => item.name);
  const needed = others.filter((item) => !skipped.includes(item.name));
  const workloads = needed.filter((item) => liveOf(item) === undefined);
  const stopped = needed
    .map((item) => ({ ...item, namespace: target.namespace, object: liveOf(item) ?? {} }))
    .filter(({ object }) => isStopped(object));
  // A live Job's template has the labels and deadlines of one run.
  const deployed = serviceWorkload.kind.kind === "Deployment" ? liveOf(serviceWorkload) : undefined;
  const dependencies = Object.entries(request.startsDependencies ? dependenciesOf(serviceWorkload.object) : {});
  const anonymousClaimNames = mounts.flatMap(({ path, backing }) =>
    backing.type === "claim" && emptyDirMounts.some((item) => item.path === path) ? backing.name : [],
  );
  const isNeeded = ({ kind, name, object }: Manifest) =>
    kind.kind === "PersistentVolumeClaim"
      ? extraClaims.includes(name) ||
        (referencesObject(serviceWorkload.object, object) && !anonymousClaimNames.includes(name))
      : referencesObject(serviceWorkload.object, object);
  const remainingEmptyDirMounts = emptyDirMounts.filter(
    ({ path }) => !requestedMounts.some((item) => item.path === path),
  );
  return {
    deployment: { ...fullDeployment, workloads, alsoApplies: isNeeded },
    dependencies: Object.fromEntries(dependencies.filter(([dependency]) => !skipped.includes(dependency))),
    stopped,
    isDeployed: deployed !== undefined && workloads.length + extraClaims.length === 0 && !request.prunes,
    workload: deployed ?? plannedWorkload.object,
    policy: networkPolicy?.object,
    mounts: [...remainingEmptyDirMounts, ...requestedMounts],
    node,
    ports,
  };
}

/** No trial would judge such a change, and yet the next deploy would take it for the version to roll back to. */
function changesMountedFile(observed: ClusterSnapshot, { workloads }: ComposeDeployment, planned: readonly Manifest[]) {
  const volumes = workloads.flatMap(({ object }) => podTemplateOf(object)?.spec?.volumes ?? []);
  const mounted = volumes.flatMap(({ secret, configMap }) => secret?.secretName ?? configMap?.name ?? []);
  return planned.some((manifest) => {
    const { kind } = manifest.kind;
    const isCopy = ["Secret", "ConfigMap"].includes(kind) && mounted.includes(manifest.name);
    const live = isCopy ? liveObject(observed, manifest) : undefined;
    return live !== undefined && !equalJson(encodedFilesOf({ ...live, kind }), encodedFilesOf(manifest.object));
  });
}

const mountedFileHazard = (service: string): Hazard => ({
  id: `data:${objectName(service)}:run`,
  kind: "data",
  message: "this run would replace files that the app's running services mount, and no rollback would undo that",
  remedy: "Deploy first, or make the command a release command",
});

const secondWriterHazard = (app: TargetWithFiles, service: string, path: string): Hazard => ({
  id: `writer:${objectName(service)}:run`,
  kind: "writer",
  message: `a second copy of ${service} would write to ${path} beside the one that runs`,
  remedy: `Give a command, use wherry exec, or first run: ${serviceCommand("stop", app, service)}`,
});

function claimNameOf(
  project: Project,
  mounts: readonly RecordedMount[],
  { source = "" }: VolumeSpec,
): string | undefined {
  const entry = project.volumes[source];
  const volumeName = entry === undefined ? source : dockerName(project, source, entry);
  const { backing } = mounts.find(({ identity }) => identity?.type === "volume" && identity.name === volumeName) ?? {};
  return backing?.type === "claim" ? backing.name : undefined;
}

function extraMount(
  project: Project,
  knownMounts: readonly RecordedMount[],
  node: string | undefined,
  volume: VolumeSpec,
): ExtraMount {
  const { type, source, target: path, read_only: isReadOnly = false } = volume;
  if (source === undefined) return { path, isReadOnly, source: { emptyDir: {} } };
  if (type === "bind") {
    if (node !== undefined) return { path, isReadOnly, source: { hostPath: { path: source } } };
    throw new UsageError(
      `--volume ${source} is a path of this host, which is not a node. Run the command on a node, or use standard input and output`,
    );
  }
  const claimName = claimNameOf(project, knownMounts, volume);
  if (claimName !== undefined) return { path, isReadOnly, source: { persistentVolumeClaim: { claimName } } };
  throw new UsageError(
    `--volume ${source} is not a volume that a service of the project has. Add it to the Compose file`,
  );
}
