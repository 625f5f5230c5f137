/**
 * Builds the bodies of Docker's container create and update requests from the kubelet's configuration. Works for Docker
 * 20.10 to 29, and does no I/O.
 */

import { labels, type PodIdentity, sandboxName } from "../container/names.ts";
import type {
  ContainerConfig,
  ContainerResources,
  ContainerSecurity,
  Mount,
  SandboxConfig,
} from "../container/runtime.ts";
import { pauseImage } from "./pause_image.ts";

function identityLabels(pod: PodIdentity, container: string, clusterUid: string): Record<string, string> {
  return {
    [labels.podName]: pod.name,
    [labels.podNamespace]: pod.namespace,
    [labels.podUid]: pod.uid,
    [labels.containerName]: container,
    [labels.cluster]: clusterUid,
  };
}

/** Host properties that restrict what a request to Docker may contain. */
export interface HostRestrictions {
  /**
   * The lowest usable oom_score_adj. Without CAP_SYS_RESOURCE, a container fails to start if its score is lower than
   * the Docker daemon's.
   */
  readonly lowestOomScore: number;
  /** The capabilities that even root lacks on this host, such as "SYS_RESOURCE". */
  readonly missingCapabilities: readonly string[];
  /**
   * True for Docker 23 and later, which detect the host's missing capabilities. In these versions, "ALL" means only the
   * available capabilities, and a request that names a missing capability is rejected.
   */
  readonly detectsMissingCapabilities?: boolean;
  /**
   * The host's device paths. Docker's privileged mode does not work on a host that lacks a capability, so there, a
   * privileged container is given each of these devices explicitly.
   */
  readonly devices?: readonly string[];
  /** True if the kernel supports IPv6. Otherwise, the IPv6 sysctls do not exist. */
  readonly hasIpv6: boolean;
  readonly hasCgroupsV2?: boolean;
}

/**
 * Sysctls that disable IPv6 except on loopback, where applications may listen on ::1. The `default` setting covers the
 * veth that is added later, on which the pod network enables IPv6 only if the pod may use it.
 */
const ipv6OnLoopbackOnly = { "net.ipv6.conf.default.disable_ipv6": "1", "net.ipv6.conf.lo.disable_ipv6": "0" };

/** Builds the create request for a sandbox. `cgroupParent` is the pod's cgroup, if it has one. */
export function sandboxBody(
  config: SandboxConfig,
  clusterUid: string,
  hostRestrictions: HostRestrictions,
  cgroupParent?: string,
): Record<string, unknown> {
  return {
    Image: pauseImage,
    // The pod's containers inherit this hostname.
    //
    // `NetworkDisabled` does not leave the pod without a network: Docker still creates the network namespace, and the
    // kubelet configures it. The option only keeps Docker from starting a helper process for the namespace, which would
    // take a third of the pod's start time.
    ...(config.network === "pod" ? { Hostname: config.hostname, NetworkDisabled: true } : {}),
    Labels: {
      ...config.labels,
      ...identityLabels(config.pod, sandboxName, clusterUid),
      [labels.type]: "podsandbox",
      ...(config.shareProcessNamespace ? { [labels.shareProcesses]: "true" } : {}),
      [labels.attempt]: String(config.attempt),
      ...(config.podAddress === undefined ? {} : { [labels.podAddress]: config.podAddress }),
      ...(config.limits === undefined ? {} : { [labels.podLimits]: JSON.stringify(config.limits) }),
    },
    HostConfig: {
      NetworkMode: config.network === "host" ? "host" : "none",
      PidMode: config.hostPid ? "host" : "",
      IpcMode: config.hostIpc ? "host" : "shareable",
      LogConfig: { Type: "none" },
      RestartPolicy: { Name: "no" },
      ReadonlyRootfs: true,
      // The pause process only waits, so it needs no seccomp filter, which would slow down every start.
      SecurityOpt: ["no-new-privileges", "seccomp=unconfined"],
      CapDrop: ["ALL"],
      // The sandbox holds the pod's namespaces, so the OOM killer must pick it last.
      OomScoreAdj: Math.max(-998, hostRestrictions.lowestOomScore),
      CpuShares: 2,
      ...(cgroupParent === undefined ? {} : { CgroupParent: cgroupParent }),
      Sysctls: {
        ...(config.network === "pod" && hostRestrictions.hasIpv6 ? ipv6OnLoopbackOnly : {}),
        ...config.sysctls,
      },
    },
  };
}

