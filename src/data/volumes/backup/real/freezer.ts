/**
 * Freezes containers with `docker pause`. A separate "guard" process thaws (unpauses) them if Wherry crashes or hangs.
 */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { readFile, rename, rm, writeFile } from "node:fs/promises";
import { sleep } from "../../../../env/clock.ts";
import { describeError } from "../../../../env/log.ts";
import type { RuntimeStream } from "../../../../node/container/runtime.ts";
import { DockerConnection } from "../../../../node/docker/real/connection.ts";
import { BackupError } from "../../../backup/backup_error.ts";
import type { Freezer } from "../freezer.ts";
import { awaitAll, dockerGraceMs, isPaused, scheduleCgroupThaw, type ThawOptions, thawContainers } from "./thaw.ts";

export interface FreezerOptions extends ThawOptions {
  /** The file that lists the containers while they are frozen. */
  readonly statePath: string;
  /** The command that runs `thawContainers` in a new process. The Docker host and the container IDs are appended. */
  readonly thawCommand: { readonly executable: string; readonly args: readonly string[] };
}

const guardMarginSeconds = 10;
const pauseAttempts = 5;
/** After this long, the guard takes over. */
const thawRetryMs = 30_000;
const maxExecWaitMs = 10_000;
/**
 * How long `wasPausedSince` remembers a pause. The kubelet uses it to find out whether a container was paused during a
 * failed probe, and then retries the probe. An hour is enough, because no probe runs that long.
 */
const thawHistoryMs = 3_600_000;
/**
 * The guard's shell script, which waits and then runs the thaw command:
 * - `trap` ignores SIGTERM, which systemd sends to the remaining processes of a crashed service.
 * - `cat` blocks until the timeout, or until Wherry exits, which closes the guard's standard input.
 * - `sleep 1` lets an in-flight pause request reach Docker first.
 */
const guardScript = `trap '' TERM HUP INT; timeout --foreground -s KILL "$0" cat >/dev/null; sleep 1; exec "$@"`;

/** With cgroups v1, runc gives up if a busy container takes long to freeze, and leaves it running. */
async function pause(docker: DockerConnection, id: string): Promise<unknown> {
  for (let attempt = 1; ; attempt++)
    try {
      return await docker.request("POST", `/containers/${id}/pause`);
    } catch (error) {
      if (attempt === pauseAttempts || !describeError(error).includes("unable to freeze")) throw error;
    }
}

