import { type ContainerSettings, healthProbes } from "../../../wherry_api/deploy/compose_settings.ts";
import { imagePortName } from "../../../wherry_api/deploy/image_ports.ts";
import type { HealthCheck, PortSpec, ServiceSpec } from "../project/service_spec.ts";
import { namedDomainPort } from "../routing/routes.ts";
import type { ConversionContext } from "../service/context.ts";
import { type Environment, escapeVariableReferences, hasCredential } from "../service/environment.ts";
import { hostSettingsOf } from "../service/host_access.ts";
import { hasSpecificHostIp } from "../service/ports.ts";
import { ComposeError } from "../syntax/compose_error.ts";
import { cpuQuantity, durationSeconds, sizeQuantity } from "../syntax/units.ts";
import { cpuLimitOf, requireUsableLimits } from "./usable_limits.ts";

type Fields = Readonly<Record<string, unknown>>;

/** Returns `{ [key]: value }`, or an empty object if the value is undefined or an empty list. */
export function fieldIfSet(key: string, value: unknown): Fields {
  const isUnset = value === undefined || (Array.isArray(value) && value.length === 0);
  return isUnset ? {} : { [key]: value };
}

export interface ContainerInputs {
  readonly environment: Environment;
  readonly mounts: readonly Fields[];
  readonly hostPorts: readonly PortSpec[];
  /** True if the pod's other containers must not start until this container is healthy. */
  readonly blocksOtherContainers: boolean;
}

/** Converts a Compose service to a Kubernetes container spec. */
export async function containerOf(
  context: ConversionContext,
  service: string,
  spec: ServiceSpec,
  { environment, mounts, hostPorts, blocksOtherContainers }: ContainerInputs,
): Promise<Fields> {
  const toArguments = (list: readonly string[] | null | undefined) =>
    list?.map((argument) => environment.toContainerArgument(argument));
  // An empty entrypoint clears the image's entrypoint, so only the service's command runs.
  const command =
    spec.entrypoint?.join("") === ""
      ? fieldIfSet("command", toArguments(spec.command))
      : { ...fieldIfSet("command", toArguments(spec.entrypoint)), ...fieldIfSet("args", toArguments(spec.command)) };
  const probeCommand = healthCommand(context, service, spec.healthcheck, environment);
  const builtImage = context.builtImages.get(service);
  return {
    name: context.objectNames.get(service),
    image: builtImage?.image ?? imageOf(context, service, spec),
    // Images that Wherry built use IfNotPresent. They never change, so the policy Always is unnecessary. The policy
    // Never would stop a node from fetching the image from a server.
    imagePullPolicy: builtImage === undefined ? pullPolicy(context, service, spec) : "IfNotPresent",
    ...command,
    ...fieldIfSet("workingDir", spec.working_dir),
    ...fieldIfSet("env", await environment.buildEnvAndSecret()),
    ...fieldIfSet("ports", withNamedPort(containerPorts(spec, hostPorts), namedDomainPort(context, service, spec))),
    ...fieldIfSet("resources", resourcesOf(context, service, spec)),
    ...(probeCommand === undefined
      ? {}
      : healthProbes(probeCommand, healthCheckTiming(service, spec.healthcheck), blocksOtherContainers)),
    ...fieldIfSet(
      "lifecycle",
      spec.stop_signal === undefined ? undefined : { stopSignal: normalizedSignal(spec.stop_signal) },
    ),
    ...fieldIfSet("volumeMounts", mounts),
    ...fieldIfSet("securityContext", securityContextOf(context, service, spec)),
    ...(spec.stdin_open === true ? { stdin: true } : {}),
    ...(spec.tty === true ? { tty: true } : {}),
  };
}

const normalizedSignal = (signal: string) =>
  /^\d+$/.test(signal) ? signal : signal.toUpperCase().replace(/^(SIG)?/, "SIG");
const isNumber = (text: string | undefined): text is string => text !== undefined && /^\d+$/.test(text);

/**
 * Returns the Compose settings that a container spec cannot express. The node applies these settings directly. Volumes
 * and the restart policy are handled elsewhere. `isOnlyService` is true if the pod has no other service.
 */
