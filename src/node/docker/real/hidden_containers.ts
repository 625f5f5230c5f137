/**
 * Terminates "hidden" containers: those that are still running although Docker no longer lists them. This happens with
 * live-restore if Docker is restarted with a different image store or data root. If the kubelet started a replacement,
 * both containers would write to the pod's volumes.
 *
 * To detect hidden containers, an empty marker file is created before each container starts, and is deleted when Docker
 * confirms the container's removal. The markers are stored in /run for three reasons: /run is cleared by a reboot, it
 * stays writable when the disk is full, and it is not copied along with the data directory.
 */
import { createHash } from "node:crypto";
import { mkdirSync, readdirSync, rmSync, writeFileSync } from "node:fs";
import { readdir, readFile } from "node:fs/promises";
import { join, resolve } from "node:path";
import { type Clock, sleep } from "../../../env/clock.ts";
import { describeError, type Log } from "../../../env/log.ts";
import { RuntimeError } from "../../container/runtime.ts";
import type { ContainerSummary } from "../responses.ts";

const containerIdPattern = /^[0-9a-f]{64}$/;
const graceMs = 10_000;
const killTimeoutMs = 10_000;
const pollMs = 100;

export function markerDirectory(dataDir: string): string {
  return `/run/wherry-containers-${createHash("sha256").update(resolve(dataDir)).digest("hex").slice(0, 16)}`;
}

interface ContainerProcess {
  readonly pid: number;
  readonly parentPid: number;
}

/**
 * Finds the processes of the given containers, excluding zombies. With any cgroup version and driver, a container's
 * cgroup name contains its ID.
 */
async function processesOf(ids: readonly string[]): Promise<ContainerProcess[]> {
  const read = (pid: string, file: string) => readFile(`/proc/${pid}/${file}`, "utf8").catch(() => "");
  const found: ContainerProcess[] = [];
  for (const pid of (await readdir("/proc")).filter((name) => /^\d+$/.test(name))) {
    const cgroups = await read(pid, "cgroup");
    if (!ids.some((id) => cgroups.includes(id))) continue;
    const status = await read(pid, "status");
    if (/^State:\s+[^ZX\s]/m.test(status))
      found.push({ pid: Number(pid), parentPid: Number(/^PPid:\s+(\d+)/m.exec(status)?.[1]) });
  }
  return found;
}

function signalAll(processes: readonly ContainerProcess[], signal: NodeJS.Signals): void {
  for (const { pid } of processes) {
    try {
      process.kill(pid, signal);
    } catch {
      // Ignore the error. If the process is still running, the next scan finds it again.
    }
  }
}

export class HiddenContainers {
  readonly #directory: string;
  readonly #clock: Clock;
  readonly #log: Log;
  readonly #ids: Set<string>;

  constructor(directory: string, clock: Clock, log: Log) {
    this.#directory = directory;
    this.#clock = clock;
    this.#log = log;
    this.#ids = new Set(this.#readMarkers());
  }

  #readMarkers(): string[] {
    try {
      return readdirSync(this.#directory).filter((name) => containerIdPattern.test(name));
    } catch {
      return [];
    }
  }

  /** The IDs of the containers that have a marker, and may therefore still be running. */
  trackedIds(): string[] {
    return [...this.#ids];
  }

  track(id: string): void {
    if (this.#ids.has(id) || !containerIdPattern.test(id)) return;
    this.#ids.add(id);
    try {
      mkdirSync(this.#directory, { recursive: true, mode: 0o700 });
      writeFileSync(join(this.#directory, id), "");
    } catch (error) {
      this.#log.warn("cannot record a container's ID", { directory: this.#directory, error: describeError(error) });
    }
  }

  /** Removes the container's marker. Call this only if the container is known to have no processes. */
  forget(id: string): void {
    if (this.#ids.delete(id)) rmSync(join(this.#directory, id), { force: true });
  }

  /**
   * Terminates the containers in `expectedIds` that Docker no longer lists. Also starts tracking running containers
   * that have no marker, such as those started by a version before 0.2.1.
   */
  async reconcile(expectedIds: readonly string[], listedByDocker: readonly ContainerSummary[]): Promise<void> {
    const ids = new Set(listedByDocker.map(({ Id }) => Id));
    await this.terminate(expectedIds.filter((id) => !ids.has(id)));
    for (const { Id, State } of listedByDocker) if (State === "running" || State === "paused") this.track(Id);
  }

  /** Terminates containers that Docker no longer lists. Resolves when none of them has a process left. */
  async terminate(unlistedIds: readonly string[]): Promise<void> {
    const ids = unlistedIds.filter((id) => this.#ids.has(id));
    if (ids.length === 0) return;
    const running = await processesOf(ids);
    if (running.length > 0) {
      this.#log.warn("stopping containers that Docker no longer lists, because its image store or data root changed", {
        processes: running.length,
      });
      // As with `docker stop`, only each container's first process gets SIGTERM.
      const pids = new Set(running.map(({ pid }) => pid));
      signalAll(
        running.filter(({ parentPid }) => !pids.has(parentPid)),
        "SIGTERM",
      );
      await this.#waitForExit(ids, graceMs);
      const remaining = await this.#waitForExit(ids, killTimeoutMs, "SIGKILL");
      if (remaining.length > 0)
        throw new RuntimeError(
          "Unavailable",
          `Cannot stop the processes ${remaining.map(({ pid }) => pid).join(", ")} of containers that Docker no longer ` +
            "lists. Their pods are not started again, because both would write to the same volumes. Reboot this host",
        );
    }
    for (const id of ids) this.forget(id);
  }

  /**
   * Waits until the containers' processes exit or the timeout expires, sending `signal` on each poll. Returns the
   * remaining processes.
   */
  async #waitForExit(ids: readonly string[], timeoutMs: number, signal?: NodeJS.Signals): Promise<ContainerProcess[]> {
    const deadlineMs = this.#clock.monotonicMs() + timeoutMs;
    for (;;) {
      const remaining = await processesOf(ids);
      if (remaining.length === 0 || this.#clock.monotonicMs() >= deadlineMs) return remaining;
      if (signal !== undefined) signalAll(remaining, signal);
      await sleep(this.#clock, pollMs);
    }
  }
}
