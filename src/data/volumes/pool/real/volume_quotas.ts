/**
 * Measures the replicated volumes that this node serves, and sets the btrfs quotas that ../quota.ts computes for them.
 */
import type { LocalVolumeUsage } from "../pool.ts";
import { needsLargerQuota, planQuota } from "../quota.ts";
import { btrfs, run, showQuota, showSubvolume, syncFileSystem } from "./btrfs.ts";
import type { BtrfsCounters } from "./counters.ts";
import { punchHoles } from "./holes.ts";

const measureTimeoutMs = 60_000;
const remeasureIntervalMs = 60_000;
/** The largest fraction of time that is spent measuring a volume with du. */
const maxMeasuringTimeFraction = 0.05;
/** How long `fallocate --dig-holes` may spend making a volume's files sparse again. */
const punchHolesTimeoutSeconds = 20;

interface QuotaState {
  readonly subvolumeId: number;
  /** The volume's size. It is undefined after a restart, because btrfs stores only the quota. */
  sizeBytes: number | undefined;
  quotaBytes: number;
  /**
   * The usage that btrfs reports minus the size of the files. The difference arises because btrfs counts a partly
   * overwritten extent in full.
   */
  overheadBytes: number;
  lastMeasurement?:
    | { readonly referencedBytes: number; readonly atMs: number; readonly earliestNextAtMs: number }
    | undefined;
}

async function fileBytesOf(path: string): Promise<number> {
  // du fails if a file vanishes during the walk, but still prints the total.
  const args = ["--summarize", "--one-file-system", "--block-size=1", path];
  const { stdout } = await run("du", args, { signal: AbortSignal.timeout(measureTimeoutMs), successExitCodes: [0, 1] });
  return /^\d+\t/.test(stdout) ? Number.parseInt(stdout, 10) : Number.POSITIVE_INFINITY;
}

export class VolumeQuotas {
  readonly #counters: () => BtrfsCounters;
  readonly #entries = new Map<string, QuotaState>();

  constructor(counters: () => BtrfsCounters) {
    this.#counters = counters;
  }

  /** Sets the size limit of a subvolume that is, or is about to become, the volume's writable data. */
  async setLimit(volume: string, path: string, sizeBytes: number): Promise<void> {
    const { usedBytes } = await showQuota(path);
    // Keep the quota above the current usage, even if that exceeds `sizeBytes`. A volume that arrives from another node
    // may already use more than its size. With a lower quota, it would be unwritable until `planAdjustment` raises the
    // quota.
    const quotaBytes = Math.ceil(Math.max(sizeBytes, usedBytes + sizeBytes / 10));
    await btrfs("qgroup", "limit", String(quotaBytes), path);
    const { id } = await showSubvolume(path);
    this.#entries.set(volume, { subvolumeId: id, sizeBytes, quotaBytes, overheadBytes: 0 });
  }

  /**
   * Punches holes in the files at `path` if they exceed the volume's size. `path` is a clone: a writable copy of a
   * snapshot that is about to become the volume's data. Its files can be too large because versions of Wherry before
   * 0.2.1, and older ones of btrfs-progs, filled the holes of sparse files with zeros when they received a snapshot.
   */
  async makeSparseIfOversized(path: string, sizeBytes: number): Promise<void> {
    if ((await showQuota(path)).usedBytes <= sizeBytes) return;
    // Stop if the files themselves fit in the volume. The excess usage then comes from partly overwritten extents,
    // which punching holes does not free. Trying anyway would only delay the failover that is waiting for this clone.
    if ((await fileBytesOf(path).catch(() => 0)) <= sizeBytes) return;
    await punchHoles(path, punchHolesTimeoutSeconds);
    await syncFileSystem(path);
  }

  /** Removes the volume's cached measurements. Call it after the volume's data has been deleted. */
  forget(volume: string): void {
    this.#entries.delete(volume);
  }

  async readUsage(volume: string, path: string): Promise<LocalVolumeUsage> {
    const { entry, referencedBytes } = await this.#read(volume, path);
    const usedBytes = Math.max(0, referencedBytes - entry.overheadBytes);
    return { name: volume, sizeBytes: entry.sizeBytes ?? entry.quotaBytes, usedBytes };
  }

  /**
   * Measures the volume and plans its quota. This can be slow, so it runs without the volume's lock. If the quota must
   * change, resolves to a function that the caller runs under the lock.
   */
  async planAdjustment(
    volume: string,
    path: string,
    capacityBytes: number,
  ): Promise<(() => Promise<void>) | undefined> {
    const { entry, referencedBytes } = await this.#read(volume, path);
    // During an expansion, the PersistentVolume is updated last, so its `capacityBytes` may still be the old size. Use
    // the cached size if that is larger.
    const sizeBytes = Math.max(capacityBytes, entry.sizeBytes ?? 0);
    if (sizeBytes !== entry.sizeBytes) entry.lastMeasurement = undefined;
    entry.sizeBytes = sizeBytes;
    let fileBytes = referencedBytes;
    if (needsLargerQuota(sizeBytes, referencedBytes)) {
      const { lastMeasurement } = entry;
      const atMs = performance.now();
      if (lastMeasurement !== undefined) {
        const changeBytes = Math.abs(referencedBytes - lastMeasurement.referencedBytes);
        const isDue =
          changeBytes >= sizeBytes / 100 || (changeBytes > 0 && atMs - lastMeasurement.atMs >= remeasureIntervalMs);
        if (!isDue || atMs < lastMeasurement.earliestNextAtMs) return undefined;
      }
      try {
        fileBytes = await fileBytesOf(path);
      } finally {
        entry.lastMeasurement = {
          referencedBytes,
          atMs,
          earliestNextAtMs: atMs + (performance.now() - atMs) / maxMeasuringTimeFraction,
        };
      }
    } else entry.lastMeasurement = undefined;
    const { quotaBytes, overheadBytes } = planQuota({ sizeBytes, referencedBytes, fileBytes });
    entry.overheadBytes = overheadBytes;
    if (quotaBytes === entry.quotaBytes) return undefined;
    return async () => {
      if (this.#entries.get(volume) !== entry) return;
      await btrfs("qgroup", "limit", String(quotaBytes), path);
      entry.quotaBytes = quotaBytes;
    };
  }

  async #read(volume: string, path: string): Promise<{ entry: QuotaState; referencedBytes: number }> {
    let entry = this.#entries.get(volume);
    if (entry === undefined) {
      const { id } = await showSubvolume(path);
      const { limitBytes } = await showQuota(path);
      entry = this.#entries.get(volume) ?? {
        subvolumeId: id,
        sizeBytes: undefined,
        quotaBytes: limitBytes,
        overheadBytes: 0,
      };
      this.#entries.set(volume, entry);
    }
    const sysfsBytes = await this.#counters().referencedBytes(entry.subvolumeId);
    return { entry, referencedBytes: sysfsBytes ?? (await showQuota(path)).usedBytes };
  }
}
