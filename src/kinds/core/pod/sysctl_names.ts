/** Converts a sysctl name with slashes to dots: "net/ipv4/conf/eth0.1/mtu" becomes "net.ipv4.conf.eth0/1.mtu". */
export function dottedSysctl(name: string): string {
  const separator = /[./]/.exec(name)?.[0];
  return separator === "/" ? name.replace(/[./]/g, (one) => (one === "/" ? "." : "/")) : name;
}

/** The kernel namespace of a sysctl. Undefined if the sysctl is not namespaced, so that pods may not set it. */
export function sysctlNamespace(name: string): "ipc" | "network" | undefined {
  if (name.startsWith("net.")) return "network";
  return /^(kernel\.(shm|msg)|kernel\.sem$|fs\.mqueue\.)/.test(name) ? "ipc" : undefined;
}