export function extraContainerSettings(service: string, spec: ServiceSpec, isOnlyService: boolean): ContainerSettings {
  const { user = "", group_add: addedGroups = [], healthcheck } = spec;
  const unconvertedGroups = addedGroups.filter((group) => !isOnlyService || !isNumber(group));
  const pidsLimit = spec.deploy?.resources?.limits?.pids ?? spec.pids_limit ?? 0;
  const usesImageHealthCheck = healthcheck?.disable !== true && (healthcheck?.test ?? []).length === 0;
  return {
    ...(user === "" || runAsFieldsOf(user) !== undefined ? {} : { user }),
    ...(unconvertedGroups.length === 0 ? {} : { groups: unconvertedGroups }),
    ...(usesImageHealthCheck ? { imageHealthCheck: healthCheckTiming(service, healthcheck) } : {}),
    ...(pidsLimit > 0 ? { pidsLimit } : {}),
    ...(spec.init === true ? { init: true } : {}),
    ...(spec.entrypoint?.join("") === "" && !spec.command?.length ? { noEntrypoint: true } : {}),
    ...(spec.network_mode === "none" && isOnlyService ? { noNetwork: true } : {}),
    ...(spec.privileged === true && spec.security_opt?.some((option) => /^no-new-privileges(?![:=]false)/.test(option))
      ? { noNewPrivileges: true }
      : {}),
    ...hostSettingsOf(service, spec),
  };
}

/**
 * Converts a numeric or root `user` to runAsUser and runAsGroup. Returns undefined for any other user name, because
 * resolving it requires the image.
 */
function runAsFieldsOf(user: string): Fields | undefined {
  const [uid, gid] = user.split(":").map((part) => (part === "root" ? "0" : part));
  if (!isNumber(uid) || (gid !== undefined && !isNumber(gid))) return undefined;
  return { runAsUser: Number(uid), ...(gid === undefined ? {} : { runAsGroup: Number(gid) }) };
}

function containerPorts({ ports = [] }: ServiceSpec, hostPorts: readonly PortSpec[]): Fields[] {
  const keyOf = ({ target, protocol }: PortSpec) => `${target}/${protocol}`;
  const portsWithoutHostPort = ports.filter((port) => !hostPorts.some((other) => keyOf(other) === keyOf(port)));
  const fieldsOf = ({ target, protocol }: PortSpec) => ({ containerPort: target, protocol: protocol.toUpperCase() });
  return [
    ...new Map(portsWithoutHostPort.map((port) => [keyOf(port), fieldsOf(port)])).values(),
    ...hostPorts.map((port) => ({
      ...fieldsOf(port),
      hostPort: port.published,
      ...(hasSpecificHostIp(port) ? { hostIP: port.host_ip } : {}),
    })),
  ];
}

/**
 * Gives `containerPort` the name `imagePortName`, so that a Service can target it by name. Adds the port if `ports`
 * does not contain it.
 */
function withNamedPort(ports: Fields[], containerPort: number | undefined): Fields[] {
  if (containerPort === undefined) return ports;
  const existingPort = ports.find((port) => port.containerPort === containerPort && port.protocol === "TCP");
  return [
    { ...existingPort, name: imagePortName, containerPort, protocol: "TCP" },
    ...ports.filter((one) => one !== existingPort),
  ];
}

/** Returns the service's image name. A service with only `build` gets Compose's default name, PROJECT-SERVICE. */
export function imageOf(
  { project }: Pick<ConversionContext, "project">,
  service: string,
  { image, build }: ServiceSpec,
): string {
  if (image !== undefined) return image;
  if (build === undefined) throw ComposeError.at(`services.${service}`, " has neither image nor build");
  return `${project.name}-${service}`.toLowerCase();
}

/** The image pull policy. It is always set, because by default Kubernetes would pull `:latest` at every start. */
function pullPolicy(
  { note }: ConversionContext,
  service: string,
  { pull_policy: policy = "missing" }: ServiceSpec,
): string {
  if (policy === "never") return "Never";
  if (!/^(always|daily|weekly|every_.*)$/.test(policy)) return "IfNotPresent";
  if (policy !== "always")
    note`PulledAtEveryDeploy: services.${service}.pull_policy: the image is pulled at every deploy`;
  return "Always";
}

function resourcesOf({ note }: ConversionContext, service: string, spec: ServiceSpec): Fields | undefined {
  const where = `services.${service}`;
  const { limits, reservations } = spec.deploy?.resources ?? {};
  const toResourceList = (cpus: string | undefined, memory: string | undefined) => ({
    ...(cpus === undefined || Number(cpus) === 0 ? {} : { cpu: cpuQuantity(cpus, where) }),
    ...(memory === undefined || memory === "0" ? {} : { memory: sizeQuantity(memory, where) }),
  });
  requireUsableLimits(where, spec);
  const resourceLimits = toResourceList(cpuLimitOf(spec), limits?.memory ?? spec.mem_limit);
  if (resourceLimits.memory !== undefined)
    note`NoSwap: ${where}.mem_limit: unlike in Docker, the container cannot swap beyond its limit`;
  // Default each request to 0. Compose reserves nothing, but Kubernetes would reserve the full limit if there were no
  // request.
  const reserved = toResourceList(reservations?.cpus, reservations?.memory ?? spec.mem_reservation);
  const requests = { ...Object.fromEntries(Object.keys(resourceLimits).map((key) => [key, "0"])), ...reserved };
  if (Object.keys(requests).length === 0) return undefined;
  return { ...(Object.keys(resourceLimits).length > 0 ? { limits: resourceLimits } : {}), requests };
}

