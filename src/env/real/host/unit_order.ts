/** Detects a shutdown of the host, and keeps what the drain needs running during it. See server/shutdown/DESIGN.md. */
import { readdir, readFile } from "node:fs/promises";
import { run } from "./run_tool.ts";
import { removeRuntimeDropIns, runtimeUnits, writeRuntimeDropIns } from "./runtime_drop_ins.ts";

/** It has no hyphen, so it is not below `wherry.slice`, which has the limits of the node's reservations. */
export const containersSlice = "wherry_containers.slice";
const fileName = "50-wherry-shutdown.conf";
export const containersSliceDropIn = `${runtimeUnits}/${containersSlice}.d/${fileName}`;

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
    [`${containersSlice}.d`]: slice,
  };
}

export async function orderUnitsForShutdown(): Promise<void> {
  const wireGuardFiles = await readdir("/etc/wireguard").catch(() => []);
  await writeRuntimeDropIns(fileName, shutdownDropIns(await readFile("/proc/self/cgroup", "utf8"), wireGuardFiles));
}

export const removeShutdownDropIns = (): Promise<void> => removeRuntimeDropIns(fileName);
