import * as baseline from "./baseline_checks.ts";
import { type Check, type CheckedPod, unlessUserNamespace, unlessWindows, type Violation } from "./checked_pod.ts";
import * as compose from "./compose_checks.ts";
import * as restricted from "./restricted_checks.ts";

export const levels = ["privileged", "baseline", "restricted"] as const;
export type Level = (typeof levels)[number];

/** A Pod Security level, and the Kubernetes minor version whose definition of that level applies. */
export interface Standard {
  readonly level: Level;
  readonly minor: number | "latest";
}

/** Formats a standard as `restricted:latest` or `baseline:v1.30`. */
export function formatStandard({ level, minor }: Standard): string {
  return `${level}:${minor === "latest" ? minor : `v1.${minor}`}`;
}

interface VersionedCheck {
  readonly level: Level;
  /**
   * From this Kubernetes minor version on, the restricted level skips this baseline check and runs a stricter check
   * instead.
   */
  readonly replacedSinceMinor?: number;
  /**
   * The variants of this check, oldest first. Each variant applies from Kubernetes v1.<sinceMinor> until the next
   * variant replaces it.
   */
  readonly versions: readonly (readonly [sinceMinor: number, check: Check])[];
}

/** The sysctls that the baseline level allows. "Since27" means since Kubernetes 1.27. */
const safeSysctls = [
  "kernel.shm_rmid_forced",
  "net.ipv4.ip_local_port_range",
  "net.ipv4.ip_unprivileged_port_start",
  "net.ipv4.tcp_syncookies",
  "net.ipv4.ping_group_range",
];
const safeSysctlsSince27 = [...safeSysctls, "net.ipv4.ip_local_reserved_ports"];
const safeSysctlsSince29 = [
  ...safeSysctlsSince27,
  "net.ipv4.tcp_keepalive_time",
  "net.ipv4.tcp_fin_timeout",
  "net.ipv4.tcp_keepalive_intvl",
  "net.ipv4.tcp_keepalive_probes",
];
const safeSysctlsSince32 = [...safeSysctlsSince29, "net.ipv4.tcp_rmem", "net.ipv4.tcp_wmem"];
const safeSysctlsSince37 = [...safeSysctlsSince32, "net.ipv4.tcp_slow_start_after_idle", "net.ipv4.tcp_notsent_lowat"];
const seLinuxTypes = ["container_t", "container_init_t", "container_kvm_t"];

/**
 * All checks, in the order in which violations are reported: first the Pod Security Standards up to Kubernetes 1.37,
 * then Wherry's checks of Docker Compose settings.
 */
const allChecks: readonly VersionedCheck[] = [
  { level: "baseline", versions: [[0, baseline.appArmorProfile]] },
  { level: "baseline", replacedSinceMinor: 22, versions: [[0, baseline.capabilities]] },
  { level: "baseline", versions: [[0, baseline.hostNamespaces]] },
  { level: "baseline", replacedSinceMinor: 0, versions: [[0, baseline.hostPathVolumes]] },
  { level: "baseline", versions: [[0, baseline.hostPorts]] },
  { level: "baseline", versions: [[34, baseline.hostProbes]] },
  { level: "baseline", versions: [[0, baseline.privileged]] },
  {
    level: "baseline",
    replacedSinceMinor: 35,
    versions: [
      [0, baseline.procMount],
      [35, unlessUserNamespace(baseline.procMount)],
    ],
  },
  {
    level: "baseline",
    versions: [
      [0, baseline.seLinuxOptions(...seLinuxTypes)],
      [31, baseline.seLinuxOptions(...seLinuxTypes, "container_engine_t")],
    ],
  },
  {
    level: "baseline",
    replacedSinceMinor: 19,
    versions: [
      [0, baseline.seccompAnnotation],
      [19, baseline.seccompProfile],
    ],
  },
  {
    level: "baseline",
    versions: [
      [0, baseline.sysctls(...safeSysctls)],
      [27, baseline.sysctls(...safeSysctlsSince27)],
      [29, baseline.sysctls(...safeSysctlsSince29)],
      [32, baseline.sysctls(...safeSysctlsSince32)],
      [37, baseline.sysctls(...safeSysctlsSince37)],
    ],
  },
  { level: "baseline", versions: [[0, baseline.hostProcess]] },
  {
    level: "restricted",
    versions: [
      [8, restricted.allowPrivilegeEscalation],
      [25, unlessWindows(restricted.allowPrivilegeEscalation)],
    ],
  },
  {
    level: "restricted",
    versions: [
      [22, restricted.droppedCapabilities],
      [25, unlessWindows(restricted.droppedCapabilities)],
    ],
  },
  // Unlike the baseline, the restricted level makes no exception for a pod in a user namespace.
  { level: "restricted", versions: [[35, baseline.procMount]] },
  { level: "restricted", versions: [[0, restricted.restrictedVolumes]] },
  {
    level: "restricted",
    versions: [
      [0, restricted.runAsNonRoot],
      [35, unlessUserNamespace(restricted.runAsNonRoot)],
    ],
  },
  {
    level: "restricted",
    versions: [
      [23, restricted.runAsUser],
      [35, unlessUserNamespace(restricted.runAsUser)],
    ],
  },
  {
    level: "restricted",
    versions: [
      [19, restricted.requiredSeccompProfile],
      [25, unlessWindows(restricted.requiredSeccompProfile)],
    ],
  },
  { level: "baseline", versions: [[0, compose.checkHostAccess]] },
  { level: "restricted", versions: [[0, compose.checkRootUser]] },
];

/** The pod's violations of the standard. */
export function violationsOf({ level, minor }: Standard, pod: CheckedPod): Violation[] {
  if (level === "privileged") return [];
  const version = minor === "latest" ? Number.MAX_VALUE : minor;
  return allChecks.flatMap(({ level: checkLevel, versions, replacedSinceMinor = Number.POSITIVE_INFINITY }) => {
    if (checkLevel === "restricted" && level === "baseline") return [];
    if (level === "restricted" && version >= replacedSinceMinor) return [];
    return versions.findLast(([since]) => since <= version)?.[1](pod) ?? [];
  });
}
