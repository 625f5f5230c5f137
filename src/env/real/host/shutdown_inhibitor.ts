/**
 * Detects a host shutdown through systemd-logind, and delays it with an inhibitor lock. Implements the interface in
 * node/host.ts.
 */
import { execFile, spawn } from "node:child_process";
import { existsSync } from "node:fs";
import { mkdir, rm, writeFile } from "node:fs/promises";
import { basename, dirname, join } from "node:path";
import { promisify } from "node:util";
import { type Clock, sleep } from "../../clock.ts";
import { describeError, type Log } from "../../log.ts";

const run = (program: string, args: readonly string[]) => promisify(execFile)(program, args, { timeout: 10_000 });
const logindManager = ["org.freedesktop.login1", "/org/freedesktop/login1", "org.freedesktop.login1.Manager"] as const;
const dbusMatchRule = `type='signal',interface='${logindManager[2]}',member='PrepareForShutdown'`;
/**
 * The logind drop-in file that sets the maximum shutdown delay. The last drop-in in sort order wins. The "zz" prefix
 * makes this file override "unattended-upgrades-logind-maxdelay.conf", which would limit the delay to 30 seconds.
 */
export const logindDropInPath = "/etc/systemd/logind.conf.d/zz-wherry.conf";
/** The path of the same drop-in file in versions before 0.2.1. */
export const oldLogindDropInPath = "/etc/systemd/logind.conf.d/99-wherry.conf";
const maxReloadChecks = 10;
const reloadCheckIntervalMs = 200;
const retryMs = 10_000;

export interface ShutdownInhibitorOptions {
  readonly clock: Clock;
  readonly log: Log;
  /** A path that exists only if systemd is the init system. */
  readonly systemdMarkerPath?: string;
  /** The path of the logind drop-in file to write. */
  readonly dropInPath?: string;
}

export function createShutdownInhibitor({
  clock,
  log,
  systemdMarkerPath = "/run/systemd/system",
  dropInPath = logindDropInPath,
}: ShutdownInhibitorOptions) {
  async function maxDelaySeconds(): Promise<number> {
    const { stdout } = await run("busctl", ["get-property", ...logindManager, "InhibitDelayMaxUSec"]);
    const micros = /^t (\d+)/.exec(stdout)?.[1];
    if (micros === undefined) throw new Error(`unexpected InhibitDelayMaxUSec from logind: ${stdout.trim()}`);
    return Math.floor(Number(micros) / 1e6);
  }

  /**
   * Raises logind's limit on the shutdown delay, which is five seconds by default. Resolves to the limit that is in
   * effect afterwards.
   */
  async function raiseDelayLimit(seconds: number): Promise<number> {
    let limitSeconds = await maxDelaySeconds();
    if (limitSeconds >= seconds) return limitSeconds;
    await mkdir(dirname(dropInPath), { recursive: true });
    await writeFile(dropInPath, `[Login]\nInhibitDelayMaxSec=${seconds}\n`);
    await rm(join(dirname(dropInPath), basename(oldLogindDropInPath)), { force: true });
    await run("systemctl", ["kill", "--signal=HUP", "systemd-logind"]);
    for (let check = 0; check < maxReloadChecks; check++) {
      limitSeconds = await maxDelaySeconds();
      if (limitSeconds >= seconds) return limitSeconds;
      await sleep(clock, reloadCheckIntervalMs);
    }
    log.warn(
      `logind delays a shutdown by ${limitSeconds} s at most, not ${seconds} s, so pods get less time. Another file ` +
        'overrides InhibitDelayMaxSec: find it with "systemd-analyze cat-config systemd/logind.conf"',
    );
    return limitSeconds;
  }

  /** Resolves when the host begins to shut down. Throws if the D-Bus signal cannot be monitored. */
  async function waitForPrepareForShutdown(signal: AbortSignal): Promise<void> {
    const monitor = spawn("busctl", ["monitor", "--match", dbusMatchRule], { stdio: ["ignore", "pipe", "ignore"] });
    const stop = () => monitor.kill();
    signal.addEventListener("abort", stop, { once: true });
    try {
      await new Promise<void>((resolve, reject) => {
        monitor.stdout.on("data", (bytes: Buffer) => {
          if (/BOOLEAN true/.test(bytes.toString())) resolve();
        });
        monitor.once("error", reject);
        monitor.once("exit", (code) => reject(new Error(`busctl monitor exited with code ${code}`)));
      });
    } finally {
      signal.removeEventListener("abort", stop);
      monitor.kill();
    }
  }

  return {
    /**
     * Waits until the host begins to shut down, and delays the shutdown by up to `seconds`. Resolves to the delay that
     * logind allows, and a function that lets the shutdown continue.
     */
    async waitForShutdown(
      seconds: number,
      signal: AbortSignal,
    ): Promise<{ readonly seconds: number; release(): void } | undefined> {
      if (!existsSync(systemdMarkerPath)) {
        log.warn(
          "cannot detect a host shutdown because systemd is not running; pods will not be terminated gracefully at shutdown",
        );
        return undefined;
      }
      while (!signal.aborted) {
        const why = "Wherry needs time to terminate pods";
        const lockArgs = ["--what=shutdown", "--mode=delay", "--who=wherry", `--why=${why}`, "cat"];
        // The lock is held until `cat` exits, which it does when its input is closed.
        const lock = spawn("systemd-inhibit", lockArgs, { stdio: ["pipe", "ignore", "ignore"] });
        lock.on("error", () => undefined);
        lock.stdin.on("error", () => undefined);
        try {
          const initialLimitSeconds = await raiseDelayLimit(seconds);
          await waitForPrepareForShutdown(signal);
          // Read the limit again, because other software may have changed it in the meantime.
          const limitSeconds = await maxDelaySeconds().catch(() => initialLimitSeconds);
          return { seconds: Math.min(seconds, limitSeconds), release: () => lock.stdin.end() };
        } catch (error) {
          lock.stdin.end();
          if (signal.aborted) break;
          log.warn("cannot watch for a host shutdown; retrying", { error: describeError(error) });
          await sleep(clock, retryMs, signal);
        }
      }
      return undefined;
    },
  };
}
