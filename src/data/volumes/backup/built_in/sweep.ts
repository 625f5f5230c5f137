/** Deletes built-in backups that have expired or must give way, each with its data and its log. */

import { backupStatusOfItem } from "../../../../cluster/inventory/backup_status.ts";
import { takeInventory } from "../../../../cluster/inventory/inventory.ts";
import { rfc3339 } from "../../../../env/clock.ts";
import type { Env } from "../../../../env/env.ts";
import { configMapKind } from "../../../../kinds/core/config_map.ts";
import type { PodFiles } from "../../../../node/host.ts";
import type { DiskStats } from "../../../../node/metrics/disk_stats.ts";
import { builtInObjectRef } from "../../../../wherry_api/storage/built_in_backups.ts";
import { BackupError } from "../../../backup/backup_error.ts";
import type { Destination } from "../../../backup/destination.ts";
import { directoryDestination } from "../../../backup/directory.ts";
import { isFutureBackup } from "../../../backup/future.ts";
import {
  archiveOfCompanionFile,
  builtInWriter,
  isIncompleteBackup,
  manifestFileName,
  parseBackupName,
} from "../../../backup/names.ts";
import { type BackupSchedule, isSameDestination } from "../../../backup/schedule.ts";
import type { VolumeCluster } from "../../cluster.ts";
import { readInventoryInput } from "../../groups/read_inventory.ts";
import type { RoomSources } from "../../listing/volume_room.ts";
import { updateDestinationRecord } from "../../repository/destination_record.ts";
import { findPassword } from "../../repository/password.ts";
import { repositoryName } from "../../repository/repository.ts";
import type { DatabaseLog } from "../../wal/retention.ts";
import { announceDrop, readStateObject } from "../../wal/state_object.ts";
import { readClusterTag } from "../cluster_tag.ts";
import { evictionOrder, expiredBackups, ownBackups } from "../expiry.ts";
import { clearLastGoodBackups } from "../last_good.ts";
import { maintainDestination } from "../maintenance.ts";
import { readItemStatuses } from "../record_status.ts";
import { findRunningBackups } from "../running_backups.ts";
import { findBuiltInState, findScheduleToReplace } from "../schedule_objects.ts";
import { isBelow, marginsAt, readRoom } from "./room.ts";

export interface SweepEffects extends VolumeCluster, RoomSources, Pick<Env, "disk" | "log"> {
  readonly diskStats: DiskStats;
  readonly files: Pick<PodFiles, "removeTree">;
  /** Gets what is left of the databases' logs. */
  readonly onLogs: (logs: readonly DatabaseLog[]) => void;
}

/** A backup without a manifest may be about to reach its node for this long. */
const startingMs = 5 * 60_000;

export class Sweep {
  readonly #effects: SweepEffects;
  readonly #schedule: BackupSchedule;
  readonly #destination: Destination;
  readonly #signal: AbortSignal;
  #cluster = "";
  #files: readonly string[] = [];

  constructor(effects: SweepEffects, schedule: BackupSchedule, signal: AbortSignal) {
    this.#effects = effects;
    this.#schedule = schedule;
    this.#destination = directoryDestination(effects.disk, schedule.to);
    this.#signal = signal;
  }