/** The settings that a pod's containers inherit from their sandbox: namespaces, cgroup and containerd shim. */
export interface SandboxSettings {
  readonly hostPid: boolean;
  readonly hostIpc: boolean;
  readonly shareProcessNamespace: boolean;
  /** The pod-level cgroup, if the pod has one. */
  readonly cgroupParent?: string;
  /** The containerd shim that the pod shares with other pods; undefined if it has a dedicated shim. */
  readonly sharedShim?: string | undefined;
}

function deviceBody({ hostPath, containerPath, permissions }: NonNullable<ContainerConfig["devices"]>[number]) {
  return { PathOnHost: hostPath, PathInContainer: containerPath, CgroupPermissions: permissions || "rwm" };
}

function mountBody({
  hostPath,
  containerPath,
  readOnly,
  recursiveReadOnly,
  recursiveReadOnlyIfPossible,
  propagation,
}: Mount) {
  const options = {
    // If propagation is unset, Docker chooses the mode. It uses rprivate, unless the directory contains Docker's data
    // root.
    ...(propagation === undefined ? {} : { Propagation: propagation }),
    // Set the recursion explicitly, because Docker 25 and later make read-only mounts recursive by default and
    // Kubernetes does not. A mount with `recursiveReadOnlyIfPossible` keeps Docker's default.
    ...(readOnly && !recursiveReadOnlyIfPossible
      ? { [recursiveReadOnly ? "ReadOnlyForceRecursive" : "ReadOnlyNonRecursive"]: true }
      : {}),
  };
  const mount = { Type: "bind", Source: hostPath, Target: containerPath, ReadOnly: readOnly };
  return Object.keys(options).length === 0 ? mount : { ...mount, BindOptions: options };
}

function deviceRequestsBody({ cdiDevices = [], deviceRequests = [] }: ContainerConfig): Record<string, unknown> {
  const requests = [
    ...(cdiDevices.length > 0 ? [{ Driver: "cdi", DeviceIDs: cdiDevices }] : []),
    ...deviceRequests.map(({ driver, count, ids, capabilities, options }) => ({
      Driver: driver,
      Count: count,
      DeviceIDs: ids,
      Capabilities: capabilities && [capabilities],
      Options: options,
    })),
  ];
  return requests.length === 0 ? {} : { DeviceRequests: requests };
}

/** The resource fields of HostConfig, which are also the complete body of an update request. */
export function limitsBody(resources: ContainerResources, { hasCgroupsV2 }: HostRestrictions): Record<string, number> {
  const { cpuShares, cpuQuotaMicros, memoryLimitBytes: memory, maySwap } = resources;
  return {
    ...(cpuShares === undefined ? {} : { CpuShares: cpuShares }),
    ...(cpuQuotaMicros === undefined ? {} : { CpuPeriod: 100_000, CpuQuota: cpuQuotaMicros }),
    // In cgroups v2, runc sets memory.swap.max to MemorySwap less Memory.
    ...(memory === undefined ? {} : { Memory: memory, MemorySwap: maySwap && hasCgroupsV2 ? 2 * memory : memory }),
  };
}

function securityOptions(security: ContainerSecurity, seccomp: string | undefined): string[] {
  const options: string[] = [];
  if (security.noNewPrivileges) options.push("no-new-privileges");
  if (seccomp !== undefined) options.push(`seccomp=${seccomp}`);
  if (security.appArmorProfile !== undefined) options.push(`apparmor=${security.appArmorProfile}`);
  for (const part of security.seLinuxLabel) options.push(`label=${part}`);
  return options;
}

/**
 * Returns the HostConfig fields for a privileged container. If the host lacks a capability, as in some containers and
 * VMs, `Privileged: true` would make the start fail, so the available privileges are granted individually.
 */
function privilegedHostConfig(
  hostRestrictions: HostRestrictions,
  { devices = [], security }: ContainerConfig,
): Record<string, unknown> {
  if (hostRestrictions.missingCapabilities.length === 0) return { Privileged: true };
  return {
    CapAdd: ["ALL"],
    CapDrop: hostRestrictions.detectsMissingCapabilities ? [] : hostRestrictions.missingCapabilities,
    Devices: [
      ...(hostRestrictions.devices ?? []).map((path) => ({ hostPath: path, containerPath: path })),
      ...devices,
    ].map(deviceBody),
    DeviceCgroupRules: ["a *:* rwm"],
    MaskedPaths: [],
    ReadonlyPaths: [],
    SecurityOpt: [
      ...(security.noNewPrivileges ? ["no-new-privileges"] : []),
      "seccomp=unconfined",
      "apparmor=unconfined",
      "label=disable",
    ],
  };
}

