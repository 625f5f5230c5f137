/** Finds the SELinux options that a node cannot apply. Does no I/O. */

/** The SELinux types that disable confinement. */
const unconfinedTypes = new Set(["type:spc_t", "type:unconfined_t"]);

/**
 * Whether an SELinux label (such as "level:s0:c1,c2") requests confinement. If Docker runs without SELinux, it silently
 * ignores such a request.
 *
 * Returns false for a label that only disables confinement, because that needs no SELinux support. Node agents and
 * storage drivers often set such labels.
 */
export function requestsConfinement(label: readonly string[]): boolean {
  if (label.some((part) => unconfinedTypes.has(part))) return false;
  return label.some((part) => part !== "level:s0");
}

/** Returns a warning for a container that requests confinement, if a part of the request has no effect. */
export function seLinuxWarning(
  label: readonly string[],
  changePolicy: string | undefined,
  hasSeLinux = false,
): string | undefined {
  if (!hasSeLinux)
    return (
      `seLinuxOptions (${label.join(", ")}) have no effect, because this node's Docker Engine runs without SELinux. ` +
      'To enforce them, choose a node where SELinux is enabled and daemon.json has "selinux-enabled": true'
    );
  if (changePolicy === undefined) return undefined;
  return `seLinuxChangePolicy: ${changePolicy} has no effect, because Wherry does not relabel volumes. Label them with chcon`;
}
