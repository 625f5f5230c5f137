/**
 * Runs btrfs scrubs (checksum verification) on the node's replicated volumes, and tracks which of a volume's subvolumes
 * are affected by the damage that a scrub found.
 */
import type { PoolDamage, Snapshot } from "../pool.ts";
import { type Subvolume, showSubvolume } from "./btrfs.ts";
import { exists, listNames } from "./files.ts";
import { type Damage, isScrubDue, readScrubRecord, type ScrubTarget, saveDamage, scrub } from "./scrub.ts";
import { isReplicationSnapshot, type Subvolumes, toSnapshot } from "./subvolumes.ts";

export class Scrubber {
  readonly #subvolumes: Subvolumes;

  constructor(subvolumes: Subvolumes) {
    this.#subvolumes = subvolumes;
  }

  async scrubIfDue(signal: AbortSignal): Promise<void> {
    if (!(await this.#subvolumes.openIfInitialized())) return;
    const { counters } = this.#subvolumes.fileSystem;
    if (!(await isScrubDue(this.#subvolumes.root, counters))) return;
    const targets: ScrubTarget[] = [];
    for (const volume of await listNames(`${this.#subvolumes.root}/volumes`)) {
      const withLockedPath: ScrubTarget["withLockedPath"] = (use) =>
        this.#subvolumes.withVolumeLock(volume, async () => {
          // Check only now, under the lock, whether this node has the volume's writable data or a standby copy. A scrub
          // takes hours, so the volume may have moved to another node since the scrub began.
          const part = (await exists(this.#subvolumes.dataPath(volume))) ? "data" : "copy";
          const path = await this.#subvolumes.pathOf(volume, part);
          if (path !== undefined) await use(path, part);
          return path !== undefined;
        });
      targets.push({ volume, withLockedPath });
    }
    await scrub(this.#subvolumes.root, counters, targets, signal);
  }

  async damage(): Promise<PoolDamage | undefined> {
    const record = (await this.#subvolumes.openIfInitialized())
      ? await readScrubRecord(this.#subvolumes.root)
      : undefined;
    if (record === undefined || record.errors === 0) return undefined;
    const volumes: PoolDamage["volumes"][number][] = [];
    for (const { volume } of record.damaged) {
      const damage = await this.#subvolumes.withVolumeLock(volume, () => this.#damageOf(volume));
      if (damage !== undefined) volumes.push({ volume, part: damage.part, file: damage.file });
    }
    // Report nothing if the data of all damaged volumes has been replaced since the scrub.
    return volumes.length === 0 && record.damaged.length > 0 ? undefined : { volumes };
  }

  /** The volume's snapshots, oldest first, with the damaged ones marked. */
  async snapshotsWithDamageFlags(volume: string): Promise<Snapshot[]> {
    if (!(await this.#subvolumes.openIfInitialized())) return [];
    return this.#subvolumes.withVolumeLock(volume, async () => {
      const isDamaged = await this.createDamagePredicate(volume);
      return (await this.#subvolumes.listSnapshots(volume)).map(([name, subvolume]) => ({
        ...toSnapshot(name, subvolume),
        ...(isDamaged(name, subvolume) && { isDamaged: true }),
      }));
    });
  }

  /**
   * Returns the damage that the last scrub found in the volume, unless the damaged subvolume has since been replaced.
   */
  async #damageOf(volume: string): Promise<Damage | undefined> {
    const damage = (await readScrubRecord(this.#subvolumes.root))?.damaged.find((each) => each.volume === volume);
    const path = damage && (await this.#subvolumes.pathOf(volume, damage.part));
    if (damage === undefined || path === undefined) return undefined;
    // Subvolume IDs only increase, and `lastSubvolume` is the highest ID that is damaged. So if the current subvolume
    // has a higher ID, it has replaced the damaged one.
    return (await showSubvolume(path)).id <= damage.lastSubvolume ? damage : undefined;
  }

  /**
   * If the volume is damaged, marks the subvolume at `path` and all older subvolumes as damaged too, because they may
   * share blocks.
   */
  async propagateDamage(volume: string, part: Damage["part"], path: string): Promise<void> {
    const damage = await this.#damageOf(volume);
    if (damage === undefined) return;
    await saveDamage(this.#subvolumes.root, { ...damage, part, lastSubvolume: (await showSubvolume(path)).id });
  }

  /** Returns a predicate that tests whether a replication snapshot of the volume is damaged. */
  async createDamagePredicate(volume: string): Promise<(name: string, subvolume: Subvolume) => boolean> {
    const damaged = (await readScrubRecord(this.#subvolumes.root))?.damaged ?? [];
    const lastDamagedId = damaged.find((each) => each.volume === volume && each.part === "copy")?.lastSubvolume ?? 0;
    return (name, subvolume) => isReplicationSnapshot(name) && subvolume.id <= lastDamagedId;
  }
}
