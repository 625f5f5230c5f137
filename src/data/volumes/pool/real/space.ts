/**
 * Measures the space in the pool (the node's btrfs file system for replicated volumes), and grows or shrinks its image
 * file by the amounts that ../budget.ts computes.
 */
import { type BudgetInput, checkNotNearlyFull, planBudget, planGrowth, planShrink } from "../budget.ts";
import type { LocalVolumeUsage, PoolBudget, PoolSpace } from "../pool.ts";
import { btrfs, syncFileSystem } from "./btrfs.ts";
import { exists, listNames } from "./files.ts";
import { IncomingStreams } from "./incoming.ts";
import type { Subvolumes } from "./subvolumes.ts";
import type { VolumeQuotas } from "./volume_quotas.ts";

/**
 * How long the pool must have surplus space before its image file is shrunk. The delay exists because a volume that was
 * emptied often fills up again.
 */
const surplusDelayMs = 30_000;

export class PoolSpaceManager {
  readonly incomingStreams = new IncomingStreams({
    measure: () => this.growIfNeeded(),
    reclaimDeletedSpace: () => this.reclaimDeletedSpace(),
  });
  /** The expected size of each restore in progress, by volume name. */
  readonly stagedRestoreBytes = new Map<string, number>();
  readonly #subvolumes: Subvolumes;
  readonly #quotas: VolumeQuotas;
  #surplusSinceMs: number | undefined;

  constructor(subvolumes: Subvolumes, quotas: VolumeQuotas) {
    this.#subvolumes = subvolumes;
    this.#quotas = quotas;
  }

  async ensureHeadroom(): Promise<PoolSpace> {
    const measurements = await this.growIfNeeded();
    this.incomingStreams.stopIfLowOnSpace(measurements);
    checkNotNearlyFull(measurements);
    return measurements.space;
  }

  async budget(): Promise<PoolBudget> {
    return planBudget(await this.measure());
  }

  async shrink(): Promise<void> {
    if (!(await this.#subvolumes.openIfInitialized())) return;
    // The empty key locks the whole file system.
    await this.#subvolumes.locks.run("", async () => {
      const plan = planShrink(await this.#measureOpenedPool());
      const nowMs = performance.now();
      // Free space does not count as surplus during a restore, because the image file was grown for the restored data.
      this.#surplusSinceMs =
        plan === undefined || this.stagedRestoreBytes.size > 0 ? undefined : (this.#surplusSinceMs ?? nowMs);
      if (plan === undefined || (!plan.isUrgent && nowMs - (this.#surplusSinceMs ?? nowMs) < surplusDelayMs)) return;
      await this.#subvolumes.fileSystem.shrink(plan.bytes);
    });
  }

  async reclaimDeletedSpace(): Promise<void> {
    await this.#subvolumes.open();
    // `filesystem sync` wakes the btrfs cleaner thread, and `subvolume sync` waits until it has freed the space.
    await btrfs("filesystem", "sync", this.#subvolumes.root);
    await btrfs("subvolume", "sync", this.#subvolumes.root);
    await syncFileSystem(this.#subvolumes.root);
  }

  async measure(): Promise<BudgetInput> {
    await this.#subvolumes.open();
    return this.#measureOpenedPool();
  }

  async #measureOpenedPool(): Promise<BudgetInput> {
    const volumes: LocalVolumeUsage[] = [];
    for (const name of await listNames(`${this.#subvolumes.root}/volumes`)) {
      const data = `${this.#subvolumes.root}/volumes/${name}/data`;
      // Ignore errors, because the volume is not locked and its data can vanish at any time.
      const usage = (await exists(data)) ? await this.#quotas.readUsage(name, data).catch(() => undefined) : undefined;
      if (usage === undefined) this.#quotas.forget(name);
      const stagedBytes = this.stagedRestoreBytes.get(name);
      if (usage !== undefined) volumes.push(usage);
      else if (stagedBytes !== undefined) volumes.push({ name, sizeBytes: stagedBytes, usedBytes: 0 });
    }
    const fileSystem = this.#subvolumes.fileSystem;
    const [space, disk] = await Promise.all([fileSystem.space(), fileSystem.disk()]);
    return {
      space,
      disk,
      volumes,
      headroomBytes: fileSystem.headroomBytes,
      incomingBytes: this.incomingStreams.writtenBytes,
    };
  }

  /**
   * Grows the image file if the pool lacks room for `extraBytes` of additional data, and returns the new measurements.
   * The lock is taken only if the file has to grow, so a call that needs no growth does not wait for a running shrink.
   */
  async growIfNeeded(extraBytes = 0): Promise<BudgetInput> {
    const measurements = await this.measure();
    if (planGrowth(measurements, extraBytes) === 0) return measurements;
    return this.#subvolumes.locks.run("", async () => {
      const bytes = planGrowth(await this.#measureOpenedPool(), extraBytes);
      if (bytes > 0) await this.#subvolumes.fileSystem.grow(bytes);
      return this.#measureOpenedPool();
    });
  }
}
