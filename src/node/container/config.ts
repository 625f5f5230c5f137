/** Builds the runtime configuration of a pod's sandbox and containers. Pure. */

import type { AppArmorProfile, SeccompProfile } from "../../kinds/core/pod/container.ts";
import { dottedSysctl } from "../../kinds/core/pod/sysctl_names.ts";
import type { Pod } from "../../kinds/core/pod.ts";
import type { Observed } from "../../kinds/kind.ts";
import { integerValue, milliValue, parseQuantity } from "../../kinds/machinery/quantity.ts";
import type { DeepReadonly } from "../../kinds/schema.ts";
import { isRootUser } from "../../wherry_api/deploy/compose_settings.ts";
import { hasMemorySetting } from "../../wherry_api/deploy/memory_setting.ts";
import { isFork } from "../../wherry_api/storage/fork.ts";
import { resourcesLabel } from "../pod/resize.ts";
import { unsupportedFieldMessage } from "../pod_spec/unsupported_fields.ts";
import { hugePageLimits } from "../volumes/huge_pages.ts";
import { appliedSettingsLabel } from "./applied_settings.ts";
import { type AnyContainer, ConfigError, expand } from "./environment.ts";
import type {
  ContainerConfig,
  ContainerResources,
  ContainerSecurity,
  ImageAccounts,
  Mount,
  SandboxConfig,
} from "./runtime.ts";
import { type ResolvedUser, resolveUser, type UserInput } from "./user.ts";

export const gracePeriodLabel = "io.kubernetes.pod.terminationGracePeriod";
/** Docker's shutdown waits for the slowest container, so no pod may delay a reboot for longer than this. */
const maxStopTimeoutSeconds = 600;

const maxUserId = 2 ** 31 - 1;

export function podIdentityOf(pod: Observed<Pod>): { namespace: string; name: string; uid: string } {
  return { namespace: pod.metadata.namespace ?? "default", name: pod.metadata.name, uid: pod.metadata.uid };
}

/** The pod's hostname: `hostnameOverride`, `hostname` or the pod's name, truncated to 63 characters. */
export function hostnameOf(pod: Observed<Pod>): string {
  const name = pod.spec.hostnameOverride ?? pod.spec.hostname ?? pod.metadata.name;
  return name.length <= 63 ? name : name.slice(0, 63).replace(/[-.]+$/, "");
}

/** The pod's FQDN, or undefined if it has no subdomain or overrides its hostname. */
export function podFqdnOf(pod: Observed<Pod>, clusterDomain: string): string | undefined {
  const { subdomain, hostnameOverride } = pod.spec;
  if (!subdomain || hostnameOverride) return undefined;
  return `${hostnameOf(pod)}.${subdomain}.${pod.metadata.namespace ?? "default"}.svc.${clusterDomain}`;
}

/** Linux's HOST_NAME_MAX. */
const maxHostnameLength = 64;

function kernelHostname(pod: Observed<Pod>, clusterDomain: string): string {
  const fqdn = pod.spec.setHostnameAsFQDN ? podFqdnOf(pod, clusterDomain) : undefined;
  if (fqdn !== undefined && fqdn.length > maxHostnameLength)
    throw new ConfigError(
      `Failed to construct FQDN from pod hostname and cluster domain, FQDN ${fqdn} is too long (${maxHostnameLength} characters is the max, ${fqdn.length} characters requested)`,
    );
  return fqdn ?? hostnameOf(pod);
}

export function sandboxConfig(
  pod: Observed<Pod>,
  attempt: number,
  podAddress: string | undefined,
  clusterDomain: string,
): SandboxConfig {
  const { spec } = pod;
  const unsupported = unsupportedFieldMessage(spec);
  if (unsupported !== undefined) throw new ConfigError(unsupported);
  return {
    pod: podIdentityOf(pod),
    attempt,
    hostname: kernelHostname(pod, clusterDomain),
    network: spec.hostNetwork ? "host" : "pod",
    hostPid: spec.hostPID ?? false,
    hostIpc: spec.hostIPC ?? false,
    shareProcessNamespace: spec.shareProcessNamespace ?? false,
    ...(podAddress === undefined ? {} : { podAddress }),
    sysctls: Object.fromEntries(
      (spec.securityContext?.sysctls ?? []).map(({ name, value }) => [dottedSysctl(name), value]),
    ),
    ...podLimits(spec),
    labels: {},
  };
}