/**
 * Builds the create request for a container. `seccomp` is "unconfined", the profile's JSON, or undefined for Docker's
 * default profile.
 */
export function containerBody(
  sandboxId: string,
  sandboxSettings: SandboxSettings,
  config: ContainerConfig,
  clusterUid: string,
  hostRestrictions: HostRestrictions,
  seccomp: string | undefined,
): Record<string, unknown> {
  const { resources, security } = config;
  const sandboxMode = `container:${sandboxId}`;
  const targetPidMode = config.pidNamespaceOf === undefined ? "" : `container:${config.pidNamespaceOf}`;
  const user =
    security.runAsUser === undefined
      ? undefined
      : `${security.runAsUser}${security.runAsGroup === undefined ? "" : `:${security.runAsGroup}`}`;
  const tmpfs = config.mounts.flatMap((mount) => (mount.tmpfs ? [[mount.containerPath, mount.tmpfs.join(",")]] : []));
  return {
    Image: config.imageId ?? config.image,
    ...(config.noNetwork ? { Hostname: config.noNetwork.hostname } : {}),
    ...(config.command ? { Entrypoint: config.command } : {}),
    ...(config.args ? { Cmd: config.args } : {}),
    ...(config.workingDir ? { WorkingDir: config.workingDir } : {}),
    ...(config.stopSignal ? { StopSignal: config.stopSignal } : {}),
    ...(config.stopTimeoutSeconds === undefined ? {} : { StopTimeout: config.stopTimeoutSeconds }),
    ...(user === undefined ? {} : { User: user }),
    Env: config.env.map(({ name, value }) => `${name}=${value}`),
    OpenStdin: config.stdin,
    StdinOnce: config.stdinOnce,
    Tty: config.tty,
    // Disable Docker's health check, because the kubelet runs the probes itself.
    Healthcheck: { Test: ["NONE"] },
    Labels: {
      ...config.labels,
      ...identityLabels(config.pod, config.name, clusterUid),
      [labels.type]: "container",
      [labels.attempt]: String(config.attempt),
      [labels.sandbox]: sandboxId,
      [labels.image]: config.image,
    },
    HostConfig: {
      ...(config.runtimeHandler ? { Runtime: config.runtimeHandler } : {}),
      NetworkMode: config.noNetwork ? "none" : sandboxMode,
      IpcMode: sandboxSettings.hostIpc ? "host" : sandboxMode,
      PidMode: sandboxSettings.hostPid ? "host" : sandboxSettings.shareProcessNamespace ? sandboxMode : targetPidMode,
      // The daemon's own `log-opts` apply unless they are overridden, and Wherry reads only uncompressed files.
      LogConfig: { Type: "json-file", Config: { "max-size": "10m", "max-file": "5", compress: "false" } },
      RestartPolicy: { Name: "no" },
      Mounts: [
        ...config.mounts.filter(({ tmpfs }) => tmpfs === undefined).map(mountBody),
        ...(config.namedVolumes ?? []).map(({ name, containerPath }) => ({
          Type: "volume",
          Source: name,
          Target: containerPath,
        })),
      ],
      ...(config.devices ? { Devices: config.devices.map(deviceBody) } : {}),
      ...deviceRequestsBody(config),
      ...(config.deviceCgroupRules ? { DeviceCgroupRules: config.deviceCgroupRules } : {}),
      ...(config.ulimits
        ? { Ulimits: config.ulimits.map(({ name, soft, hard }) => ({ Name: name, Soft: soft, Hard: hard })) }
        : {}),
      ...(tmpfs.length > 0 ? { Tmpfs: Object.fromEntries(tmpfs) } : {}),
      ...(config.pidsLimit === undefined ? {} : { PidsLimit: config.pidsLimit }),
      ...(config.init ? { Init: true } : {}),
      ...limitsBody(resources, hostRestrictions),
      ...(sandboxSettings.cgroupParent === undefined ? {} : { CgroupParent: sandboxSettings.cgroupParent }),
      OomScoreAdj: Math.max(resources.oomScoreAdjust, hostRestrictions.lowestOomScore),
      ReadonlyRootfs: security.readOnlyRootFilesystem,
      CapAdd: security.addCapabilities,
      CapDrop: security.dropCapabilities,
      GroupAdd: security.supplementalGroups.map(String),
      SecurityOpt: securityOptions(security, seccomp),
      // Privileged containers use the host's cgroup namespace, as with containerd, because node agents need it.
      // Docker's default on cgroup v2 is a private namespace.
      ...(security.privileged ? { CgroupnsMode: "host", ...privilegedHostConfig(hostRestrictions, config) } : {}),
    },
  };
}
