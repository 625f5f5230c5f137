/** Detects a shutdown of the host, and keeps what the drain needs running during it. See server/shutdown/DESIGN.md. */
import { mkdir, readdir, readFile, rm, rmdir, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { run, runOrThrow } from "./run_tool.ts";

const runtimeUnits = "/run/systemd/system";
const fileName = "50-wherry-shutdown.conf";

/** Asks again if there is no answer, because the SIGTERM that stops a unit also kills a child that has just started. */
export async function isHostShuttingDown(): Promise<boolean> {
  for (let attempt = 0; attempt < 3; attempt++) {
    const result = await run("systemctl", ["is-system-running"], "", 2000).catch(() => undefined);
    if (result?.code !== -1) return result?.stdout.trim() === "stopping";
  }
  return false;
}

/** Returns the drop-ins by their directory, or none if the process is not in a system service. */
export function shutdownDropIns(cgroups: string, wireGuardFiles: readonly string[]): Record<string, string> {
  const unit = /^\d+:(?:name=systemd)?:\/system\.slice\/(?:[^/\n]+\.slice\/)*([^/\n]+\.service)$/m.exec(cgroups)?.[1];
  if (unit === undefined) return {};
  const interfaces = wireGuardFiles.flatMap((file) => /^([\w.-]{1,15})\.conf$/.exec(file)?.[1] ?? []).sort();
  const tunnels = ["tailscaled.service", ...interfaces.map((name) => `wg-quick@${name}.service`)];
  // A slice would otherwise stop at once, and take the containers in it along.
  const slice = "[Unit]\nDefaultDependencies=no\n";
  return {
    [`${unit}.d`]: `[Unit]\nAfter=${tunnels.join(" ")}\n`,
    "wherry-.scope.d": `[Unit]\nBefore=${unit}\n`,
    "wherry.slice.d": slice,
    "wherry-.slice.d": slice,
  };
}

/** The drop-ins also reach the scopes and slices that are running already. */
export async function orderUnitsForShutdown(): Promise<void> {
  const wireGuardFiles = await readdir("/etc/wireguard").catch(() => []);
  const dropIns = shutdownDropIns(await readFile("/proc/self/cgroup", "utf8"), wireGuardFiles);
  let hasChanged = false;
  for (const [directory, text] of Object.entries(dropIns)) {
    const path = join(runtimeUnits, directory, fileName);
    if ((await readFile(path, "utf8").catch(() => "")) === text) continue;
    await mkdir(join(runtimeUnits, directory), { recursive: true, mode: 0o755 });
    await writeFile(path, text, { mode: 0o644 });
    hasChanged = true;
  }
  if (hasChanged) await runOrThrow("systemctl", ["daemon-reload"]);
}

export async function removeShutdownDropIns(): Promise<void> {
  for (const directory of await readdir(runtimeUnits).catch(() => []))
    await rm(join(runtimeUnits, directory, fileName))
      .then(() => rmdir(join(runtimeUnits, directory)))
      .catch(() => undefined);
}
