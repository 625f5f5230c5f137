import {
  type ComposeSettings,
  type ContainerSettings,
  composeSettingsAnnotation,
  needsHostAccess,
} from "../../../wherry_api/deploy/compose_settings.ts";
import { imageOfDockerfile } from "../../../wherry_api/deploy/image_app.ts";
import { describeService } from "../../../wherry_api/deploy/service_description.ts";
import { either } from "../../../wherry_api/deploy/wording.ts";
import { publicPortsAnnotation } from "../../../wherry_api/networking/local_ports.ts";
import { parseConstraint } from "../project/placement.ts";
import type { ProjectFiles } from "../project/project.ts";
import { isRunToCompletionDependency, type ServiceSpec } from "../project/service_spec.ts";
import {
  type ComposedObject,
  type ConversionContext,
  dependsOnAnnotation,
  filesAnnotation,
  selectorOf,
} from "../service/context.ts";
import { warnIfUsesDockerDns } from "../service/docker_dns.ts";
import { Environment, hasCredential } from "../service/environment.ts";
import { hostAccessMarkerVolume } from "../service/host_access.ts";
import type { ServiceInfo } from "../service/mounts.ts";
import { writesToVolume } from "../service/mounts.ts";
import { networkLabels } from "../service/networks.ts";
import { mainServiceOf, servicesInPod } from "../service/pod_groups.ts";
import { hasSpecificHostIp, portsOf } from "../service/ports.ts";
import { addedPostgresOf, isAddedDatabase } from "../source_code/databases.ts";
import { recipesOf } from "../source_code/generated_dockerfile.ts";
import { PodVolumes } from "../volumes/collected.ts";
import { collectMounts } from "../volumes/container_mounts.ts";
import { cleanPath } from "../volumes/identity.ts";
import { containerOf, extraContainerSettings, fieldIfSet } from "./container.ts";
import { copyDestinations } from "./copy_destinations.ts";
import { podSettings } from "./pod_settings.ts";

type Fields = Readonly<Record<string, unknown>>;

export interface Workload {
  readonly object: ComposedObject;
  /**
   * The environment values and commands of the workload's services, joined into one string. The string is searched for
   * the ports of other services, such as "db:5432".
   */
  readonly configText: string;
  readonly services: readonly ServiceInfo[];
}

/**
 * Builds a service's workload: a Job if it runs to completion, a DaemonSet if it runs on every node, or else a
 * Deployment. The pod includes the services that share the network of `service`.
 */
