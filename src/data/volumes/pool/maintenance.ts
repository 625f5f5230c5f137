/**
 * Background maintenance of the node's pool, the btrfs file system for replicated volumes. It mounts the pool at
 * startup. Then it resizes the image file, frees space, adjusts quotas and runs scrubs (checksum verification).
 * Problems that need the user's attention are reported as events.
 */
import type { EventRecorder } from "../../../client/events.ts";
import { sleep } from "../../../env/clock.ts";
import { describeError } from "../../../env/log.ts";
import { isReplicated, replicaRecordOf } from "../../../kinds/storage/replicated.ts";
import { formatBytes } from "../../../lib/byte_size.ts";
import type { Trash } from "../trash/trash.ts";
import { capacityBytesOf } from "./claim_checks.ts";
import { type CopyDeletionOptions, deleteRedundantCopy } from "./copy_deletion.ts";
import { PoolError } from "./pool.ts";
import { isVolumeNearlyFull } from "./quota.ts";

export interface MaintenanceOptions extends CopyDeletionOptions {
  readonly events: Pick<EventRecorder, "report">;
  readonly trash: Pick<Trash, "purgeLeastValuable">;
}

/**
 * The interval between space checks. A check is cheap, because it only reads a few counters. Even writes at 500 MB/s
 * cannot use up the pool's 1 GiB of headroom between two checks.
 */
const checkEveryMs = 2000;
const retryAfterMs = 15_000;
const shrinkRetryMs = 300_000;
const reclaimTimeoutMs = 60_000;
const scrubCheckMs = 60_000;
const scrubRetryMs = 3_600_000;
const repeatWarningMs = 600_000;
/**
 * How often a node without a pool checks whether a pool has been created. The interval can be long, because the node
 * switches to frequent checks as soon as the cluster has a replicated volume. Without such a volume, only a restore
 * creates a pool, which is rare.
 */
const noPoolCheckMs = 600_000;

const isNoSpace = (error: unknown) => error instanceof PoolError && error.code === "NoSpace";

export class PoolMaintenance {
  readonly #options: MaintenanceOptions;
  readonly #warnedAtMs = new Map<string, number>();
  #nextShrinkAtMs = 0;
  #nextSnapshotDeletionAtMs = 0;
  #diskReclaim: Promise<void> | undefined;

  constructor(options: MaintenanceOptions) {
    this.#options = options;
  }

