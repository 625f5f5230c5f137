/** systemd drop-ins in /run. They reach units that are already running, whichever release installed them. */
import { mkdir, readdir, readFile, rm, rmdir, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { runOrThrow } from "./run_tool.ts";

export const runtimeUnits = "/run/systemd/system";

/** `dropIns` has the text of each file by its directory. systemd is reloaded only if a file has changed. */
export async function writeRuntimeDropIns(fileName: string, dropIns: Readonly<Record<string, string>>): Promise<void> {
  const written: string[] = [];
  for (const [directory, text] of Object.entries(dropIns)) {
    const path = join(runtimeUnits, directory, fileName);
    if ((await readFile(path, "utf8").catch(() => "")) === text) continue;
    await mkdir(join(runtimeUnits, directory), { recursive: true, mode: 0o755 });
    await writeFile(path, text, { mode: 0o644 });
    written.push(path);
  }
  if (written.length === 0) return;
  await runOrThrow("systemctl", ["daemon-reload"]).catch(async (error: unknown) => {
    // Otherwise the next call would take the files for applied.
    for (const path of written) await rm(path, { force: true });
    throw error;
  });
}

export async function removeRuntimeDropIns(fileName: string): Promise<void> {
  for (const directory of await readdir(runtimeUnits).catch(() => []))
    await rm(join(runtimeUnits, directory, fileName))
      .then(() => rmdir(join(runtimeUnits, directory)))
      .catch(() => undefined);
}
