/**
 * Finds and configures the host's watchdog device for fencing. A separate process, the guard, opens the device and
 * keeps resetting its timer. If the guard hangs, the watchdog reboots the host.
 */
import { existsSync } from "node:fs";
import { readFile, realpath } from "node:fs/promises";
import { basename } from "node:path";
import { run } from "../../../../env/real/host/run_tool.ts";
import { watchdogSeconds } from "../guard.ts";

const toolTimeoutMs = 3000;
/** WDIOF_MAGICCLOSE. A driver without this flag stops the watchdog when the guard dies, instead of rebooting. */
const magicCloseFlag = 0x100;

/** Returns the path of a watchdog that resets the host after `watchdogSeconds`. Loads softdog if needed. */
export async function prepareWatchdog(device: string): Promise<string> {
  const unusableError = (cause: string) =>
    new Error(
      `the watchdog ${device} ${cause}. Name another device with "wherry up --watchdog-device", or accept fencing ` +
        'without a watchdog with "--watchdog-device none"',
    );
  // Ignore the tools' errors, because the checks below show whether they succeeded.
  const tryRun = (tool: string, ...args: string[]) => run(tool, args, "", toolTimeoutMs).catch(() => undefined);
  if (!existsSync(device)) await tryRun("modprobe", "softdog", `soft_margin=${watchdogSeconds}`, "soft_noboot=0");
  if (!existsSync(device)) throw unusableError("does not exist, and loading the softdog module did not create it");
  const path = await realpath(device);
  const sysfs = `/sys/class/watchdog/${path === "/dev/watchdog" ? "watchdog0" : basename(path)}`;
  if (!/^\/dev\/watchdog\d*$/.test(path) || !existsSync(sysfs)) throw unusableError("is not a watchdog device");
  const readAttribute = (name: string) => readFile(`${sysfs}/${name}`, "utf8").then(Number, () => undefined);
  if ((await readAttribute("nowayout")) === 1)
    throw unusableError("cannot be stopped (nowayout), so an upgrade would reboot");
  if ((((await readAttribute("options")) ?? magicCloseFlag) & magicCloseFlag) === 0)
    throw unusableError("stops if its process dies");
  // Run wdctl only if the timeout is wrong, because wdctl stops the watchdog as a side effect. If a guard is already
  // running, the host would then no longer reboot when that guard hangs.
  if ((await readAttribute("timeout")) !== watchdogSeconds)
    await tryRun("wdctl", "--settimeout", String(watchdogSeconds), path);
  const timeout = await readAttribute("timeout");
  if (timeout === undefined) throw unusableError(`does not report its timeout in ${sysfs}`);
  if (timeout !== watchdogSeconds)
    throw unusableError(
      `has a timeout of ${timeout} s, and wdctl could not set ${watchdogSeconds} s; another process may be using it`,
    );
  return path;
}

/** Says why `prepareWatchdog` would find no device. It loads no module and opens no device. */
export async function findWatchdogProblem(device: string): Promise<string | undefined> {
  if (existsSync(device)) return undefined;
  const dryRun = await run("modprobe", ["--dry-run", "softdog"], "", toolTimeoutMs).catch(() => undefined);
  return dryRun?.code === 0 ? undefined : `${device} does not exist, and the softdog module cannot be loaded`;
}