export async function workloadOf(
  context: ConversionContext,
  files: ProjectFiles,
  service: string,
  spec: ServiceSpec,
): Promise<Workload> {
  const name = context.objectNames.get(service) ?? service;
  const podServices = servicesInPod(context.specs, service);
  const isJob = podServices.length === 1 && runsToCompletion(context, service, spec);
  const podVolumes = new PodVolumes();
  const { hostPorts, publicPorts } = portsOf(context, service, spec);
  // If another service in the pod waits for this service to be healthy, run this service as a sidecar (a restartable
  // init container). The node waits for a sidecar to become healthy before it starts the next container.
  const isSidecar = podServices.some(
    ([, podServiceSpec]) => podServiceSpec.depends_on?.[service]?.condition === "service_healthy",
  );
  const containers: Fields[] = [];
  const settings: ComposeSettings["containers"] = {};
  const configTexts: string[] = [];
  const services: ServiceInfo[] = [];
  const replicas = spec.deploy?.replicas ?? spec.scale ?? 1;
  for (const [podService, podServiceSpec] of podServices) {
    const isMainService = podService === service;
    const environment = await Environment.read(context, files, podService, podServiceSpec);
    const {
      mounts,
      settings: mountSettings,
      mountRecords,
    } = await collectMounts(context, podVolumes, podService, podServiceSpec);
    const { hasValueByVariable, defaulted, missingEnvFiles, fromEnvFiles } = environment;
    const updateOrder = podServiceSpec.deploy?.update_config?.order;
    const imageVolumes = context.builtImages.get(podService)?.volumes?.map(cleanPath);
    const copiedPaths = copyDestinations(context.project.dockerfile?.text ?? "");
    const volumesOverCode = [...new Set([...(imageVolumes ?? []), ...mountRecords.map(({ path }) => path)])].filter(
      (path) => copiedPaths.some((copied) => `${copied}/`.startsWith(`${path}/`)),
    );
    const containerInputs = {
      environment,
      mounts,
      hostPorts: isMainService ? hostPorts : [],
      blocksOtherContainers: isMainService && isSidecar,
    };
    const container = await containerOf(context, podService, podServiceSpec, containerInputs);
    containers.push(container);
    const isAddedPostgres = podService === "postgres" && isAddedDatabase(podService, Object.keys(hasValueByVariable));
    const known = {
      postgresImage: isAddedPostgres
        ? addedPostgresOf(`${podServiceSpec.image}`)
        : context.builtImages.get(podService)?.postgres,
      recipe:
        context.builtImages.has(podService) || podServiceSpec.build
          ? recipesOf(context.project.dockerfile?.text)[0]
          : undefined,
    };
    const kind = isJob ? "Job" : "Deployment";
    const info: ServiceInfo = {
      name: context.objectNames.get(podService) ?? podService,
      workload: name,
      description: describeService({ kind }, container, known, writesToVolume(mountRecords, imageVolumes)),
      mounts: mountRecords,
      variables: hasValueByVariable,
      defaulted,
      ...(missingEnvFiles.length > 0 && { missingEnvFiles }),
      ...(fromEnvFiles && { fromEnvFiles }),
      ...(imageVolumes && { imageVolumes }),
      ...(podServiceSpec.platform && { platform: podServiceSpec.platform }),
      ...(updateOrder && { updateOrder }),
      ...(context.project.dockerfile && podService === "web" && { isDockerfileService: true }),
      ...(volumesOverCode.length > 0 && { volumesOverCode }),
    };
    services.push(info);
    settings[context.objectNames.get(podService) ?? podService] = {
      ...extraContainerSettings(podService, podServiceSpec, podServices.length === 1),
      ...mountSettings,
      ...(isJob ? {} : exitPolicy(context, podService, podServiceSpec)),
    };
    const text = [
      environment.joinedValues,
      ...(podServiceSpec.entrypoint ?? []),
      ...(podServiceSpec.command ?? []),
    ].join("\n");
    warnIfUsesDockerDns(context, `services.${podService}.environment or command`, text);
    if (!isJob) noteLostFiles(context, info);
    else if (podServiceSpec.restart === "on-failure")
      context.note`RetryLimit: services.${podService}.restart: the service is retried at most 6 times`;
    configTexts.push(text);
  }
  // Add a placeholder hostPath volume, so that Pod Security admission sees that the pod needs host access.
  if (Object.values(settings).some(needsHostAccess) && !podVolumes.volumes.some(({ hostPath }) => hostPath))
    podVolumes.volumes.push(hostAccessMarkerVolume);
  const labels = selectorOf(context, service);
  const dependencies = dependenciesOf(context, service, podServices);
  const workloadAnnotations = {
    ...(dependencies.size > 0 && { [dependsOnAnnotation]: JSON.stringify(Object.fromEntries(dependencies)) }),
    ...(publicPorts.ofHost.length > 0 && { [publicPortsAnnotation]: publicPorts.ofHost.join() }),
  };
  const metadata = {
    name,
    labels,
    ...(Object.keys(workloadAnnotations).length > 0 && { annotations: workloadAnnotations }),
  };
  const { fields: podSpecFields, hosts: etcHostsSettings } = podSettings(context, service, podServices);
  const labelEntries = Object.entries({ ...annotationsOf(spec.labels), ...annotationsOf(spec.annotations) });
  const annotations = {
    ...Object.fromEntries(labelEntries.filter(([, value]) => !hasCredential(context, value))),
    ...(podServices.length > 1 ? { "kubectl.kubernetes.io/default-container": name } : {}),
    ...(podVolumes.digests.length > 0 ? { [filesAnnotation]: podVolumes.digests.join("-") } : {}),
    [composeSettingsAnnotation]: JSON.stringify({
      containers: settings,
      ...etcHostsSettings,
    } satisfies ComposeSettings),
  };
  const hasPlacement = spec.deploy?.mode === "global" || spec.deploy?.placement !== undefined;
  // A host IP in `ports` or a GPU pins the pod to the host on which the file is applied.
  const needsLocalNode =
    hostPorts.some(hasSpecificHostIp) || Object.values(settings).some(({ deviceRequests }) => deviceRequests);
  const node = podVolumes.node ?? (needsLocalNode && !hasPlacement ? await context.directories.nodeName() : undefined);
  if (node === undefined && hostPorts.some(hasSpecificHostIp))
    context.note`HostIpPort: services.${service}.ports: a port with a host IP is published on the server that runs the container`;
  const nodeSelector = { ...fieldIfSet("kubernetes.io/hostname", node), ...placementSelector(context, service, spec) };
  const template = {
    metadata: { labels: { ...labels, ...networkLabels(context, service, spec) }, annotations },
    spec: {
      ...(isJob ? { restartPolicy: spec.restart?.startsWith("on-failure") ? "OnFailure" : "Never" } : {}),
      // With service links, a service named "db" would set DB_PORT=tcp://... in every container, which applications
      // misread as their own setting.
      enableServiceLinks: false,
      // The service account token would be mounted below /run/secrets, and clash with the Compose file's secrets.
      automountServiceAccountToken: false,
      ...podSpecFields,
      ...(Object.keys(nodeSelector).length > 0 ? { nodeSelector } : {}),
      ...(isSidecar ? { initContainers: [{ ...containers[0], restartPolicy: "Always" }] } : {}),
      containers: containers.slice(isSidecar ? 1 : 0),
      ...fieldIfSet("volumes", podVolumes.volumes),
    },
  };
  const workload = (apiVersion: string, kind: string, specFields: Fields): Workload => ({
    object: { apiVersion, kind, metadata, spec: { ...specFields, template } },
    configText: configTexts.join("\n"),
    services,
  });
  if (isJob) {
    const onFailure = /^on-failure(?::(\d+))?$/.exec(spec.restart ?? "");
    const parallelism = replicas === 1 ? {} : { completions: replicas, parallelism: replicas };
    return workload("batch/v1", "Job", {
      backoffLimit: onFailure === null ? 0 : Number(onFailure[1] ?? 6),
      ...parallelism,
    });
  }
  const selector = { matchLabels: labels };
  if (spec.deploy?.mode === "global") return workload("apps/v1", "DaemonSet", { selector });
  // The old and new pods must not run at the same time if they write to the same volume or need the same host port.
  const mustNotOverlap = podVolumes.needsExclusiveAccess || hostPorts.length > 0 || spec.network_mode === "host";
  // A single-replica service defaults to stop-first, because Compose also stops a container before it starts the
  // replacement.
  const order = spec.deploy?.update_config?.order ?? (replicas > 1 ? "start-first" : "stop-first");
  if (mustNotOverlap && spec.deploy?.update_config?.order === "start-first")
    context.note`StopsFirst: services.${service}.deploy.update_config: the old container stops first, because it has a volume or a host port. If two versions can share the volume, ${either(`deploy with --update-order ${service}=start-first`, `set "During an update" for ${service} under Settings`)}`;
  const strategy = mustNotOverlap || order === "stop-first" ? { strategy: { type: "Recreate" } } : {};
  return workload("apps/v1", "Deployment", { replicas, selector, ...strategy });
}

