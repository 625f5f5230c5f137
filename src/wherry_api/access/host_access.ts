/** Describes what a pod gets from its server, in words that complete "the service would get ...". */
import { fieldOf, listAt } from "../../lib/record.ts";

const defaultCapability =
  /^(AUDIT_WRITE|CHOWN|DAC_OVERRIDE|FOWNER|FSETID|KILL|MKNOD|NET_BIND_SERVICE|SET(FCAP|GID|PCAP|UID)|SYS_CHROOT)$/;

export const deviceAccess = "the server's devices or raised limits";

export const containersOfSpec = (spec: unknown): unknown[] =>
  ["initContainers", "containers", "ephemeralContainers"].flatMap((key) => listAt(spec, key));

/** `template` is a pod or a pod template. */
export function privilegesOf(template: unknown): string[] {
  const spec = fieldOf(template, "spec");
  const privileges = [...containersOfSpec(spec), spec].flatMap((holder) => {
    const security = (...path: string[]) => fieldOf(holder, "securityContext", ...path);
    const hasOtherProfile = (key: string) => (security(key, "type") ?? "RuntimeDefault") !== "RuntimeDefault";
    return [
      security("privileged") && "full control of the server (privileged)",
      ...listAt(security("capabilities"), "add").map(
        (name) => !defaultCapability.test(String(name)) && `the capability ${name}`,
      ),
      hasOtherProfile("seccompProfile") && "another seccomp profile",
      hasOtherProfile("appArmorProfile") && "another AppArmor profile",
      security("seLinuxOptions") && "other SELinux labels",
      security("procMount") === "Unmasked" && "an unmasked /proc",
    ];
  });
  // A service's labels become annotations.
  const annotations = Object.keys(fieldOf(template, "metadata", "annotations") ?? {});
  return [
    ...privileges,
    fieldOf(spec, "hostNetwork") && "the server's network",
    fieldOf(spec, "hostPID") && "the server's processes",
    fieldOf(spec, "hostIPC") && "the server's shared memory",
    ...annotations.map((key) => /\.security\.\w+\.kubernetes\.io\//.test(key) && `the security label ${key}`),
  ].filter((access) => typeof access === "string");
}

/** Returns undefined unless the volume is a share, or a path of the server other than its time zone or randomness. */
export function hostStorageOf(spec: unknown, volume: unknown): string | undefined {
  const [name, hostPath, nfs] = ["name", "hostPath", "nfs"].map((key) => fieldOf(volume, key));
  if (nfs) return `the share ${fieldOf(nfs, "server")}:${fieldOf(nfs, "path")}`;
  if (!hostPath) return undefined;
  const path = String(fieldOf(hostPath, "path"));
  const isWritten = containersOfSpec(spec)
    .flatMap((container) => listAt(container, "volumeMounts"))
    .some((mount) => fieldOf(mount, "name") === name && !fieldOf(mount, "readOnly"));
  if (!isWritten && /^\/(etc\/(localtime|timezone)|dev\/urandom)$/.test(path)) return undefined;
  return pathAccess(path, isWritten);
}

export const pathAccess = (path: string, isWritten: boolean): string =>
  `${isWritten ? "write" : "read"} access to the server's ${path}`;
