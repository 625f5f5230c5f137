/**
 * Models the backup destination in the randomized volume tests. The model tracks what Wherry reports each backup to
 * contain, and which backups must still exist. The test application numbers its writes. "Version N" means the
 * application's data after write N.
 */
import type { App } from "./app.ts";
import type { VolumeTestCluster } from "./cluster.ts";
import type { Copies } from "./copies.ts";
import type { RetentionFlags, Setup, VolumeName } from "./plan.ts";
import { backupsToKeep, defaultPolicy, type Policy } from "./retention.ts";
import { claimNameOf, dumpPodName, namespace, noData, shopManifests, type Version, versionIn } from "./shop.ts";
import { outputOf, type User, type VolumeRow } from "./user.ts";
import type { ViolationName, Violations } from "./violations.ts";

/** Something that a backup can contain: a volume, or the output of the application's dump command. */
export type Item = VolumeName | "dump";

export interface Backup {
  readonly path: string;
  readonly timeMs: number;
  /** When the test noticed that the backup had ended. */
  readonly endedMs: number;
  /**
   * Identifies the backup schedule that took this backup. The number goes up each time scheduling is turned on.
   * Undefined for a manual backup.
   */
  readonly scheduleNumber: number | undefined;
  /** The versions of the application's data while the backup ran. */
  readonly versions: readonly Version[];
  /** The items that `backup verify` reported as intact and consistent, and that have not expired. */
  readonly goodItems: Set<Item>;
  /**
   * True if the backup has a key file but no manifest. `backup verify` rejects such a backup, but the volumes saved
   * before the interruption can be restored.
   */
  readonly isInterrupted: boolean;
  /**
   * The volumes whose last good backup is this backup, according to `volume list`. It is filled only for an interrupted
   * backup, which `backup verify` cannot check.
   */
  readonly volumesReportedGood: Set<VolumeName>;
  /** The items that retention may delete. */
  readonly prunableItems: Set<Item>;
  /** The version that each item had when it was restored in a test. */
  readonly restoredVersions: Map<Item, Version>;
  /** True if this is the last good backup of a deleted volume, so retention must not delete it. */
  isPinned: boolean;
  /** True if files were deleted from the destination after the backup was written. */
  mayBeAffectedByPruning: boolean;
  exists: boolean;
}

interface Dependencies {
  readonly cluster: VolumeTestCluster;
  readonly setup: Setup;
  readonly user: User;
  readonly app: App;
  readonly copies: Copies;
  readonly violations: Violations;
}

const archivePattern = /^wherry-(\d{4})(\d\d)(\d\d)T(\d\d)(\d\d)(\d\d)Z(-.*)?\.tar\.gz\.age$/;

export class Backups {
  /** This cluster's backups, oldest first. */
  readonly all: Backup[] = [];
  /** Undefined while there is no schedule. */
  policy: Policy | undefined;
  readonly #deps: Dependencies;
  readonly #items: readonly Item[];
  readonly #seenFiles = new Set<string>();
  #scheduleNumber = 0;
  #files: readonly string[] = [];
  #testRestoreCount = 0;

  constructor(deps: Dependencies) {
    this.#deps = deps;
    this.#items = [...deps.setup.volumes, ...(deps.setup.hasDump ? ["dump" as const] : [])];
  }

  /** Records that the backup schedule was set with these retention flags. Omitted flags keep their values. */
  setSchedule(flags: RetentionFlags): void {
    if (this.policy === undefined) this.#scheduleNumber++;
    this.policy = { ...defaultPolicy, ...this.policy, ...flags };
  }

  /** Whether the backup still exists and has a good, non-empty copy of every volume. */
  isComplete({ exists, goodItems, versions }: Backup): boolean {
    return exists && !versions.includes(noData) && this.#deps.setup.volumes.every((volume) => goodItems.has(volume));
  }