/** Returns the workloads that the pod's services depend on, each with its `depends_on` condition. */
function dependenciesOf(
  context: ConversionContext,
  mainService: string,
  podServices: readonly [string, ServiceSpec][],
) {
  const { specs, objectNames, reject, note } = context;
  const conditions = new Map<string | undefined, string>();
  for (const [podService, { depends_on: dependsOn = {} }] of podServices)
    for (const [dependency, { condition }] of Object.entries(dependsOn).filter(([name]) => specs.has(name))) {
      const dependencyMainService = mainServiceOf(specs, dependency);
      const where = `services.${podService}.depends_on.${dependency}`;
      if (condition === "service_completed_successfully" && servicesInPod(specs, dependencyMainService).length > 1)
        reject(
          `${where}: a service that shares a network cannot be waited for until it completes. Give it its own network`,
        );
      else if (dependencyMainService === mainService && dependency !== mainService && condition === "service_healthy")
        note`StartTogether: ${where}: both use the network of ${mainService}, so they start together`;
      // Several dependencies can refer to the same workload. "service_started" is the weakest condition, so it never
      // replaces a condition that is already set.
      const shouldSetCondition =
        condition !== "service_started" || !conditions.has(objectNames.get(dependencyMainService));
      if (dependencyMainService !== mainService && shouldSetCondition)
        conditions.set(objectNames.get(dependencyMainService), condition);
    }
  return conditions;
}