const cpuQuotaMicrosOf = (cpuLimit: string) => Math.max(1000, milliValue(parseQuantity(cpuLimit)) * 100);

/** Pod-level resource limits (KEP-2837). */
function podLimits(spec: Observed<Pod>["spec"]): Pick<SandboxConfig, "limits"> {
  const { cpu, memory } = spec.resources?.limits ?? {};
  // Docker cannot limit huge pages per container, so the sum of the limits is set on the pod's cgroup.
  const hugePages = hugePageLimits(spec);
  if (cpu === undefined && memory === undefined && hugePages.length === 0) return {};
  return {
    limits: {
      ...(hugePages.length === 0 ? {} : { hugePages }),
      ...(cpu === undefined ? {} : { cpuQuotaMicros: cpuQuotaMicrosOf(cpu) }),
      ...(memory === undefined ? {} : { memoryBytes: integerValue(parseQuantity(memory)) }),
    },
  };
}

/** Computes a container's cgroup resources. A container without its own limit inherits the pod-level limit. */
export function resourcesOf(container: AnyContainer, pod: Observed<Pod>, nodeMemoryBytes: number): ContainerResources {
  const limits = { ...pod.spec.resources?.limits, ...container.resources?.limits };
  const { requests } = container.resources ?? {};
  const cpuLimit = limits?.cpu;
  const memoryLimit = limits?.memory;
  const cpuRequest = requests?.cpu ?? cpuLimit;
  const cpuRequestMillis = cpuRequest === undefined ? 0 : milliValue(parseQuantity(cpuRequest));
  const quota = cpuLimit === undefined ? undefined : cpuQuotaMicrosOf(cpuLimit);
  return {
    cpuShares: Math.min(262_144, Math.max(2, Math.floor((cpuRequestMillis * 1024) / 1000))),
    ...(quota === undefined ? {} : { cpuQuotaMicros: quota }),
    ...(memoryLimit === undefined ? {} : { memoryLimitBytes: integerValue(parseQuantity(memoryLimit)) }),
    ...(hasMemorySetting(pod, container.name) && { maySwap: true }),
    // The kernel kills a fork before anything else.
    oomScoreAdjust: isFork(pod) ? 1000 : oomScore(container, pod.status.qosClass, nodeMemoryBytes),
  };
}

/**
 * Returns the container's `oom_score_adj`. The scores make the OOM killer pick BestEffort containers first, then
 * containers that exceed their memory request. They are Kubernetes' scores less 900, because with those the kernel
 * kills every app before a program on the host that leaks. The lowest Burstable score is above dockerd's -500.
 */
export function oomScore(
  container: Pick<AnyContainer, "resources">,
  qosClass: string | undefined,
  nodeMemoryBytes: number,
): number {
  if (qosClass === "Guaranteed") return -997;
  if (qosClass === "BestEffort") return 100;
  const request = container.resources?.requests?.memory ?? container.resources?.limits?.memory;
  const bytes = request === undefined ? 0 : integerValue(parseQuantity(request));
  const score = 100 - Math.floor((1000 * bytes) / Math.max(nodeMemoryBytes, 1));
  return Math.min(99, Math.max(-400, score));
}

function seccompOf({ type, localhostProfile = "" }: SeccompProfile, seccompProfileRoot: string) {
  if (type === "Localhost") return { localhost: `${seccompProfileRoot}/${localhostProfile}` };
  return type === "Unconfined" ? "unconfined" : "default";
}

