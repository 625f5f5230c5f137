import { existsSync } from "node:fs";
import { readFile, rm, rmdir } from "node:fs/promises";
import { dirname, join } from "node:path";
import { run } from "./run_tool.ts";

/** The list of files that packaging/install.sh installed on this host, one path per line. */
const record = "/usr/local/share/wherry/installed";
/** Where `wherry doctor --fix` raises limits of the kernel. */
const kernelLimits = "/etc/sysctl.d/60-wherry.conf";

/** Files of the installation that are there; none when Wherry came in another way. `root`: the directory that stands for "/". */
export async function installedFiles(root = "/"): Promise<string[]> {
  const listed = (await readFile(join(root, record), "utf8").catch(() => "")).split("\n").filter((path) => path !== "");
  return listed.length === 0 ? [] : [...listed, kernelLimits].filter((path) => existsSync(join(root, path)));
}

/** Ends the service, for good; pods go on until somebody removes them. */
export async function stopService(): Promise<void> {
  if (existsSync("/run/systemd/system")) await run("systemctl", ["disable", "--now", "wherry"]);
}

/** Removes the files, and the directories that were made for them alone. A program that runs goes on: only its name is gone. */
export async function removeInstallation(root = "/"): Promise<void> {
  const files = await installedFiles(root);
  for (const path of [...files, record]) {
    await rm(join(root, path), { force: true });
    // Directories of the machine are not empty, or are wanted though they are: only those below share may go.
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
