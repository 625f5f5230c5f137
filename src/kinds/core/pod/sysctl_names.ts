/**
 * Converts a slash-separated sysctl name to the dot-separated form. Dots and slashes are swapped, because a segment may
 * contain a dot: "net/ipv4/conf/eth0.1/mtu" becomes "net.ipv4.conf.eth0/1.mtu".
 */
export function dottedSysctl(name: string): string {
  const separator = /[./]/.exec(name)?.[0];
  return separator === "/" ? name.replace(/[./]/g, (character) => (character === "/" ? "." : "/")) : name;
}

/**
 * Returns the kernel namespace of a sysctl, or undefined if it is not namespaced. Pods may set only namespaced sysctls.
 */
export function sysctlNamespace(name: string): "ipc" | "network" | undefined {
  if (name.startsWith("net.")) return "network";
  return /^(kernel\.(shm|msg)|kernel\.sem$|fs\.mqueue\.)/.test(name) ? "ipc" : undefined;
}
