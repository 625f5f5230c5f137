/** Handles SELinux options when Docker runs without SELinux. Pure. */

/** Types that stand for "not confined". */
const unconfined = new Set(["type:spc_t", "type:unconfined_t"]);

/**
 * Whether a label ("type:spc_t", "level:s0:c1,c2") asks for a protection, which an Engine without SELinux would leave out without a word. Agents and storage
 * drivers name one only to be rid of theirs: that wish is met everywhere.
 */
export function confines(label: readonly string[]): boolean {
  if (label.some((part) => unconfined.has(part))) return false;
  return label.some((part) => part !== "level:s0");
}

export function seLinuxUnsupportedMessage(label: readonly string[]): string {
  return (
    `seLinuxOptions (${label.join(", ")}) cannot be enforced, because this node's Docker Engine runs without SELinux. ` +
    'Remove them, or choose a node where SELinux is enabled and daemon.json has "selinux-enabled": true'
  );
}
