/**
 * Rolls a node back to its previous version if a newly installed version keeps crashing. The period in which crashes
 * are counted is called probation. DESIGN.md describes the rules.
 */
import { rmSync } from "node:fs";
import { rm } from "node:fs/promises";
import { join } from "node:path";
import { z } from "zod";
import type { Clock } from "../../../env/clock.ts";
import { describeError } from "../../../env/log.ts";
import { realDisk } from "../../../env/real/fs/disk.ts";
import { versionOf } from "./executable.ts";
import { readJson, type UpgradeFiles, writeJson } from "./files.ts";
import { installPrevious, stagePrevious } from "./rollback.ts";
import { runTrial } from "./trial.ts";

/**
 * How long a new version must stay up after it becomes ready. After this probation period, crashes no longer cause a
 * rollback.
 */
export const probationMs = 600_000;
const crashLimit = 3;
/**
 * Before a rollback, the previous version gets a trial run, to check that it does not also crash. To pass the trial, it
 * must stay up for the new version's longest uptime plus this margin.
 */
const trialMarginMs = 5000;
const readyTimeoutMs = 180_000;

/**
 * What the process does next: "start" starts the node, "reexec" replaces the process with the installed executable
 * (execve), and "exit" exits.
 */
export type NextAction = "start" | "reexec" | "exit";

const ProbationState = z.object({
  version: z.string(),
  /**
   * The crashes so far. `afterMs` is an upper bound on the crashed process's uptime, measured from its start to the
   * start of the next process.
   */
  crashes: z.array(z.object({ afterMs: z.number(), wasReady: z.boolean() })),
  /**
   * True once a trial run has shown that the previous version can start, although the new version could not. The new
   * version then gets one last attempt before it is rolled back.
   */
  previousStarts: z.boolean().optional(),
});
type ProbationState = z.infer<typeof ProbationState>;

/** A marker file that exists while the node runs. A clean stop deletes the file, which works even on a full disk. */
const RunMarker = z.object({ bootId: z.string(), startedMs: z.number(), wasReady: z.boolean() });
type RunMarker = z.infer<typeof RunMarker>;

export interface ProbationOptions {
  readonly dataDir: string;
  readonly version: string;
  readonly executable: string;
  readonly args: readonly string[];
  readonly bootId: () => Promise<string>;
  /** Milliseconds since the host started. */
  readonly uptimeMs: () => number;
  /** Resolves to the reason why the executable must not be replaced, if there is one. */
  readonly findBlocker: () => Promise<string | undefined>;
  readonly lock: (directory: string) => Promise<() => Promise<void>>;
  readonly clock: Clock;
  readonly print: (line: string) => void;
}

/**
 * Counts the crashes of a newly installed version. Methods never throw, because a node must be able to start on a full
 * disk.
 */
export class Probation {
  readonly #files: UpgradeFiles;
  readonly #options: ProbationOptions;
  readonly #statePath: string;
  readonly #runMarkerPath: string;
  #state: ProbationState | undefined;
  #runMarker: RunMarker | undefined;

  constructor(files: UpgradeFiles, options: ProbationOptions) {
    this.#files = files;
    this.#options = options;
    this.#statePath = join(files.directory, "probation.json");
    this.#runMarkerPath = join(files.directory, "running.json");
  }

  get crashCount(): number | undefined {
    return this.#state?.crashes.length;
  }

