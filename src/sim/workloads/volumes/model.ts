/**
 * The state of one randomized volume test, the checks that follow each step, and shared functions for waiting.
 * - The "holder" is the node with a volume's primary copy, and the "standby" is the node with its replica.
 * - A "hold" is a lock that keeps pods off a volume during a move or restore. It has nothing to do with the holder.
 */
import type { CommandResult } from "../../command_line.ts";
import { App } from "./app.ts";
import { Backups } from "./backups.ts";
import type { VolumeTestCluster } from "./cluster.ts";
import { Copies } from "./copies.ts";
import { Faults } from "./faults.ts";
import type { Interruption, Role, Setup } from "./plan.ts";
import { claimNameOf, namespace, shopManifests } from "./shop.ts";
import { User, type VolumeRow } from "./user.ts";
import { Violations } from "./violations.ts";

/** How long the application may take to start. It allows for an automatic failover and the kubelet's retries. */
const startTimeoutMs = 100_000;

/**
 * Extracts the suggested recovery command from a volume's status. Wherry suggests it when the holder has restarted
 * without the volume's data.
 */
const lostDataRecoveryCommand = ({ replication }: VolumeRow) =>
  /has lost the data; .*"wherry ([^"]+)"/.exec(replication?.reason ?? "")?.[1];

export class Model {
  readonly cluster: VolumeTestCluster;
  readonly setup: Setup;
  readonly manifests: ReturnType<typeof shopManifests>;
  readonly violations = new Violations();
  readonly user: User;
  readonly app: App;
  readonly copies: Copies;
  readonly backups: Backups;
  readonly faults: Faults;
  isInstalled = false;
  /** How many times the application has been deleted. */
  removalCount = 0;
  /** The volumes, as they were listed after the last step. */
  volumeRows: readonly VolumeRow[] = [];
  /** A saved copy of a node's storage pool, with a function that restores it. */
  savedPoolCopy: { readonly node: string; readonly restorePool: () => void } | undefined;
  #areWritesPaused = false;

  constructor(cluster: VolumeTestCluster, setup: Setup) {
    const { violations } = this;
    this.cluster = cluster;
    this.setup = setup;
    this.manifests = shopManifests(setup, cluster);
    const user = new User(cluster, violations);
    const app = new App(cluster, setup, violations);
    const copies = new Copies({ cluster, setup, user, app, violations });
    this.backups = new Backups({ cluster, setup, user, app, copies, violations });
    this.faults = new Faults(cluster, user);
    this.user = user;
    this.app = app;
    this.copies = copies;
  }

  /** Whether a volume is stuck until the user runs a command. */
  get needsUserAction(): boolean {
    return this.volumeRows.some(
      (row) =>
        row.hold !== undefined || row.replication?.state === "Conflict" || lostDataRecoveryCommand(row) !== undefined,
    );
  }

  /** Whether the cluster is healthy, so that commands are expected to succeed. */
  get isHealthy(): boolean {
    return this.faults.areNodesHealthy && !this.needsUserAction;
  }

  nodeOf(role: Role): string {
    const row = this.volumeRows.find(({ claim }) => claim === claimNameOf("data"));
    const order = new Set([row?.node ?? this.app.node, row?.replication?.standby, ...this.cluster.nodes]);
    const nodes = [...order].filter((node) => node !== undefined);
    return nodes[["holder", "standby", "third"].indexOf(role)] ?? nodes[0] ?? "";
  }

