import { existsSync } from "node:fs";
import { readFile, rm, rmdir } from "node:fs/promises";
import { dirname, join } from "node:path";
import { run } from "./run_tool.ts";

/** The list of files that packaging/install.sh installed on this host, one path per line. */
const installedListPath = "/usr/local/share/wherry/installed";
/** The files that `wherry doctor --fix` creates. */
const hostSettingsFiles = [
  "/etc/sysctl.d/60-wherry.conf",
  "/etc/tmpfiles.d/wherry-huge-pages.conf",
  "/etc/systemd/system/docker.service.d/wherry-memory.conf",
  "/etc/systemd/system/containerd.service.d/wherry-memory.conf",
];

/**
 * The installed files that still exist. Empty unless Wherry was installed by install.sh or the Debian package. `root`
 * is prefixed to every path.
 */
export async function installedFiles(root = "/"): Promise<string[]> {
  const listed = (await readFile(join(root, installedListPath), "utf8").catch(() => ""))
    .split("\n")
    .filter((path) => path !== "");
  return listed.length === 0 && !isDebianPackageInstalled(root)
    ? []
    : [...listed, ...hostSettingsFiles].filter((path) => existsSync(join(root, path)));
}

/** Whether the Debian package is installed. If so, only dpkg may remove the package's files. */
export function isDebianPackageInstalled(root = "/"): boolean {
  return ["/var/lib/dpkg/info/wherry.list", "/usr/bin/wherry"].every((path) => existsSync(join(root, path)));
}

/** Stops and disables a systemd unit. Pods keep running. Throws if the unit could still start at the next boot. */
export async function stopAndDisableUnit(unit: string): Promise<void> {
  if (!existsSync("/run/systemd/system")) return;
  const { code, stderr } = await run("systemctl", ["disable", "--now", unit], "", stopTimeoutMs);
  if (code !== 0 && (await run("systemctl", ["is-enabled", unit])).code === 0)
    throw new Error(`cannot disable ${unit}, so its node was not removed: ${stderr.trim()}`);
}

/** The timeout for stopping a unit. It is longer than systemd's default stop timeout. */
const stopTimeoutMs = 120_000;

/** Removes the installed files, and the directories that are then empty. This does not stop a running executable. */
export async function removeInstallation(root = "/"): Promise<void> {
  const files = await installedFiles(root);
  for (const path of [...files, installedListPath]) {
    await rm(join(root, path), { force: true });
    // Remove empty parent directories, but only below /usr/local/share. The system needs directories such as
    // /usr/local/bin even if they are empty.
    for (let directory = dirname(path); directory.startsWith("/usr/local/share/"); directory = dirname(directory))
      if (
        !(await rmdir(join(root, directory)).then(
          () => true,
          () => false,
        ))
      )
        break;
  }
  if (root === "/" && existsSync("/run/systemd/system")) await run("systemctl", ["daemon-reload"]);
}
