/** Handles SELinux options when Docker runs without SELinux. Does no I/O. */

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

export function seLinuxUnsupportedMessage(label: readonly string[]): string {
  return (
    `seLinuxOptions (${label.join(", ")}) cannot be enforced, because this node's Docker Engine runs without SELinux. ` +
    'Remove them, or choose a node where SELinux is enabled and daemon.json has "selinux-enabled": true'
  );
}