  async run(signal: AbortSignal): Promise<void> {
    const { clock, pool, volumes } = this.#options;
    const replicatedVolumeSeen = new AbortController();
    signal.addEventListener("abort", () => replicatedVolumeSeen.abort(), { once: true });
    volumes.on({ add: (volume) => void (isReplicated(volume) && replicatedVolumeSeen.abort()) });
    /**
     * Runs `step` in a loop. `step` returns the delay before its next run. Each step has its own loop, so that a slow
     * step does not delay the other steps.
     */
    const repeat = async (initialDelayMs: number, step: () => Promise<number>) => {
      await sleep(clock, initialDelayMs, signal);
      while (!signal.aborted) {
        // If `isInitialized` throws, run the step anyway, so that the step reports the error.
        if (await pool.isInitialized().catch(() => true)) await sleep(clock, await step(), signal);
        else {
          await sleep(clock, noPoolCheckMs, replicatedVolumeSeen.signal);
          await sleep(clock, checkEveryMs, signal);
        }
      }
    };
    await Promise.all([
      repeat(0, () => this.#checkSpace()),
      repeat(0, () => this.#adjustQuotas()),
      repeat(scrubCheckMs, () => this.#scrub(signal)),
    ]);
  }

  /**
   * Shrinks the pool's image file to free disk space. Called before the kubelet evicts a pod. Never throws. If the work
   * takes longer than `reclaimTimeoutMs`, this returns early and the work continues in the background.
   */
  async reclaimDiskSpace(): Promise<void> {
    const { clock, pool, log } = this.#options;
    const reclaim = async () => {
      if (!(await pool.isInitialized())) return;
      await pool.reclaimDeletedSpace();
      await pool.shrink();
      while (await this.#deleteSnapshotsIfLowOnSpace()) await pool.shrink();
    };
    const done = new AbortController();
    this.#diskReclaim ??= reclaim()
      .catch((error: unknown) => log.warn("cannot shrink the volume pool's image", { error: describeError(error) }))
      .finally(() => {
        this.#diskReclaim = undefined;
      });
    await Promise.race([this.#diskReclaim, sleep(clock, reclaimTimeoutMs, done.signal)]);
    done.abort();
  }

  async #checkSpace(): Promise<number> {
    const { clock, pool, trash, volumes } = this.#options;
    try {
      const noSpaceError = await pool.ensureHeadroom().then(
        () => undefined,
        (error: unknown) => (isNoSpace(error) ? error : Promise.reject(error)),
      );
      if (clock.monotonicMs() >= this.#nextSnapshotDeletionAtMs && (await this.#deleteSnapshotsIfLowOnSpace()))
        return 0;
      if (noSpaceError !== undefined && (await trash.purgeLeastValuable(pool.root).catch(() => false))) return 0;
      if (noSpaceError !== undefined)
        this.#warnAboutPool("PoolNearlyFull", "the volume pool is nearly full", noSpaceError);
      await this.#shrink();
      return checkEveryMs;
    } catch (error) {
      this.#warnAboutPool("PoolUnavailable", "the volume pool is unavailable", error);
      return volumes.hasSynced ? retryAfterMs : checkEveryMs;
    }
  }

  /** Deletes replication snapshots if the pool is short of space. Returns whether it deleted any. */
  async #deleteSnapshotsIfLowOnSpace(): Promise<boolean> {
    const { clock, pool, volumes } = this.#options;
    if (!volumes.hasSynced || !(await pool.budget()).isLowOnSpace) return false;
    await pool.reclaimDeletedSpace();
    const budget = await pool.budget();
    const hasDeleted = budget.isLowOnSpace && (await deleteRedundantCopy(this.#options, budget.minDeletableCopyBytes));
    if (hasDeleted) await pool.reclaimDeletedSpace();
    else if (budget.isLowOnSpace) this.#nextSnapshotDeletionAtMs = clock.monotonicMs() + retryAfterMs;
    return hasDeleted;
  }

  async #shrink(): Promise<void> {
    const { clock, pool, log } = this.#options;
    if (clock.monotonicMs() < this.#nextShrinkAtMs) return;
    await pool.shrink().catch((error: unknown) => {
      this.#nextShrinkAtMs = clock.monotonicMs() + shrinkRetryMs;
      log.warn("cannot shrink the volume pool's image", { error: describeError(error) });
    });
  }

  async #adjustQuotas(): Promise<number> {
    const { pool, volumes, events, log } = this.#options;
    // If the pool is unavailable, do nothing here. `#checkSpace` reports that error.
    for (const poolVolume of (await pool.budget().catch(() => undefined))?.volumes ?? []) {
      const volume = volumes.byKey(poolVolume.name);
      if (volume === undefined) continue;
      try {
        await pool.adjustQuota(poolVolume.name, capacityBytesOf(volume));
        if (!isVolumeNearlyFull(poolVolume)) continue;
        // Read the usage again, because `adjustQuota` may have found that much of it is btrfs overhead and not file
        // data.
        const remeasured = (await pool.budget()).volumes.find(({ name }) => name === poolVolume.name);
        if (
          remeasured === undefined ||
          !isVolumeNearlyFull(remeasured) ||
          !this.#passWarningRateLimit(`full ${poolVolume.name}`)
        )
          continue;
        const usage = `the volume uses ${formatBytes(remeasured.usedBytes)} of ${formatBytes(remeasured.sizeBytes)}`;
        events.report(volume, "Warning", "VolumeNearlyFull", `${usage}. Raise its claim's request, or delete files`);
      } catch (error) {
        const isGone = error instanceof PoolError && error.code === "NotFound";
        if (!isGone && this.#passWarningRateLimit(`quota ${poolVolume.name}`))
          log.warn("cannot adjust a volume's quota", { volume: poolVolume.name, error: describeError(error) });
      }
    }
    return checkEveryMs;
  }

  async #scrub(signal: AbortSignal): Promise<number> {
    const { pool, volumes, events, log, nodeName } = this.#options;
    try {
      await pool.scrubIfDue(signal);
      for (const { volume: name, part, file } of (await pool.damage())?.volumes ?? []) {
        if (!this.#passWarningRateLimit(`damage ${name}`)) continue;
        log.warn("a scrub found a damaged file", { volume: name, part, file });
        const volume = volumes.byKey(name);
        const message = `on node ${nodeName}, ${JSON.stringify(file)} in the volume's ${part} cannot be read. Check its disk`;
        if (volume !== undefined) events.report(volume, "Warning", "PoolDamaged", message);
      }
      return scrubCheckMs;
    } catch (error) {
      if (!signal.aborted) log.warn("cannot scrub the volume pool", { error: describeError(error) });
      return scrubRetryMs;
    }
  }

  #warnAboutPool(reason: string, summary: string, error: unknown): void {
    const { volumes, events, log, nodeName } = this.#options;
    // Skip the warning until the informer has synced, because the events are attached to the PersistentVolumes.
    if (!volumes.hasSynced || !this.#passWarningRateLimit(reason)) return;
    log.warn(summary, { error: describeError(error) });
    for (const volume of volumes.list()) {
      const { holder, standby } = replicaRecordOf(volume) ?? {};
      if (holder === nodeName || standby === nodeName)
        events.report(volume, "Warning", reason, `on node ${nodeName}, ${describeError(error)}`);
    }
  }

  /** Rate-limits warnings: returns true at most once per `repeatWarningMs` for each key. */
  #passWarningRateLimit(key: string): boolean {
    const nowMs = this.#options.clock.monotonicMs();
    for (const [each, atMs] of this.#warnedAtMs) if (nowMs - atMs >= repeatWarningMs) this.#warnedAtMs.delete(each);
    if (this.#warnedAtMs.has(key)) return false;
    this.#warnedAtMs.set(key, nowMs);
    return true;
  }
}