/** Says what a Dockerfile app keeps. The author of a Dockerfile with a volume has chosen that already. */
function noteLostFiles({ note, project }: ConversionContext, service: ServiceInfo) {
  const { description: { recipe } = {}, imageVolumes = [], mounts } = service;
  if (project.dockerfile === undefined || !service.isDockerfileService || recipe === "static") return;
  const kept = [...new Set([...mounts.flatMap(({ isWritable, path }) => (isWritable ? path : [])), ...imageVolumes])];
  const volumes = kept.length > 1 ? `volumes at ${kept.join(", ")} are` : `volume at ${kept.join()} is`;
  const lost =
    kept.length === 0
      ? "the app has no volume, so SQLite files and uploads"
      : `only the ${volumes} kept. SQLite files, uploads and other files in any other directory`;
  if (recipe !== undefined)
    return note`KeptVolumes: ${lost} are lost at each deploy. To keep a directory, add ${either("--volume PATH", "a volume at its path")}`;
  if (kept.length > 0) return;
  // Only a built image's VOLUME paths are known here.
  const where = imageOfDockerfile(project.dockerfile.text) ? " outside the image's VOLUME paths" : "";
  note`NoVolume: the app has no volume, so the files that it writes${where} are lost at each deploy. To keep a directory, add ${either("--volume PATH", "a volume at its path")}`;
}

/** Decides whether a container of a Deployment or a DaemonSet is restarted after it exits. */
function exitPolicy(
  context: ConversionContext,
  service: string,
  spec: ServiceSpec,
): Pick<ContainerSettings, "staysExited"> {
  const policy =
    spec.deploy?.restart_policy === undefined ? spec.restart : (spec.deploy.restart_policy.condition ?? "any");
  const where = `services.${service}.restart`;
  if (runsToCompletion(context, service, spec)) return { staysExited: "always" };
  if (policy && !policy.startsWith("on-failure")) return {};
  if (spec.deploy?.mode === "global") {
    context.note`GlobalRestart: ${where}: a global service is restarted whenever it exits`;
    return {};
  }
  if (policy?.includes(":"))
    context.note`NoRetryLimit: ${where}: the service is restarted after every failure, without a limit`;
  return { staysExited: "on-success" };
}

/** Converts Docker labels to annotations. Labels whose names are not valid annotation keys are dropped. */
function annotationsOf(labels: Readonly<Record<string, string | null>> | undefined): Record<string, string> {
  const validKey = /^(?:[a-z0-9](?:[a-z0-9.-]{0,251}[a-z0-9])?\/)?[A-Za-z0-9](?:[\w.-]{0,61}[A-Za-z0-9])?$/;
  return Object.fromEntries(
    Object.entries(labels ?? {}).flatMap(([key, value]) => (validKey.test(key) ? [[key, value ?? ""]] : [])),
  );
}

/**
 * Whether the service should run as a Job: another service waits for it to complete, or it is configured never to
 * restart.
 */
function runsToCompletion({ specs }: ConversionContext, service: string, { restart, deploy }: ServiceSpec): boolean {
  if (deploy?.mode?.endsWith("-job") === true || deploy?.restart_policy?.condition === "none") return true;
  if (restart === "no" || restart === "false") return true;
  return isRunToCompletionDependency(specs, service);
}

function placementSelector(
  { note }: ConversionContext,
  service: string,
  { deploy }: ServiceSpec,
): Record<string, string> {
  const selector: Record<string, string> = {};
  for (const constraint of deploy?.placement?.constraints ?? []) {
    const { key, value } = parseConstraint(constraint);
    if (key === "hostname") selector["kubernetes.io/hostname"] = value;
    else if (key !== "") selector[key.slice("labels.".length)] = value;
    // Role constraints are ignored without a note, because control plane nodes also run pods.
    else if (!/^node\.role\s*==/.test(constraint))
      note`IgnoredConstraint: services.${service}.deploy.placement: "${constraint}" is not supported and is ignored: set affinity in the Deployment`;
  }
  return selector;
}