function healthCommand(
  context: ConversionContext,
  service: string,
  check: HealthCheck | undefined,
  environment: Environment,
): string[] | undefined {
  if (check?.test === undefined || check.test.length === 0 || check.disable === true) return undefined;
  const [kind = "", ...args] = typeof check.test === "string" ? ["CMD-SHELL", check.test] : check.test;
  const where = `services.${service}.healthcheck.test`;
  if (kind === "NONE") return undefined;
  if (kind !== "CMD" && kind !== "CMD-SHELL")
    throw ComposeError.at(where, ` starts with "${kind}": expected CMD, CMD-SHELL or NONE`);
  const line = args.join(" ");
  const containsCredential = hasCredential(context, line);
  if (kind === "CMD-SHELL")
    return [
      "/bin/sh",
      "-c",
      containsCredential ? `eval "$${environment.storeInSecret(line)}"` : escapeVariableReferences(line),
    ];
  if (containsCredential)
    context.note`PasswordInHealthCheck: ${where} contains a password that users who can read the workload will see. Use CMD-SHELL to hide it`;
  return args.map(escapeVariableReferences);
}

function healthCheckTiming(service: string, check: HealthCheck = {}) {
  const where = `services.${service}.healthcheck`;
  return {
    ...fieldIfSet("periodSeconds", durationSeconds(check.interval, where)),
    ...fieldIfSet("startIntervalSeconds", durationSeconds(check.start_interval, where)),
    ...fieldIfSet("timeoutSeconds", durationSeconds(check.timeout, where)),
    ...fieldIfSet("retries", check.retries || undefined),
  };
}

function securityContextOf(
  { note, reject }: ConversionContext,
  service: string,
  spec: ServiceSpec,
): Fields | undefined {
  const { user = "", privileged, read_only: readOnly, cap_add: add, cap_drop: drop, security_opt: options = [] } = spec;
  const capabilities = {
    ...fieldIfSet("add", add?.map(normalizeCapability)),
    ...fieldIfSet("drop", drop?.map(normalizeCapability)),
  };
  const securityContext: Record<string, unknown> = {
    ...runAsFieldsOf(user),
    ...(privileged === true ? { privileged } : {}),
    ...(readOnly === true ? { readOnlyRootFilesystem: true } : {}),
    ...(Object.keys(capabilities).length > 0 ? { capabilities } : {}),
  };
  const seLinuxOptions: Record<string, string> = {};
  for (const option of options) {
    const [, key = "", value = "true"] = /^([^:=]*)(?:[:=](.*))?$/s.exec(option) ?? [];
    const [, labelField, labelValue = ""] = /^(user|role|type|level):(.+)$/.exec(value) ?? [];
    const where = `services.${service}.security_opt: ${option}`;
    if (key === "no-new-privileges") {
      if (value !== "false" && privileged !== true) securityContext.allowPrivilegeEscalation = false;
    } else if (key === "seccomp" && value === "unconfined") securityContext.seccompProfile = { type: "Unconfined" };
    else if (key === "apparmor" && value === "unconfined") securityContext.appArmorProfile = { type: "Unconfined" };
    else if (key === "apparmor") {
      if (value !== "docker-default") securityContext.appArmorProfile = { type: "Localhost", localhostProfile: value };
    } else if (key === "label" && labelField !== undefined) seLinuxOptions[labelField] = labelValue;
    else if (key !== "seccomp")
      note`IgnoredSecurityOption: ${where} is not supported and is ignored: Docker's default applies`;
    else if (value !== "builtin")
      reject(`${where} is not supported, and the default profile may allow more. Remove it to use the default profile`);
  }
  if (Object.keys(seLinuxOptions).length > 0) securityContext.seLinuxOptions = seLinuxOptions;
  return Object.keys(securityContext).length > 0 ? securityContext : undefined;
}

const normalizeCapability = (name: string) => name.toUpperCase().replace(/^CAP_/, "");
