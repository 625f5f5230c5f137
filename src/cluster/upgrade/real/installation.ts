/**
 * Performs an upgrade on one node. The new executable is staged (unpacked), run on trial as a child process, and
 * installed once the leader confirms it. The new version is then on probation: if it keeps crashing, the node rolls
 * back. DESIGN.md lists the phases.
 */

import { realpath, stat } from "node:fs/promises";
import { processArchitecture } from "../../../env/architecture.ts";
import type { Clock } from "../../../env/clock.ts";
import { describeError } from "../../../env/log.ts";
import { realDisk } from "../../../env/real/fs/disk.ts";
import { readInPlace } from "../../../env/real/fs/read_in_place.ts";
import { transferGarbageCollector } from "../../../env/real/host/transfer_garbage.ts";
import { StatusError } from "../../../kinds/meta/status_error.ts";
import { findDeclaration } from "../../../lib/peers/declaration.ts";
import { findOldestPeer } from "../../../lib/peers/oldest_peer.ts";
import { relayProtocolPattern } from "../../../wherry_api/networking/relay_protocol.ts";
import { whyVersionIsTooOld } from "../data_version.ts";
import type { NodeRequest, NodeStatus, NodeUpgradeHandler } from "../node_protocol.ts";
import { impliedSoakMs } from "../status.ts";
import { isSameFile, versionOf } from "./executable.ts";
import { type Attempt, UpgradeFiles } from "./files.ts";
import { type NextAction, Probation } from "./probation.ts";
import { runTrial } from "./trial.ts";

export interface InstallationOptions {
  readonly dataDir: string;
  readonly version: string;
  /** The file that this process was started from, and its arguments. */
  readonly executable: string;
  readonly args: readonly string[];
  /** A path that resolves to the running executable, even after `executable` has been replaced. */
  readonly runningPath: string;
  /** Returns an ID that changes when the host restarts. */
  readonly bootId: () => Promise<string>;
  /** Milliseconds since the host started. */
  readonly uptimeMs: () => number;
  /** Resolves to the reason why the executable must not be replaced, if there is one. */
  readonly findBlocker: () => Promise<string | undefined>;
  readonly clock: Clock;
  readonly print: (line: string) => void;
  /** Locks a directory against other processes, and resolves to the function that unlocks it. */
  readonly lock: (directory: string) => Promise<() => Promise<void>>;
  /** Replaces this process with another executable, keeping the process ID (execve). */
  readonly replaceProcess: (executable: string, args: readonly string[]) => void;
}

/** How long to delay a shutdown, so that the response reaches the leader first. */
const shutdownDelayMs = 200;

export class NodeInstallation implements NodeUpgradeHandler {
  readonly #countGarbage = transferGarbageCollector();
  readonly #options: InstallationOptions;
  readonly #files: UpgradeFiles;
  readonly #probation: Probation;
  readonly #shutdownRequested = Promise.withResolvers<number>();
  #attempt: Attempt | undefined;
  #isTrialProcess = false;
  #readySinceMs: number | undefined;
  #replacementVersionCache: { readonly fileIdentity: string; readonly version: Promise<string> } | undefined;
  #isRestarting = false;
  #requestQueue: Promise<unknown> = Promise.resolve();

  constructor(options: InstallationOptions) {
    this.#options = options;
    this.#files = new UpgradeFiles(options.dataDir);
    this.#probation = new Probation(this.#files, options);
  }

  /** Resolves to the exit code when the node has to shut down. Call `afterShutdown` once the shutdown is complete. */
  get shutdownRequested(): Promise<number> {
    return this.#shutdownRequested.promise;
  }

  /** Records that the node has become ready. Never throws. */
  markReady(): Promise<void> {
    this.#readySinceMs ??= this.#options.clock.monotonicMs();
    return this.#probation.markReady();
  }