function appArmorOf(profile: DeepReadonly<AppArmorProfile> | undefined): Pick<ContainerSecurity, "appArmorProfile"> {
  if (profile === undefined || profile.type === "RuntimeDefault") return {};
  return { appArmorProfile: profile.type === "Unconfined" ? "unconfined" : (profile.localhostProfile ?? "") };
}

function securityOf(input: ContainerConfigInput, user: ResolvedUser["runtimeIds"]): ContainerSecurity {
  const { pod, container, seccompProfileRoot, seccompDefault } = input;
  const containerSecurityContext = container.securityContext ?? {};
  const podSecurityContext = pod.spec.securityContext ?? {};
  const seccompProfile = containerSecurityContext.seccompProfile ??
    podSecurityContext.seccompProfile ?? { type: seccompDefault ? "RuntimeDefault" : "Unconfined" };
  const seLinuxOptions = { ...podSecurityContext.seLinuxOptions, ...containerSecurityContext.seLinuxOptions };
  const withoutCapPrefix = (name: string) => name.replace(/^CAP_/, "");
  return {
    privileged: containerSecurityContext.privileged ?? false,
    ...user,
    readOnlyRootFilesystem: containerSecurityContext.readOnlyRootFilesystem ?? false,
    addCapabilities: (containerSecurityContext.capabilities?.add ?? []).map(withoutCapPrefix),
    dropCapabilities: (containerSecurityContext.capabilities?.drop ?? []).map(withoutCapPrefix),
    noNewPrivileges: containerSecurityContext.allowPrivilegeEscalation === false,
    seccompProfile: seccompOf(seccompProfile, seccompProfileRoot),
    ...appArmorOf(containerSecurityContext.appArmorProfile ?? podSecurityContext.appArmorProfile),
    seLinuxLabel: Object.entries(seLinuxOptions).flatMap(([part, value]) => (value ? [`${part}:${value}`] : [])),
  };
}

export interface ContainerConfigInput {
  readonly pod: Observed<Pod>;
  readonly container: AnyContainer;
  readonly attempt: number;
  readonly env: readonly { readonly name: string; readonly value: string }[];
  readonly mounts: readonly Mount[];
  readonly devices: NonNullable<ContainerConfig["devices"]>;
  readonly nodeMemoryBytes: number;
  /** The directory of Localhost seccomp profiles. */
  readonly seccompProfileRoot: string;
  /** If true, a container that specifies no seccomp profile gets Docker's default profile. */
  readonly seccompDefault: boolean;
  /** The image's USER. */
  readonly imageUser: string;
  /** REPOSITORY@DIGEST, if the image came from a registry. */
  readonly imageDigest?: string | undefined;
  /** The `user` and `group_add` settings of a Docker Compose service. */
  readonly overrides?: UserInput["overrides"];
  /** The image's /etc/passwd and /etc/group, or undefined if they could not be read. */
  readonly accounts: ImageAccounts | undefined;
  readonly runtimeHandler?: string | undefined;
  readonly hasAppArmor: boolean;
  /** The ID of the container whose PID namespace this container joins. */
  readonly pidNamespaceOf?: string | undefined;
}

/**
 * Builds a container's runtime configuration. Throws ConfigError if the security context cannot be satisfied, for
 * example runAsNonRoot with a root image.
 */