export function dockerFreezer(options: FreezerOptions): Freezer {
  const { dockerHost, clock, statePath, thawCommand } = options;
  /** The execs that have not ended, with their containers. */
  const execs = new Map<Promise<RuntimeStream>, string>();
  /** The containers that a guard is still thawing. It would cut a new freeze short. */
  const leftToGuard = new Set<string>();
  /** For each container that is being frozen, a promise that resolves when it is thawed. */
  const pendingThaws = new Map<string, Promise<void>>();
  /** The containers that this process has paused, and has not thawed. */
  const pausedByThisProcess = new Set<string>();
  const thawedAtMs = new Map<string, number>();
  let lastSave = Promise.resolve();

  function saveState(): Promise<void> {
    const save = async () => {
      if (pausedByThisProcess.size === 0) return rm(statePath, { force: true });
      await writeFile(`${statePath}.new`, JSON.stringify([...pausedByThisProcess]));
      await rename(`${statePath}.new`, statePath);
    };
    lastSave = lastSave.then(save, save);
    return lastSave;
  }

  async function startGuard(ids: readonly string[], limitMs: number) {
    const seconds = String(Math.ceil(limitMs / 1000) + guardMarginSeconds);
    const args = ["-c", guardScript, seconds, thawCommand.executable, ...thawCommand.args, dockerHost, ...ids];
    const guard = spawn("sh", args, { detached: true, stdio: ["pipe", "ignore", "ignore"] });
    await once(guard, "spawn");
    return guard;
  }

  /** An exec that is frozen while it starts holds a lock in containerd, for which Docker's unpause then waits. */
  async function untilExecsHaveStarted(ids: readonly string[]): Promise<void> {
    const starts = [...execs].filter(([, id]) => ids.includes(id)).map(async ([exec]) => (await exec).untilStarted?.());
    const done = new AbortController();
    await Promise.race([Promise.allSettled(starts), sleep(clock, maxExecWaitMs, done.signal)]);
    done.abort();
  }

  async function thaw(ids: readonly string[], guard: Awaited<ReturnType<typeof startGuard>>): Promise<number> {
    const forget = () => {
      for (const id of ids) pausedByThisProcess.delete(id);
      return saveState();
    };
    const count = await thawContainers(options, ids, thawRetryMs).catch((error: unknown) => {
      if (guard.exitCode === null && guard.signalCode === null) for (const id of ids) leftToGuard.add(id);
      guard.once("exit", (code) => {
        for (const id of ids) leftToGuard.delete(id);
        if (code === 0) forget().catch(() => undefined);
      });
      // Closing its standard input makes the guard retry.
      guard.stdin.destroy();
      throw new BackupError(`Docker did not confirm the thaw of the pods: check Docker (${describeError(error)})`);
    });
    guard.kill("SIGKILL");
    guard.stdin.destroy();
    await forget();
    return count;
  }

  async function freeze<T>(containerIds: readonly string[], limitMs: number, work: () => Promise<T>): Promise<T> {
    if (containerIds.some((id) => leftToGuard.has(id)))
      throw new BackupError("Docker has not confirmed the previous thaw of the pods: check Docker");
    await untilExecsHaveStarted(containerIds);
    const docker = new DockerConnection(dockerHost, clock);
    // A container that a user has paused stays paused.
    const wasPaused = await Promise.all(containerIds.map((id) => isPaused(docker, id)));
    const ids = containerIds.filter((id, index) => !wasPaused[index] || pausedByThisProcess.has(id));
    const guard = await startGuard(ids, limitMs);
    const overrun = scheduleCgroupThaw(options, ids, limitMs + dockerGraceMs);
    for (const id of ids) pausedByThisProcess.add(id);
    const result = await saveState()
      .then(() => awaitAll(ids.map((id) => pause(docker, id))))
      .then(work)
      .finally(overrun.cancel)
      .catch(async (error: unknown) => {
        await thaw(ids, guard);
        throw error;
      });
    if ((await thaw(ids, guard)) < ids.length || overrun.hasRun())
      throw new BackupError("a container was thawed or stopped while it was frozen");
    return result;
  }

  return {
    untilUnpaused: (id) => pendingThaws.get(id),
    wasPausedSince: (id, sinceMs) =>
      pendingThaws.has(id) || (thawedAtMs.get(id) ?? Number.NEGATIVE_INFINITY) >= sinceMs,

    async startExec(id, start) {
      while (pendingThaws.has(id)) await pendingThaws.get(id);
      const exec = start();
      execs.set(exec, id);
      const forget = () => execs.delete(exec);
      // An exec that has timed out may still be starting.
      exec.then((stream) => stream.exitCode.catch(() => stream.untilStarted?.())).then(forget, forget);
      return exec;
    },

    async whileFrozen(ids, limitMs, work) {
      while (ids.some((id) => pendingThaws.has(id))) await Promise.all(ids.map((id) => pendingThaws.get(id)));
      const { promise, resolve } = Promise.withResolvers<void>();
      for (const id of ids) pendingThaws.set(id, promise);
      try {
        return await freeze(ids, limitMs, work);
      } finally {
        const nowMs = clock.monotonicMs();
        for (const [id, atMs] of thawedAtMs) if (nowMs - atMs > thawHistoryMs) thawedAtMs.delete(id);
        for (const id of ids) {
          pendingThaws.delete(id);
          thawedAtMs.set(id, nowMs);
        }
        resolve();
      }
    },

    async recover() {
      const text = await readFile(statePath, "utf8").catch(() => undefined);
      if (text === undefined) return;
      // The file is not fsynced, so it may be empty after a power failure. That is safe: no container survives a power
      // failure, so there is nothing to thaw.
      await thawContainers(options, text.match(/[0-9a-f]{64}/g) ?? [], thawRetryMs);
      await rm(statePath, { force: true });
    },
  };
}