  /** Pins the last good backup. Call it when the application's volumes are deleted. */
  pinLastGoodBackup(version: Version): void {
    const { history } = this.#deps.app;
    const last = this.all.findLast(({ goodItems }) => this.#deps.setup.volumes.some((volume) => goodItems.has(volume)));
    if (last?.versions.every((each) => history.rootOf(each) === history.rootOf(version))) last.isPinned = true;
  }

  /**
   * Lets retention delete the pinned backups of deleted volumes again. Call this when those volumes may have been
   * restored, because restored volumes get new backups. `versions` identifies the volumes: a backup is unpinned if its
   * data descends from the same first write as one of these versions.
   */
  unpin(versions: readonly Version[]): void {
    const { history } = this.#deps.app;
    const roots = versions.map((version) => history.rootOf(version));
    for (const backup of this.all)
      if (backup.versions.some((version) => roots.includes(history.rootOf(version)))) backup.isPinned = false;
  }

  /**
   * Makes `update` ignore all archives that it has not seen yet. Call this after another cluster has backed up to the
   * destination.
   */
  async ignoreNewArchives(): Promise<void> {
    for (const name of await this.#deps.cluster.destinationFiles()) this.#seenFiles.add(name);
  }

  /**
   * Records and returns the new backups, and checks that every deletion was allowed by the retention policy. The
   * destination must be mounted.
   */
  async update(): Promise<Backup[]> {
    const { cluster, app } = this.#deps;
    const files = await cluster.destinationFiles();
    const wereFilesDeleted = this.#files.some((file) => !files.includes(file));
    this.#files = files;
    const earlier = this.all.filter(({ exists }) => exists);
    const added: Backup[] = [];
    for (const name of files.filter((each) => archivePattern.test(each) && !this.#seenFiles.has(each)).sort()) {
      this.#seenFiles.add(name);
      const path = `${cluster.destination}/${name}`;
      const timeMs = Date.parse(name.replace(archivePattern, "$1-$2-$3T$4:$5:$6Z"));
      const siblingFiles = files.filter((file) => file !== name && file.startsWith(name.replace(/tar\.gz\.age$/, "")));
      added.push({
        path,
        timeMs,
        endedMs: cluster.nowMs(),
        versions: app.versionsSince(timeMs),
        // Only a scheduled backup has a suffix (group 7) in its file name.
        scheduleNumber: archivePattern.exec(name)?.[7] === undefined ? undefined : this.#scheduleNumber,
        isInterrupted: siblingFiles.length > 0 && !siblingFiles.some((file) => file.endsWith(".manifest")),
        goodItems: await this.#verify(path),
        volumesReportedGood: new Set(),
        prunableItems: new Set(),
        restoredVersions: new Map(),
        isPinned: false,
        mayBeAffectedByPruning: false,
        exists: true,
      });
    }
    this.all.push(...added);
    const violationIfDeleted = this.#applyRetention();
    if (wereFilesDeleted) for (const backup of earlier) await this.#checkKept(backup, violationIfDeleted);
    return added;
  }

  /**
   * Tests each good item that has not been tested yet, by restoring it under another name. If `retestAfterPruning` is
   * set, backups that pruning may have damaged are tested again.
   */
  async testRestores({ retestAfterPruning = false } = {}): Promise<void> {
    const { violations, setup } = this.#deps;
    for (const backup of this.all) {
      for (const item of backup.goodItems)
        if (!backup.restoredVersions.has(item) || (retestAfterPruning && backup.mayBeAffectedByPruning))
          await this.#testRestore(backup, item);
      for (const volume of backup.volumesReportedGood)
        if (backup.exists && !backup.restoredVersions.has(volume)) await this.#testRestore(backup, volume);
      const versions = new Set(setup.volumes.flatMap((volume) => backup.restoredVersions.get(volume) ?? []));
      if (versions.size > 1)
        violations.report("mixed-instants", `${backup.path} has its volumes at writes ${[...versions].join(" and ")}`);
    }
  }

  /** Checks that `volume list` does not report a last good backup that is newer than the real one. */
  checkLastGoodBackupTimes(rows: readonly VolumeRow[]): void {
    for (const volume of this.#deps.setup.volumes) {
      const reported = rows.find(({ claim }) => claim === claimNameOf(volume))?.lastGoodBackup;
      const last = this.all.findLast(({ goodItems }) => goodItems.has(volume));
      const reportedMs = Date.parse(reported ?? "");
      if (reported === undefined || reportedMs <= (last?.endedMs ?? 0)) continue;
      const reportedBackup = this.all.findLast(({ timeMs, endedMs }) => timeMs <= reportedMs && reportedMs <= endedMs);
      // An interrupted backup may still contain the volume, so accept the report. `testRestores` verifies it later.
      if (reportedBackup?.exists && reportedBackup.isInterrupted) reportedBackup.volumesReportedGood.add(volume);
      else
        this.#deps.violations.report(
          "backup-age-too-low",
          `volume list dates the last good backup of ${volume} ${reported}, but it is ${last?.path ?? "missing"}`,
        );
    }
  }

  async #verify(path: string): Promise<Set<Item>> {
    const { stdout } = await this.#deps.user.run(`backup verify ${path}`);
    const intact = stdout.split("\n").filter((line) => /snapshot [0-9a-f]{8}/.test(line) && !/INCONSISTENT/.test(line));
    const isListed = (item: Item) => {
      const name = `${namespace}/${item === "dump" ? "db" : claimNameOf(item)}`;
      return intact.some((line) => line.includes(name) && /\bdump\b/.test(line) === (item === "dump"));
    };
    return new Set(this.#items.filter(isListed));
  }

  /**
   * Marks items as prunable once the retention policy no longer covers them. The returned function gives the violation
   * to report if an item is missing, or undefined if the item may be deleted.
   */
  #applyRetention(): (backup: Backup, item: Item) => ViolationName | undefined {
    const { policy } = this;
    const keepReasons = new Map<Item, ReadonlyMap<Backup, "recent" | "periodic">>();
    const isFromCurrentSchedule = ({ scheduleNumber }: Backup) =>
      policy !== undefined && scheduleNumber === this.#scheduleNumber;
    const scheduledBackups = this.all.filter(isFromCurrentSchedule);
    // After the application is deleted, the schedule takes empty backups. They count toward the retention limits, and
    // so push out older backups. This is allowed, because the documentation promises to keep only the last good backup
    // of a deleted item.
    const lastIndexWithData = scheduledBackups.findLastIndex(({ versions }) =>
      versions.some((version) => version !== noData),
    );
    const backupsSinceDeletion = scheduledBackups
      .slice(lastIndexWithData + 1)
      .filter(({ goodItems }) => goodItems.size === 0);
    for (const item of this.#items) {
      const good = scheduledBackups.filter((backup) => backup.goodItems.has(item));
      const kept = backupsToKeep([...good, ...backupsSinceDeletion], policy ?? defaultPolicy);
      for (const last of good.slice(-1)) kept.set(last, "recent");
      for (const backup of good) if (!kept.has(backup)) backup.prunableItems.add(item);
      keepReasons.set(item, kept);
    }
    return (backup, item) => {
      if (!isFromCurrentSchedule(backup)) return "unmanaged-backup-gone";
      if (backup.prunableItems.has(item))
        return backup.isPinned && item !== "dump" ? "deleted-volume-backup-gone" : undefined;
      return item === "dump" ? "dump-gone" : `${keepReasons.get(item)?.get(backup) ?? "recent"}-backup-gone`;
    };
  }

  async #checkKept(backup: Backup, violationIfDeleted: (backup: Backup, item: Item) => ViolationName | undefined) {
    backup.mayBeAffectedByPruning = true;
    backup.exists = this.#files.some((file) => backup.path.endsWith(`/${file}`));
    const remainingItems =
      backup.exists && backup.goodItems.size > 0 ? await this.#verify(backup.path) : new Set<Item>();
    for (const item of [...backup.goodItems].filter((each) => !remainingItems.has(each))) {
      backup.goodItems.delete(item);
      const violation = violationIfDeleted(backup, item);
      const policy = JSON.stringify(this.policy);
      if (violation !== undefined) this.#deps.violations.report(violation, `${item} of ${backup.path}, with ${policy}`);
    }
  }

  async #testRestore(backup: Backup, item: Item): Promise<void> {
    const { cluster, setup, user, copies, violations } = this.#deps;
    const claim = `probe-${++this.#testRestoreCount}`;
    const sourceFlags = item === "dump" ? `--dump ${dumpPodName}` : `--volume ${claimNameOf(item)} --new-name ${claim}`;
    const line = `restore ${backup.path} -n ${namespace} ${sourceFlags}`;
    let result = await user.run(line);
    if (result.code !== 0 && (await user.run(`get namespace ${namespace}`)).code !== 0) {
      await user.runOrReport("apply -f -", { input: shopManifests(setup, cluster).base });
      result = await user.run(line);
    }
    if (result.code !== 0) return violations.report("backup-not-restorable", `wherry ${line}: ${outputOf(result)}`);
    const version = item === "dump" ? versionIn("data", result.stdout) : await copies.consumeTestRestore(claim, item);
    if (!backup.versions.includes(version) || version !== (backup.restoredVersions.get(item) ?? version))
      violations.report(
        "backup-has-wrong-data",
        `${item} of ${backup.path} is at write ${version}, not at ${backup.versions.join(" or ")}: ${outputOf(result)}`,
      );
    backup.restoredVersions.set(item, version);
  }
}