  /**
   * Call this before the node starts. If an upgrade is in progress, this method performs its next step, and may replace
   * the process with another executable. Resolves to an exit code if the node must not start.
   */
  async beforeStart(): Promise<number | undefined> {
    const { dataDir, version, executable, print } = this.#options;
    const tooOldMessage = await whyVersionIsTooOld(realDisk, dataDir, version);
    if (tooOldMessage !== undefined) {
      print(`error: ${tooOldMessage}`);
      return 2;
    }
    const attempt = await this.#files.readAttempt();
    this.#attempt = attempt;
    this.#isTrialProcess = executable === (await realpath(this.#files.stagedPath).catch(() => undefined));
    if (this.#isTrialProcess) {
      this.#stopWhenParentExits(process.ppid);
      return undefined;
    }
    let nextAction: NextAction = "start";
    if (attempt !== undefined && isInProgress(attempt))
      nextAction = await this.#withLock(() => this.#continueUpgrade(attempt));
    if (nextAction === "start") {
      await this.#files.recordPreviousVersion(executable, version).catch(() => undefined);
      if (await this.#probation.load()) nextAction = await this.#withLock(() => this.#probation.beforeStart());
    }
    if (nextAction === "reexec") this.#options.replaceProcess(executable, this.#options.args);
    return nextAction === "start" ? undefined : 0;
  }

  /**
   * Runs `action` under a lock, so that a second "wherry up" does not mistake a running trial for an interrupted one.
   */
  async #withLock(action: () => Promise<NextAction>): Promise<NextAction> {
    const unlock = await this.#options.lock(this.#files.directory).catch((error: unknown) => {
      if (error instanceof Error && "code" in error && error.code === "ENOSPC") return async () => {};
      throw error;
    });
    return action().finally(unlock);
  }

  /** Call this when the node has shut down and released its locks. */
  afterShutdown(): void {
    if (!this.#isRestarting) return;
    this.#probation.markStopped();
    this.#options.replaceProcess(this.#options.executable, this.#options.args);
  }

  /**
   * Call this when the process exits. Codes 0 and 2 do not count as crashes. Code 2 means that the settings are
   * invalid, or that the node was removed from the cluster.
   */
  beforeExit(code: number): void {
    if (code === 0 || code === 2) this.#probation.markStopped();
  }

  /**
   * Call this on SIGTERM, so that the process exits instead of restarting. If a trial was requested, it begins at the
   * next start.
   */
  cancelRestart(): void {
    this.#isRestarting = false;
    this.#probation.markStopped();
  }

  async #continueUpgrade(attempt: Attempt): Promise<NextAction> {
    const { version, executable, args, clock, print } = this.#options;
    const files = this.#files;
    if (attempt.version === version) {
      // If the phase is still "requested", there was no trial: another node on this host installed the executable.
      const isUntried = attempt.phase === "requested";
      await files
        .completeInstallation(executable, version, isUntried)
        .catch((error: unknown) => print(`warning: cannot complete the installation: ${describeError(error)}`));
      await this.#probation.beginProbation();
      await this.#finishAttempt({ ...attempt, phase: "installed", isUntried });
      return "start";
    }
    let isInterrupted = false;
    try {
      if (attempt.phase === "trying") throw new Error(`the node was restarted while it was trying ${attempt.version}`);
      if ((await files.readStaged())?.version !== attempt.version) throw new Error("the staged executable is missing");
      if (attempt.phase === "requested") {
        await files.saveAttempt({ ...attempt, phase: "trying" });
        print(`trying Wherry ${attempt.version}; if it does not become healthy, ${version} starts again`);
        const result = await runTrial(files.stagedPath, args, attempt.timeoutMs, clock);
        isInterrupted = result.isInterrupted;
        if ((await files.readAttempt())?.phase !== "confirmed")
          throw new Error(`version ${attempt.version} ${result.exitDescription}; see the node's log`);
      }
      await files.install(executable, version).catch((error: unknown) => {
        throw new Error(`cannot replace ${executable}: ${describeError(error)}`);
      });
      print(`installed Wherry ${attempt.version} as ${executable}`);
      return isInterrupted ? "exit" : "reexec";
    } catch (error) {
      print(`the upgrade failed, so this node stays on Wherry ${version}: ${describeError(error)}`);
      await this.#finishAttempt({ ...attempt, phase: "failed", error: describeError(error) });
      return isInterrupted ? "exit" : "start";
    }
  }

  /**
   * Records the final result of an upgrade attempt. Saving may fail on a full disk. That is harmless, because the next
   * start reaches the same result again.
   */
  async #finishAttempt(attempt: Attempt): Promise<void> {
    this.#attempt = attempt;
    await this.#files.discardStaged().catch(() => undefined);
    await this.#files.saveAttempt(attempt).catch(() => undefined);
  }

  /**
   * Shuts down this trial process when its parent exits. An orphaned trial process would keep the data directory
   * locked, so the installed version could not start.
   */
  #stopWhenParentExits(parent: number): void {
    this.#options.clock.schedule(500, () => {
      if (process.ppid === parent) this.#stopWhenParentExits(parent);
      else this.#shutdownRequested.resolve(1);
    });
  }

  async handle(request: NodeRequest): Promise<NodeStatus> {
    try {
      if (request.type === "status") return await this.#status();
      const pendingResult = this.#requestQueue.then(() => this.#perform(request));
      this.#requestQueue = pendingResult.catch(() => undefined);
      const data = await pendingResult;
      const status = { ...(await this.#status()), ...(data === undefined ? {} : { data }) };
      if (request.type !== "stage") return status;
      const protocol = await findDeclaration(readInPlace(this.#files.stagedPath), relayProtocolPattern);
      return protocol === undefined ? status : { ...status, stagedRelayProtocol: Number(protocol) };
    } catch (error) {
      throw new StatusError(422, "UpgradeRejected", describeError(error));
    }
  }

  async #perform(request: Exclude<NodeRequest, { type: "status" }>): Promise<string | undefined> {
    const files = this.#files;
    const attempt = this.#attempt;
    const isUpgrading = attempt !== undefined && isInProgress(attempt);
    if (request.type === "read") return files.readChunk(request.sha256, request.offset);
    if (request.type === "inspect") return files.architectureOf(request.sha256);
    if (request.type === "discard") return void (isUpgrading || (await files.discardStaged()));
    if (request.type === "confirm") {
      if (!this.#isTrialProcess || attempt?.id !== request.id) throw new Error("this node is not trying that upgrade");
      // The new version must stay ready for a minimum period, the soak time. Normally the leader waits for that period
      // and then sets `isSoaked`. A leader of 0.2.0 does neither, so this node then measures the period itself.
      const nowMs = this.#options.clock.monotonicMs();
      if (request.isSoaked === true || nowMs - (this.#readySinceMs ?? nowMs) >= impliedSoakMs(attempt.timeoutMs))
        await this.#saveAttemptAndStop({ ...attempt, phase: "confirmed", backup: request.backup });
      return undefined;
    }
    if (request.type === "try" && attempt?.id === request.id) return undefined;
    const blocker =
      isUpgrading || this.#isTrialProcess
        ? "this node is still trying another version"
        : await this.#options.findBlocker();
    if (blocker !== undefined) throw new Error(blocker);
    if (request.type === "try") {
      const { id, version, timeoutMs } = request;
      if ((await files.readStaged())?.version !== version) throw new Error(`version ${version} is not staged`);
      const replacement = await this.#replacementVersion();
      if (replacement !== undefined && replacement !== version) throw new Error(this.#replacedMessage());
      await this.#saveAttemptAndStop({ id, version, timeoutMs, phase: "requested" });
      this.#isRestarting = true;
      return undefined;
    }
    try {
      if (request.type === "stage") {
        await this.#stage(request);
        return await findOldestPeer(readInPlace(files.stagedPath));
      }
      await files.writeChunk(request);
      this.#countGarbage(request.data.length);
    } catch (error) {
      await files.discardStaged();
      throw error;
    }
    return undefined;
  }

  async #stage({ archive }: Extract<NodeRequest, { type: "stage" }>): Promise<void> {
    const { version } = await this.#files.stage(archive);
    const tooOldMessage = await whyVersionIsTooOld(realDisk, this.#options.dataDir, version);
    if (tooOldMessage !== undefined) throw new Error(tooOldMessage);
    const { executable, runningPath, version: runningVersion } = this.#options;
    if (archive === undefined || version === runningVersion) return;
    await this.#files.saveRunningExecutable(
      (await isSameFile(executable, runningPath)) ? executable : runningPath,
      runningVersion,
    );
  }

  /**
   * Returns the version of the installed executable if it differs from the running version. This happens when a user or
   * another node on this host replaces the file.
   */
  async #replacementVersion(): Promise<string | undefined> {
    const { executable, runningPath, version } = this.#options;
    if (await isSameFile(executable, runningPath)) return undefined;
    const fileStats = await stat(executable).catch(() => undefined);
    const fileIdentity = `${fileStats?.ino} ${fileStats?.ctimeMs}`;
    if (this.#replacementVersionCache?.fileIdentity !== fileIdentity)
      this.#replacementVersionCache = { fileIdentity, version: versionOf(executable).catch(() => "unknown") };
    const installed = await this.#replacementVersionCache.version;
    return installed === version ? undefined : installed;
  }

  #replacedMessage(): string {
    return `${this.#options.executable} was replaced after Wherry started; restart Wherry there first`;
  }

  async #saveAttemptAndStop(attempt: Attempt): Promise<void> {
    await this.#files.saveAttempt(attempt);
    this.#attempt = attempt;
    this.#options.clock.schedule(shutdownDelayMs, () => this.#shutdownRequested.resolve(0));
  }

  async #status(): Promise<NodeStatus> {
    const { version } = this.#options;
    const blocker = this.#isTrialProcess
      ? "it is still trying another version; wait a moment"
      : await this.#options.findBlocker();
    const replacement = blocker === undefined ? await this.#replacementVersion() : undefined;
    return {
      version,
      isReady: this.#readySinceMs !== undefined,
      architecture: processArchitecture(),
      blocker: replacement === undefined ? blocker : this.#replacedMessage(),
      replacement,
      staged: (await this.#files.readStaged())?.version,
      previous: (await this.#files.previousVersion(version))?.version,
      crashes: this.#probation.crashCount,
      attempt: this.#attempt,
    };
  }
}

const isInProgress = ({ phase }: Attempt) => phase !== "installed" && phase !== "failed";
