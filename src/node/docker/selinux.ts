/** Handles SELinux options when Docker runs without SELinux. Does no I/O. */

/** The SELinux types that disable confinement. */
const unconfinedTypes = new Set(["type:spc_t", "type:unconfined_t"]);

/**
 * Whether a label (such as "level:s0:c1,c2") requests confinement, which Docker without SELinux would silently ignore.
 * Node agents and storage drivers often set a label only to disable confinement, and that works on every host.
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
