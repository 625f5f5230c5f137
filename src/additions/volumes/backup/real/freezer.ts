/**
 * Freezes containers with `docker pause`. A separate "guard" process thaws (unpauses) them if Wherry crashes or hangs.
 */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { readFile, rename, rm, writeFile } from "node:fs/promises";
import { z } from "zod";
import { type Clock, sleep } from "../../../../env/clock.ts";
import { describeError } from "../../../../env/log.ts";
import { DockerConnection } from "../../../../node/docker/real/connection.ts";
import { BackupError } from "../../../backup/backup_error.ts";
import type { Freezer } from "../freezer.ts";

export interface FreezerOptions {
  readonly dockerHost: string;
  readonly clock: Clock;
  /** The file that lists the containers while they are frozen. */
  readonly statePath: string;
  /** The command that runs `thawContainers` in a new process. The Docker host and the container IDs are appended. */
  readonly thawCommand: { readonly executable: string; readonly args: readonly string[] };
}

const guardMarginSeconds = 10;
const pauseAttempts = 5;
const thawAttempts = 3;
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

const InspectResponse = z.object({ State: z.object({ Paused: z.boolean() }) });

async function isPaused(docker: DockerConnection, id: string): Promise<boolean> {
  try {
    return InspectResponse.parse(await docker.request("GET", `/containers/${id}/json`)).State.Paused;
  } catch (error) {
    if (error instanceof Error && "statusCode" in error && error.statusCode === 404) return false;
    throw error;
  }
}

/** With cgroups v1, runc gives up if a busy container takes long to freeze, and leaves it running. */
async function pause(docker: DockerConnection, id: string): Promise<unknown> {
  for (let attempt = 1; ; attempt++)
    try {
      return await docker.request("POST", `/containers/${id}/pause`);
    } catch (error) {
      if (attempt === pauseAttempts || !describeError(error).includes("unable to freeze")) throw error;
    }
}

/** Unpauses the containers, and returns how many of them needed unpausing. */
export async function thawContainers(dockerHost: string, ids: readonly string[], clock: Clock): Promise<number> {
  const docker = new DockerConnection(dockerHost, clock);
  const thaw = async (id: string) => {
    for (let attempt = 1; ; attempt++)
      try {
        if (!(await isPaused(docker, id))) return false;
        await docker.request("POST", `/containers/${id}/unpause`);
        return true;
      } catch (error) {
        if (attempt === thawAttempts) throw error;
        await sleep(clock, 1000);
      }
  };
  return (await awaitAll(ids.map(thaw))).filter(Boolean).length;
}

/** Like Promise.all, but waits for every promise before it throws. */
async function awaitAll<T>(work: readonly Promise<T>[]): Promise<T[]> {
  await Promise.allSettled(work);
  return Promise.all(work);
}

export function dockerFreezer({ dockerHost, clock, statePath, thawCommand }: FreezerOptions): Freezer {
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

  async function freeze<T>(containerIds: readonly string[], limitMs: number, work: () => Promise<T>): Promise<T> {
    const docker = new DockerConnection(dockerHost, clock);
    // A container that a user has paused stays paused.
    const wasPaused = await Promise.all(containerIds.map((id) => isPaused(docker, id)));
    const ids = containerIds.filter((id, index) => !wasPaused[index] || pausedByThisProcess.has(id));
    const guard = await startGuard(ids, limitMs);
    const thaw = async () => {
      try {
        const count = await thawContainers(dockerHost, ids, clock);
        guard.kill("SIGKILL");
        for (const id of ids) pausedByThisProcess.delete(id);
        await saveState();
        return count;
      } catch (error) {
        throw new BackupError(`cannot thaw the pods: run "docker unpause ${ids.join(" ")}" (${describeError(error)})`);
      } finally {
        // If thawing failed, the guard is still running. Closing its standard input makes the guard retry the thaw.
        guard.stdin.destroy();
      }
    };
    for (const id of ids) pausedByThisProcess.add(id);
    const result = await saveState()
      .then(() => awaitAll(ids.map((id) => pause(docker, id))))
      .then(work)
      .catch(async (error: unknown) => {
        await thaw();
        throw error;
      });
    if ((await thaw()) < ids.length) throw new BackupError("a container was thawed or stopped while it was frozen");
    return result;
  }

  return {
    untilUnpaused: (id) => pendingThaws.get(id),
    wasPausedSince: (id, sinceMs) =>
      pendingThaws.has(id) || (thawedAtMs.get(id) ?? Number.NEGATIVE_INFINITY) >= sinceMs,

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
      await thawContainers(dockerHost, text.match(/[0-9a-f]{64}/g) ?? [], clock);
      await rm(statePath, { force: true });
    },
  };
}