export function containerConfig(input: ContainerConfigInput): ContainerConfig {
  const { pod, container } = input;
  const variables = new Map(input.env.map(({ name, value }) => [name, value]));
  const expandAll = (list: readonly string[] | undefined) => list?.map((argument) => expand(argument, variables));
  const command = expandAll(container.command);
  const args = expandAll(container.args);
  const verifiedUser = enforceRunAsNonRoot(pod, container, input.imageUser);
  rejectUnenforceable(input);
  const { runtimeIds, user } = resolveUser(input);
  const recursiveReadOnlyPaths = input.mounts
    .filter((mount) => mount.recursiveReadOnly)
    .map((mount) => mount.containerPath);
  return {
    pod: podIdentityOf(pod),
    name: container.name,
    attempt: input.attempt,
    image: container.image ?? "",
    ...(command && command.length > 0 ? { command } : {}),
    ...(args && args.length > 0 ? { args } : {}),
    ...(container.workingDir ? { workingDir: container.workingDir } : {}),
    ...(container.lifecycle?.stopSignal ? { stopSignal: container.lifecycle.stopSignal } : {}),
    stopTimeoutSeconds: Math.min(Number(pod.spec.terminationGracePeriodSeconds ?? 30), maxStopTimeoutSeconds),
    ...(input.runtimeHandler === undefined ? {} : { runtimeHandler: input.runtimeHandler }),
    env: input.env,
    mounts: input.mounts,
    ...(input.devices.length > 0 ? { devices: input.devices } : {}),
    stdin: container.stdin ?? false,
    stdinOnce: container.stdinOnce ?? false,
    tty: container.tty ?? false,
    resources: resourcesOf(container, pod, input.nodeMemoryBytes),
    security: securityOf(input, { ...verifiedUser, ...runtimeIds }),
    ...(input.pidNamespaceOf === undefined ? {} : { pidNamespaceOf: input.pidNamespaceOf }),
    labels: {
      [gracePeriodLabel]: String(pod.spec.terminationGracePeriodSeconds ?? 30),
      ...resourcesLabel(container),
      ...appliedSettingsLabel({ user, imageDigest: input.imageDigest, recursiveReadOnly: recursiveReadOnlyPaths }),
    },
  };
}

/**
 * Rejects security settings that Docker would ignore. The check runs for each new container, not only at pod admission,
 * because ephemeral containers can be added later.
 */
function rejectUnenforceable({ container, hasAppArmor }: ContainerConfigInput): void {
  const { appArmorProfile, procMount } = container.securityContext ?? {};
  if (!hasAppArmor && appArmorProfile !== undefined && appArmorProfile.type !== "Unconfined")
    throw new ConfigError("Cannot enforce AppArmor: AppArmor is not enabled on the host");
  if (procMount === "Unmasked")
    throw new ConfigError("procMount: Unmasked is not supported, because it needs a user namespace. Remove it");
}

/**
 * Enforces runAsNonRoot. If the spec sets no runAsUser, this function checks the image's USER and returns it as
 * `runAsUser`. The caller must pass that ID to Docker. Otherwise Docker would read USER again when it creates the
 * container, and by then the tag may point to an image that runs as root.
 */
function enforceRunAsNonRoot(pod: Observed<Pod>, container: AnyContainer, imageUser: string): { runAsUser?: number } {
  if (!(container.securityContext?.runAsNonRoot ?? pod.spec.securityContext?.runAsNonRoot)) return {};
  const user = container.securityContext?.runAsUser ?? pod.spec.securityContext?.runAsUser;
  const messageSuffix = `(pod: "${pod.metadata.name}_${pod.metadata.namespace}(${pod.metadata.uid})", container: ${container.name})`;
  if (user === 0) throw new ConfigError(`container's runAsUser breaks non-root policy ${messageSuffix}`);
  if (user !== undefined) return {};
  const userName = imageUser.split(":")[0] ?? "";
  if (isRootUser(imageUser))
    throw new ConfigError(`container has runAsNonRoot and image will run as root ${messageSuffix}`);
  if (!/^\d+$/.test(userName))
    throw new ConfigError(
      `container has runAsNonRoot and image has non-numeric user (${userName}), cannot verify user is non-root ${messageSuffix}`,
    );
  // Reject a user ID above the maximum. Docker treats such a number as a user name, and some runtimes truncate it to 32
  // bits. Either could result in running as root.
  if (Number(userName) > maxUserId)
    throw new ConfigError(
      `container has runAsNonRoot and its user ID ${userName} is above ${maxUserId} ${messageSuffix}`,
    );
  return { runAsUser: Number(userName) };
}
