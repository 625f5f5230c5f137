/** The sysctls that a pod may set: those that are namespaced and cannot harm other pods. Does no I/O. */
import type { PodSpec } from "../../kinds/core/pod/spec.ts";
import { dottedSysctl, sysctlNamespace } from "../../kinds/core/pod/sysctl_names.ts";
import type { DeepReadonly } from "../../kinds/schema.ts";

const safeSysctls: ReadonlySet<string> = new Set([
  "kernel.shm_rmid_forced",
  "net.ipv4.ip_local_port_range",
  "net.ipv4.tcp_syncookies",
  "net.ipv4.ping_group_range",
  "net.ipv4.ip_unprivileged_port_start",
  "net.ipv4.ip_local_reserved_ports",
  "net.ipv4.tcp_keepalive_time",
  "net.ipv4.tcp_fin_timeout",
  "net.ipv4.tcp_keepalive_intvl",
  "net.ipv4.tcp_keepalive_probes",
  "net.ipv4.tcp_rmem",
  "net.ipv4.tcp_wmem",
  "net.ipv4.tcp_slow_start_after_idle",
  "net.ipv4.tcp_notsent_lowat",
]);

/**
 * Patterns that match every sysctl that is scoped to a Linux namespace. Pods of Docker Compose services may set these
 * sysctls, because Docker allows them.
 *
 * This does not weaken Pod Security. If the baseline level is enforced, admission still rejects unsafe sysctls. If no
 * level is enforced, users can already run privileged pods.
 */
export const dockerSysctls = ["net.*", "kernel.shm*", "kernel.msg*", "kernel.sem", "fs.mqueue.*"];

/**
 * Returns the error message for the pod's first forbidden sysctl, if any. `allowedUnsafeSysctls` are allowed in
 * addition to the safe sysctls. Each entry is a name, or a prefix followed by "*".
 */
export function forbiddenSysctlMessage(
  spec: DeepReadonly<PodSpec>,
  allowedUnsafeSysctls: readonly string[],
): string | undefined {
  const isAllowed = (name: string) =>
    safeSysctls.has(name) ||
    allowedUnsafeSysctls.some((pattern) =>
      pattern.endsWith("*") ? name.startsWith(pattern.slice(0, -1)) : name === dottedSysctl(pattern),
    );
  for (const { name: originalName } of spec.securityContext?.sysctls ?? []) {
    const name = dottedSysctl(originalName);
    const errorMessage = (reason: string) => `forbidden sysctl: "${originalName}" ${reason}`;
    if (!isAllowed(name)) return errorMessage("not allowlisted");
    const namespace = sysctlNamespace(name);
    if (namespace === "network" && spec.hostNetwork) return errorMessage("not allowed with host net enabled");
    if (namespace === "ipc" && spec.hostIPC) return errorMessage("not allowed with host ipc enabled");
  }
  return undefined;
}