  /**
   * Returns the share of their quarter that the remaining backups take. Returns undefined, and deletes nothing, while a
   * backup runs and the disk has room.
   */
  async run({ trustsClock }: { readonly trustsClock: boolean }): Promise<number | undefined> {
    const { client, clock } = this.#effects;
    this.#cluster = await readClusterTag(client);
    await this.#list();
    let usage = await this.#measure();
    if (!isBelow(usage, marginsAt.deleteOld) && (await this.#isBackupRunning())) return undefined;
    const expired = trustsClock ? expiredBackups(this.#backups, await this.#lastGoodBackups(), clock.now()) : [];
    const isShort = () => usage.usedBytes > usage.quotaBytes || isBelow(usage, marginsAt.deleteOld);
    // Data that a stopped backup has left goes before any backup does.
    const mayHaveLeftovers =
      isBelow(usage, marginsAt.resume) && this.#backups.some((name) => isIncompleteBackup(name, this.#files));
    if (expired.length > 0 || mayHaveLeftovers || (isShort() && usage.usedBytes > 0)) {
      await this.#remove(expired, "it has expired");
      usage = await this.#measure();
    }
    for (const backup of evictionOrder(this.#backups, this.#files, clock.now())) {
      if (!isShort()) break;
      await this.#remove([backup], "there is no room for it");
      usage = await this.#measure();
    }
    if (isBelow(usage, marginsAt.deleteAll) && this.#backups.length > 0) {
      await this.#remove(this.#backups, "the disk is nearly full");
      usage = await this.#measure();
    }
    return usage.usedBytes / usage.quotaBytes;
  }

  get #backups(): string[] {
    return ownBackups(this.#files, this.#cluster);
  }

  async #list(): Promise<void> {
    this.#files = await this.#effects.disk.list(this.#schedule.to);
  }

  /** The repository and the logs. Another cluster's have other names. */
  async #dataDirectories(): Promise<string[]> {
    const password = await findPassword(this.#effects.client, this.#schedule.to);
    const names =
      password === undefined ? [] : [repositoryName(password), repositoryName(password).replace("volumes", "wal")];
    return names.map((name) => `${this.#schedule.to}/${name}`);
  }

  async #measure() {
    const { to } = this.#schedule;
    const room = await readRoom(this.#effects, to);
    if (room === undefined) throw new BackupError(`the disk of ${to} cannot be measured`);
    const paths = [...(await this.#dataDirectories()), ...this.#backups.map((name) => `${to}/${name}`)];
    const sizes = await this.#effects.diskStats.usedBytes(paths);
    return { ...room, usedBytes: [...sizes.values()].reduce((sum, bytes) => sum + bytes, 0) };
  }

  async #isBackupRunning(): Promise<boolean> {
    const { client, clock } = this.#effects;
    if (this.#schedule.builtIn?.obstacle === undefined && (await findBuiltInState(client))?.running) return true;
    const isStarting = (name: string) =>
      !this.#files.includes(manifestFileName(name)) &&
      Math.abs(clock.now() - Date.parse(parseBackupName(name)?.created ?? "")) < startingMs;
    return this.#backups.some(isStarting) || (await findRunningBackups(this.#effects, this.#files)).length > 0;
  }

  /** The recorded statuses also name the backups of removed bind mounts, which must expire. */
  async #lastGoodBackups(): Promise<string[]> {
    const { client } = this.#effects;
    const statuses = await readItemStatuses(client);
    return takeInventory(await readInventoryInput(client)).flatMap((item) => {
      const lastGood = backupStatusOfItem(item, statuses)?.lastGood;
      return lastGood !== undefined && isSameDestination(lastGood.to, this.#schedule.to) ? lastGood.backup : [];
    });
  }

  async #remove(backups: readonly string[], reason: string): Promise<void> {
    for (const backup of backups) {
      await this.#destination.remove(backup);
      this.#effects.log.info("deleted a built-in backup", { file: backup, reason });
    }
    await this.#list();
    for (const name of this.#files) {
      const archive = archiveOfCompanionFile(name) ?? "";
      if (ownBackups([archive], this.#cluster).length > 0 && !this.#files.includes(archive))
        await this.#destination.remove(name);
    }
    const nowMs = this.#effects.clock.now();
    const latest = this.#backups.findLast((name) => !isFutureBackup(name, nowMs)) ?? this.#backups.at(-1);
    await (latest === undefined ? this.#removeAllData() : this.#removeUnusedData(latest));
    await this.#list();
  }

  async #removeUnusedData(latestBackup: string): Promise<void> {
    const { log, onLogs } = this.#effects;
    const schedule = this.#schedule;
    const retention = {
      schedule,
      owner: { cluster: this.#cluster, writer: builtInWriter },
      storeClusterId: "",
      latestBackup,
    };
    const options = {
      destination: this.#destination,
      target: { to: schedule.to },
      retention,
      previousCheck: undefined,
    };
    const { pruned, logs, reach } = await maintainDestination(
      this.#effects,
      { ...options, isBuiltIn: true, alwaysPrunes: true },
      this.#signal,
    );
    this.#signal.throwIfAborted();
    if (logs !== undefined && !(await this.#hasOwnSchedule())) onLogs(logs);
    if (reach !== undefined) await this.#recordState({ reach: JSON.stringify(reach) });
    if (pruned.problem === undefined) return;
    // Further deletions would free nothing either, so they must wait unless the apps need the room.
    const room = await readRoom(this.#effects, schedule.to);
    if (room === undefined || !isBelow(room, marginsAt.deleteAll)) throw new BackupError(pruned.problem);
    log.warn("cannot free the space of deleted built-in backups", { error: pruned.problem });
  }

  /** Needs neither restic nor free space. */
  async #removeAllData(): Promise<void> {
    const { client, clock, files } = this.#effects;
    const { to } = this.#schedule;
    // A backup that the owner has put here uses the same repository.
    const mayUseData = (name: string) => {
      const parsed = parseBackupName(name);
      return parsed !== undefined && ((parsed.owner ?? parsed.fork)?.cluster ?? this.#cluster) === this.#cluster;
    };
    if (!this.#files.some(mayUseData)) {
      await updateDestinationRecord(client, to, { archive: null, repository: undefined });
      for (const directory of await this.#dataDirectories()) await files.removeTree(directory);
    }
    await clearLastGoodBackups(client, to, (backup) => !this.#files.includes(backup));
    await this.#recordState({ reach: null });
    const databases = Object.keys((await readStateObject(client)).states);
    if (databases.length > 0 && !(await this.#hasOwnSchedule()))
      await announceDrop(client, databases, rfc3339(clock.now()));
  }

  /** The databases' periods then describe that schedule's destination. */
  async #hasOwnSchedule(): Promise<boolean> {
    return (await findScheduleToReplace(this.#effects.client)) !== undefined;
  }

  async #recordState(data: Readonly<Record<string, string | null>>): Promise<void> {
    await this.#effects.client.patch(configMapKind, builtInObjectRef, "application/merge-patch+json", { data });
  }
}