  /** Call this when an upgrade has installed this version. */
  async beginProbation(): Promise<void> {
    await this.#endProbation();
    if ((await this.#files.previousVersion(this.#options.version)) !== undefined)
      await this.#save({ version: this.#options.version, crashes: [] });
  }

  /** Resolves to true if this version is on probation. */
  async load(): Promise<boolean> {
    const state = await readJson(this.#statePath, ProbationState);
    this.#state = state?.version === this.#options.version ? state : undefined;
    return this.#state !== undefined;
  }

  /** Records a crash if the last run did not stop cleanly, and rolls back after `crashLimit` crashes. */
  async beforeStart(): Promise<NextAction> {
    const { dataDir, lock, uptimeMs } = this.#options;
    const unlock = await lock(dataDir).catch(() => undefined);
    // If another process holds the data directory's lock, do not count a crash. This process will fail to start anyway.
    if (unlock === undefined || this.#state === undefined) return "start";
    await unlock();
    const lastRun = await readJson(this.#runMarkerPath, RunMarker);
    const bootId = await this.#options.bootId();
    await rm(this.#runMarkerPath, { force: true }).catch(() => undefined);
    // A marker from an earlier boot means that the host rebooted or lost power, which does not count as a crash.
    if (lastRun?.bootId === bootId) {
      const crash = { afterMs: Math.min(uptimeMs() - lastRun.startedMs, probationMs), wasReady: lastRun.wasReady };
      await this.#save({ ...this.#state, crashes: [...this.#state.crashes, crash] });
    }
    const next = this.#state.crashes.length < crashLimit ? "start" : await this.#rollBack(this.#state);
    if (next === "start") await this.#saveRunMarker({ bootId, startedMs: uptimeMs(), wasReady: false });
    return next;
  }

  async markReady(): Promise<void> {
    const state = this.#state;
    const marker = this.#runMarker;
    if (state === undefined || marker === undefined || marker.wasReady) return;
    this.#options.clock.schedule(probationMs, () => void this.#endProbation());
    // Forget the crashes that happened during startup. This start succeeded, so the executable did not cause them.
    const crashes = state.crashes.filter(({ wasReady }) => wasReady);
    await Promise.all([
      this.#save({ version: state.version, crashes }),
      this.#saveRunMarker({ ...marker, wasReady: true }),
    ]);
  }

  /** Records a clean stop. This is synchronous because the process may be exiting. */
  markStopped(): void {
    if (this.#runMarker === undefined) return;
    this.#runMarker = undefined;
    this.#removeRunMarker();
  }

  async #rollBack(state: ProbationState): Promise<NextAction> {
    const { dataDir, version, executable, args, clock, print } = this.#options;
    const { crashes } = state;
    const reason = `version ${version} crashed ${crashes.length} times soon after it started`;
    try {
      const blocker = await this.#options.findBlocker();
      if (blocker !== undefined) throw new Error(blocker);
      const previousVersion = await stagePrevious(this.#files, dataDir, version);
      print(`${reason}; trying the previous version, ${previousVersion}`);
      const requiredUptimeMs = Math.max(...crashes.map(({ afterMs }) => afterMs)) + trialMarginMs;
      const result = await runTrial(this.#files.stagedPath, args, readyTimeoutMs, clock, requiredUptimeMs);
      if (result.isInterrupted) return "exit";
      if (!result.hasPassed)
        throw new Error(`${previousVersion} ${result.exitDescription} too, so the cause is not the new version`);
      if (crashes.at(-1)?.wasReady === false && state.previousStarts !== true) {
        // Retry the new version once. Its startup failures may have had a temporary cause, such as a port that was in
        // use until just before the trial.
        print(`Wherry ${previousVersion} starts; trying ${version} once more`);
        await this.#files.discardStaged();
        await this.#save({ version, crashes: crashes.slice(1 - crashLimit), previousStarts: true });
        return "start";
      }
      // The trial can take ten minutes, in which a user may have installed a fix.
      const installedVersion = await versionOf(executable).catch(() => version);
      if (installedVersion !== version && installedVersion !== previousVersion) {
        print(`${reason}, but ${installedVersion} was installed meanwhile; starting it`);
        await this.#files.discardStaged();
        await this.#endProbation();
        return "reexec";
      }
      await installPrevious(this.#files, { dataDir, version, executable, reason });
      print(`rolled back to Wherry ${previousVersion}, because ${reason}`);
      await this.#endProbation();
      return "reexec";
    } catch (error) {
      print(`${reason}, but it is not rolled back: ${describeError(error)}`);
      await this.#files.discardStaged().catch(() => undefined);
      await this.#save({ version, crashes: [] });
      return "start";
    }
  }

  async #save(state: ProbationState): Promise<void> {
    this.#state = state;
    await writeJson(this.#statePath, state).catch(() => undefined);
  }

  async #saveRunMarker(marker: RunMarker): Promise<void> {
    this.#runMarker = marker;
    await writeJson(this.#runMarkerPath, marker).catch(() => undefined);
    // If the node was stopped while the marker was being written, delete the marker again.
    if (this.#runMarker === undefined) this.#removeRunMarker();
  }

  #removeRunMarker(): void {
    try {
      rmSync(this.#runMarkerPath, { force: true });
    } catch {
      // The marker remains, so the next start counts this clean stop as a crash. That is harmless: the disk is not
      // writable, so a rollback would fail as well.
    }
  }

  async #endProbation(): Promise<void> {
    [this.#state, this.#runMarker] = [undefined, undefined];
    this.#removeRunMarker();
    await realDisk.remove(this.#statePath).catch(() => undefined);
  }
}
