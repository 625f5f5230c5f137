/** Creates this process's `NodeInstallation`, the object that upgrades Wherry on this node. */
import { readFile } from "node:fs/promises";
import { uptime } from "node:os";
import { realClock } from "../../../env/real/clock.ts";
import { whyNotReplaceable } from "./executable.ts";
import { type InstallationOptions, NodeInstallation } from "./installation.ts";

interface ProcessOptions extends Pick<InstallationOptions, "dataDir" | "version" | "print" | "lock"> {
  /**
   * Returns why the settings forbid an upgrade, or undefined if they allow it. `isCompiled` is false if Wherry runs
   * from source instead of as a single executable.
   */
  readonly whyUpgradeForbidden: (isCompiled: boolean) => string | undefined;
}

export function installationOfProcess({ whyUpgradeForbidden, ...options }: ProcessOptions): NodeInstallation {
  const executable = process.execPath;
  const installation = new NodeInstallation({
    ...options,
    executable,
    args: process.argv.slice(2),
    runningPath: "/proc/self/exe",
    bootId,
    uptimeMs: () => uptime() * 1000,
    clock: realClock,
    findBlocker: async () => whyUpgradeForbidden(import.meta.url.includes("$bunfs")) ?? whyNotReplaceable(executable),
    replaceProcess: (path, args) => process.execve?.(path, [path, ...args], process.env),
  });
  process.on("exit", (code) => installation.beforeExit(code));
  return installation;
}

/**
 * Returns an ID that changes with every reboot. It combines the kernel's boot ID with the start time of PID 1. The boot
 * ID alone is not enough, because it does not change when a system container (such as LXC) restarts.
 */
async function bootId(): Promise<string> {
  const read = (path: string) => readFile(path, "utf8").catch(() => "");
  const initStat = await read("/proc/1/stat");
  const startTime = initStat.slice(initStat.lastIndexOf(")") + 2).split(" ")[19] ?? "";
  return `${(await read("/proc/sys/kernel/random/boot_id")).trim()} ${startTime}`;
}
