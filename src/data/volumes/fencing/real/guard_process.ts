/**
 * Runs the fencing guard, a separate process that freezes pods whose volume lease has expired. Wherry and the guard
 * communicate through files (see guard_script.ts): Wherry writes the "orders", which give each pod's deadline, and the
 * guard writes its status.
 */
import { spawn } from "node:child_process";
import { createHash } from "node:crypto";
import { existsSync, mkdirSync, readFileSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { setPriority } from "node:os";
import { join, resolve } from "node:path";
import { type Clock, sleep } from "../../../../env/clock.ts";
import { describeError, type Log } from "../../../../env/log.ts";
import { podCgroup } from "../../../../node/docker/real/pod_cgroups.ts";
import type { Guard, GuardInstruction } from "../guard.ts";
import { guardScript } from "./guard_script.ts";

export interface GuardProcessOptions {
  /** The directory for the guard's files, from `guardDirectory`. */
  readonly directory: string;
  /**
   * Prepares the watchdog device and returns its path. Absent if the administrator has chosen to fence without a
   * watchdog.
   */
  readonly watchdog?: (() => Promise<string>) | undefined;
  /** Starts the guard in a systemd scope, so that the guard outlives Wherry's unit. */
  readonly usesSystemd: boolean;
  readonly clock: Clock;
  readonly log: Log;
}

interface GuardStatus {
  readonly result: string;
  readonly detail: string;
}

/**
 * If the guard does not confirm new orders within this time, it is killed and restarted. This is well below the
 * watchdog's timeout.
 */
const confirmTimeoutMs = 3000;
const pollMs = 50;
const bootIdPath = "/proc/sys/kernel/random/boot_id";

/** Returns the guard's directory, which is unique to the data directory and the current boot. */
export function guardDirectory(dataDir: string): string {
  const identity = `${resolve(dataDir)}\n${readTextOrEmpty(bootIdPath)}`;
  return `/run/wherry-fence-${createHash("sha256").update(identity).digest("hex").slice(0, 16)}`;
}

// File access is synchronous, because the files are on a tmpfs and a busy thread pool must not delay a lease renewal.
export class GuardProcess implements Guard {
  readonly #options: GuardProcessOptions;
  #watchdogPath: string | undefined;
  /** The pods that the guard may have frozen. */
  #possiblyFrozenPodUids: Set<string>;
  #sequence: number;

  constructor(options: GuardProcessOptions) {
    this.#options = options;
    const [header, ...lines] = this.#readOrders();
    this.#sequence = Number(header?.[1] ?? 0);
    this.#possiblyFrozenPodUids = new Set(lines.map(([, podUid = ""]) => podUid));
  }

  nowMs(): number {
    return Math.round(Number.parseFloat(readFileSync("/proc/uptime", "utf8")) * 1000);
  }

  bootId(): string {
    return readTextOrEmpty(bootIdPath).trim();
  }

  /** Returns the orders that were last written to the guard, or undefined if there is no orders file. */
  async readInheritedInstructions(): Promise<GuardInstruction[] | undefined> {
    const [header, ...lines] = this.#readOrders();
    if (header === undefined) return undefined;
    return lines
      .filter(([until]) => until !== "thaw")
      .map(([until, podUid = "", epochs = ""]) => ({
        podUid,
        epochs,
        // The file stores times in hundredths of a second.
        until: until === "kill" ? until : Number(until) * 10,
      }));
  }

  async canFreeze(podUid: string): Promise<boolean> {
    return cgroupsOf(podUid).some((path) => existsSync(`${path}/freezer.state`) || existsSync(`${path}/cgroup.freeze`));
  }

  async enforce(orders: readonly GuardInstruction[]): Promise<void> {
    try {
      this.#watchdogPath ??= (await this.#options.watchdog?.()) ?? "none";
    } catch (error) {
      // The watchdog is unavailable. Send the orders before throwing, because a guard that is already running still
      // needs the new deadlines.
      if (existsSync(this.#path("orders"))) await this.#send("run", orders);
      throw error;
    }
    const { result, detail } = await this.#send("run", orders);
    if (result !== "no-watchdog") return;
    // A guard from a version before 0.6.0 reports the cause only in its error file.
    const cause =
      (detail || readTextOrEmpty(this.#path("error"))).split(": ").at(-1) || "the guard did not report the cause";
    throw new Error(
      `cannot open the watchdog ${this.#watchdogPath}: ${cause}. If another process, such as systemd, uses it, name ` +
        'another device with "wherry up --watchdog-device"',
    );
  }

  async release(): Promise<void> {
    // A guard that has died leaves the watchdog counting down to a host reset. `#send` then starts a new guard, just to
    // stop the watchdog. That guard needs the watchdog's path, so read it from the header of the orders file.
    this.#watchdogPath ??= this.#readOrders()[0]?.[3];
    try {
      if (existsSync(this.#path("orders"))) await this.#send("exit", []);
    } finally {
      this.#watchdogPath = undefined;
    }
    rmSync(this.#options.directory, { recursive: true, force: true });
  }

  #path(name: string): string {
    return join(this.#options.directory, name);
  }

  #readOrders(): string[][] {
    const text = readTextOrEmpty(this.#path("orders"));
    return text === "" ? [] : text.split("\n").map((line) => line.split(" "));
  }

  #replaceFile(name: string, text: string): void {
    mkdirSync(this.#options.directory, { recursive: true, mode: 0o700 });
    writeFileSync(this.#path(`${name}.new`), text, { mode: 0o600 });
    renameSync(this.#path(`${name}.new`), this.#path(name));
  }

  /** Writes the orders, starting the guard if necessary, and returns the guard's status for them. */
  async #send(action: "run" | "exit", orders: readonly GuardInstruction[]): Promise<GuardStatus> {
    const { usesSystemd, log } = this.#options;
    const guardedPodUids = new Set(orders.map(({ podUid }) => podUid));
    const lines = [
      `1 ${++this.#sequence} ${action} ${this.#watchdogPath ?? "none"}`,
      ...orders.map(({ podUid, epochs, until }) =>
        orderLine(until === "kill" ? until : String(Math.floor(until / 10)), podUid, epochs),
      ),
      ...[...this.#possiblyFrozenPodUids]
        .filter((podUid) => !guardedPodUids.has(podUid))
        .map((podUid) => orderLine("thaw", podUid, "-")),
    ];
    this.#possiblyFrozenPodUids = new Set([...this.#possiblyFrozenPodUids, ...guardedPodUids]);
    this.#replaceFile("orders", `${lines.join("\n")}\n`);
    let status = await this.#awaitConfirmation(action, () => this.#pid() !== undefined);
    // If no guard has confirmed the orders, start a new guard. Try a systemd scope first, and fall back to a plain
    // child process. Unlike a scope, a child process gets SIGTERM when Wherry's unit stops. That is still safe, because
    // on SIGTERM the guard freezes the pods without waiting for their leases to expire.
    for (const inSystemdScope of usesSystemd ? [true, false] : [false]) {
      if (status !== undefined) break;
      const unresponsivePid = this.#pid();
      if (unresponsivePid !== undefined) {
        log.warn("the fencing guard does not respond; replacing it", { pid: unresponsivePid });
        process.kill(unresponsivePid, "SIGKILL");
      }
      status = await this.#awaitConfirmation(action, this.#start(inSystemdScope));
    }
    if (status === undefined) throw new Error("the guard process did not start; check that bash is installed");
    this.#possiblyFrozenPodUids = guardedPodUids;
    return status;
  }

  /**
   * Waits for the guard to confirm the latest orders. Returns undefined if the guard is not running or does not
   * respond.
   */
  async #awaitConfirmation(action: "run" | "exit", isRunning: () => boolean): Promise<GuardStatus | undefined> {
    const { clock } = this.#options;
    let status: GuardStatus | undefined;
    // Count polls instead of elapsed time, so that a pause of this process does not look like a hung guard.
    for (let poll = 0; poll < confirmTimeoutMs / pollMs; poll++) {
      const wasRunning = isRunning();
      const [sequence, result = "", ...detail] = readTextOrEmpty(this.#path("status")).split(" ");
      if (Number(sequence) === this.#sequence && (action === "run" || result === "ok"))
        status = { result, detail: detail.join(" ") };
      // Keep polling after "no-watchdog", because the device stays busy briefly after the previous guard was killed.
      if (status !== undefined && status.result !== "no-watchdog") return status;
      if (!wasRunning) return undefined;
      await sleep(clock, pollMs);
    }
    return status;
  }

  /** Returns the PID of the running guard. The command line is checked too, because the PID may have been reused. */
  #pid(): number | undefined {
    const pid = Number(readTextOrEmpty(this.#path("pid")));
    return pid > 1 && readTextOrEmpty(`/proc/${pid}/cmdline`).split("\0")[1] === this.#path("guard.sh")
      ? pid
      : undefined;
  }

  /** Starts the guard. Returns a function that reports whether the new process is still running. */
  #start(inSystemdScope: boolean): () => boolean {
    const { directory, clock, log } = this.#options;
    this.#replaceFile("guard.sh", guardScript);
    const unit = `--unit=wherry-fence-${process.pid}-${Math.round(clock.now())}.scope`;
    const systemdRunCommand = [
      "systemd-run",
      "--scope",
      "--quiet",
      "--collect",
      unit,
      "--description=Wherry's fencing guard",
      "--",
    ];
    const [program = "", ...args] = [
      ...(inSystemdScope ? systemdRunCommand : []),
      "bash",
      this.#path("guard.sh"),
      directory,
    ];
    const env = { PATH: process.env.PATH ?? "/usr/bin:/bin" };
    const child = spawn(program, args, { detached: true, stdio: "ignore", cwd: "/", env });
    let isRunning = true;
    for (const event of ["error", "exit"])
      child.on(event, () => {
        isRunning = false;
      });
    child.unref();
    try {
      if (child.pid !== undefined) {
        setPriority(child.pid, -20);
        writeFileSync(`/proc/${child.pid}/oom_score_adj`, "-1000");
      }
    } catch (error) {
      log.debug("cannot raise the fencing guard's priority", { error: describeError(error) });
    }
    return () => isRunning;
  }
}

/**
 * Cleans up a guard that is left over after a crash: kills the guarded pods, and then stops the guard. Used when
 * uninstalling Wherry.
 */
export async function removeGuard(dataDir: string, clock: Clock, log: Log): Promise<void> {
  const guard = new GuardProcess({ directory: guardDirectory(dataDir), usesSystemd: false, clock, log });
  const orders = await guard.readInheritedInstructions();
  if (orders === undefined) return;
  await guard.enforce(orders.map((order) => ({ ...order, until: "kill" })));
  await guard.release();
}

function orderLine(until: string, podUid: string, epochs: string): string {
  if (!/^[\w-]+$/.test(podUid) || !/^\S+$/.test(epochs)) throw new Error(`cannot guard a pod with the UID "${podUid}"`);
  return [until, podUid, epochs, ...cgroupsOf(podUid)].join(" ");
}

/** Returns the two possible paths of the pod's parent cgroup: for the cgroupfs driver and for the systemd driver. */
function cgroupsOf(podUid: string): string[] {
  const root = existsSync("/sys/fs/cgroup/freezer/cgroup.procs") ? "/sys/fs/cgroup/freezer" : "/sys/fs/cgroup";
  return [`${root}${podCgroup("cgroupfs", podUid)}`, `${root}/wherry.slice/${podCgroup("systemd", podUid)}`];
}

/** Returns the file's trimmed content, or "" if it cannot be read. */
function readTextOrEmpty(path: string): string {
  try {
    return readFileSync(path, "utf8").trim();
  } catch {
    return "";
  }
}