  /**
   * Keeps checking the application's data until `work` finishes. If `setup.isBusy` is set, the application also writes
   * once per second.
   */
  async observeAppDuring(work: Promise<void>): Promise<void> {
    const { cluster, app, setup } = this;
    const { observeEveryMs } = cluster;
    if (observeEveryMs === undefined) return work;
    let hasEnded = false;
    const observe = async () => {
      for (let round = 0; !hasEnded; round++) {
        await app.observe({ write: setup.isBusy && !this.#areWritesPaused && (round * observeEveryMs) % 1000 === 0 });
        await cluster.sleep(observeEveryMs);
      }
    };
    await Promise.race([work, observe()]).finally(() => {
      hasEnded = true;
    });
  }

  /** Waits while the application writes nothing. */
  async sleepWithoutWrites(ms: number): Promise<void> {
    this.#areWritesPaused = true;
    await this.cluster.sleep(ms);
    this.#areWritesPaused = false;
  }

  /** Polls `condition` at growing intervals. Returns false on timeout, or if the test has found a fatal violation. */
  async until(condition: () => Promise<boolean>, limitMs: number, firstPauseMs = 200): Promise<boolean> {
    let pauseMs = firstPauseMs;
    for (let waitedMs = 0; !(await condition()); waitedMs += pauseMs) {
      if (waitedMs >= limitMs || this.violations.hasFatalViolation) return false;
      pauseMs = Math.min(5000, Math.max(firstPauseMs, waitedMs / 3));
      await this.cluster.sleep(pauseMs);
    }
    return true;
  }

  untilAppRuns(limitMs = startTimeoutMs): Promise<boolean> {
    return this.until(() => this.app.observe(), limitMs);
  }

  async listVolumes(): Promise<readonly VolumeRow[]> {
    const claims = this.setup.volumes.map(claimNameOf);
    this.volumeRows =
      (await this.user.volumes())?.filter(({ claim = "" }) => claims.includes(claim)) ?? this.volumeRows;
    return this.volumeRows;
  }

  /**
   * Runs a command and applies `interrupt`, if given. After a power cut, a single-node cluster is restarted
   * immediately.
   */
  async runInterruptible(line: string, interrupt?: Interruption): Promise<CommandResult> {
    const { user, faults, cluster } = this;
    if (interrupt?.by !== "power" || faults.downNode !== undefined)
      return user.runAndRecord(line, { killAfterMs: interrupt?.afterMs });
    const holder = this.nodeOf("holder");
    const isSingleNode = cluster.nodes.length === 1;
    const pendingResult = user.runAndRecord(
      line,
      isSingleNode ? { killAfterMs: interrupt.afterMs } : { avoid: holder },
    );
    await cluster.sleep(interrupt.afterMs);
    this.app.allowFailover();
    await faults.takeDown(holder, "power");
    const result = await pendingResult;
    if (isSingleNode) await faults.bringUp();
    return result;
  }

  /** Waits until the backup schedule has finished an attempt that began at `sinceMs` or later. */
  async waitForScheduledBackup(sinceMs: number): Promise<void> {
    if (this.backups.policy === undefined) return;
    const hasRun = async () => (await this.user.lastBackupAttemptMs()) > sinceMs - 1000;
    if (!(await this.until(hasRun, 600_000, 3000)))
      this.violations.report("command-hangs", "the schedule did not attempt a backup that was due");
  }

  /**
   * Ends the faults and runs the recovery commands that Wherry suggests. Returns whether the application is running
   * afterwards.
   */
  async recover(): Promise<boolean> {
    await this.faults.clearAllExceptTaint();
    if (!this.isInstalled) return false;
    for (let round = 0; round < 5 && !this.violations.hasFatalViolation; round++) {
      const isSettled = await this.#untilSettled();
      if (isSettled && !this.needsUserAction) return true;
      if (!(await this.#followAdvice(round)) && !isSettled) break;
      await this.cluster.sleep(1000 + round * 10_000);
    }
    await this.#reportAppDown();
    return false;
  }

  /** Checks every invariant that can be checked under the active faults. */
  async check({ isLast = false } = {}): Promise<void> {
    const { app, backups, copies, faults, cluster } = this;
    const wasRunning = await app.observe();
    let volumesListedAtMs = cluster.nowMs();
    await this.listVolumes();
    if (
      !wasRunning &&
      this.isInstalled &&
      this.isHealthy &&
      !(await this.untilAppRuns(3000)) &&
      !(await this.#untilSettled())
    )
      await this.#reportAppDown();
    const isRunning = await app.observe();
    if (this.violations.hasFatalViolation) return;
    if (isRunning && !wasRunning) {
      volumesListedAtMs = cluster.nowMs();
      await this.listVolumes();
    }
    if (this.setup.servers > 1) await copies.checkAges(this.volumeRows, volumesListedAtMs);
    if (faults.isDestinationReadable) await backups.update();
    backups.checkLastGoodBackupTimes(this.volumeRows);
    await copies.checkRequiredData();
    if (!faults.areNodesHealthy || this.violations.hasFatalViolation) return;
    if (isRunning && !this.needsUserAction) app.clearPendingChanges();
    if (this.isInstalled) await copies.checkSnapshots();
    if (faults.isDestinationReadable) await backups.testRestores({ retestAfterPruning: isLast });
  }

  /** Waits until the application is running or a volume needs user action. */
  #untilSettled(): Promise<boolean> {
    const isSettled = async () => {
      await this.listVolumes();
      return this.needsUserAction || this.app.observe();
    };
    return this.until(isSettled, startTimeoutMs, 1000);
  }

  async #reportAppDown(): Promise<void> {
    if (this.violations.hasFatalViolation) return;
    await this.user.runAndRecord(`get pods,pvc -n ${namespace} -o wide`);
    await this.user.runAndRecord(`get events -n ${namespace} --field-selector type=Warning`);
    this.violations.report("app-down", `no pod runs, and the volumes are ${JSON.stringify(this.volumeRows)}`);
  }

  /** Runs the commands that Wherry advises. Returns false if there is no advice. */
  async #followAdvice(round: number): Promise<boolean> {
    const suggestedCommands = this.volumeRows.flatMap(
      ({ hold }) => /wherry ((?:'[^']*'|[^"\n])+)/.exec(hold?.message ?? "")?.[1] ?? [],
    );
    for (const line of new Set(suggestedCommands)) await this.user.runAndRecord(line);
    const [recoveryCommand] = this.volumeRows.flatMap((row) => lostDataRecoveryCommand(row) ?? []);
    if (recoveryCommand !== undefined) {
      this.app.allowVersions(await this.copies.storedVersions());
      await this.user.runAndRecord(`${recoveryCommand} --yes`);
      return true;
    }
    const conflict = this.volumeRows.find(({ replication }) => replication?.state === "Conflict");
    if (conflict?.claim === undefined) return suggestedCommands.length > 0;
    // Wherry's documentation tells the user to resolve a conflict by choosing one of the copies, so any choice must
    // work. Copies of kind "kept" are not candidates, because they are snapshots of data that was replaced earlier.
    const choices = ((await this.user.copies(conflict.claim)) ?? []).filter(({ kind }) => kind !== "kept");
    const choice = choices.toSorted((one, other) => (other.epoch ?? 0) - (one.epoch ?? 0))[round % choices.length];
    this.app.allowVersions(await this.copies.storedVersions());
    await this.user.runAndRecord(`volume promote ${conflict.claim} -n ${namespace} --to ${choice?.node} --yes`);
    return true;
  }
}
