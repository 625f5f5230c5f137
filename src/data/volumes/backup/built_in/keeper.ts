/** Decides whether the built-in backups run, stores their schedule, and keeps them within their room. See DESIGN.md. */

import { Informer } from "../../../../client/informer.ts";
import { takeInventory } from "../../../../cluster/inventory/inventory.ts";
import type { Item } from "../../../../cluster/inventory/item.ts";
import { rfc3339, sleep, sleepUntilNextTick } from "../../../../env/clock.ts";
import { describeError } from "../../../../env/log.ts";
import type { Random } from "../../../../env/random.ts";
import { type Deployment, deploymentKind } from "../../../../kinds/apps/deployment.ts";
import { configMapKind } from "../../../../kinds/core/config_map.ts";
import { type PersistentVolume, persistentVolumeKind } from "../../../../kinds/core/persistent_volume.ts";
import { secretKind } from "../../../../kinds/core/secret.ts";
import { ignoreNotFound } from "../../../../kinds/meta/status_error.ts";
import { childAbortController } from "../../../../lib/abort.ts";
import type { PodFiles } from "../../../../node/host.ts";
import { composeProjectLabel } from "../../../../wherry_api/deploy/compose_label.ts";
import {
  builtInDirectoryOf,
  builtInKeyFile,
  builtInObjectRef,
} from "../../../../wherry_api/storage/built_in_backups.ts";
import { BackupError } from "../../../backup/backup_error.ts";
import {
  type BackupSchedule,
  type BackupState,
  type BuiltInSettings,
  publicSettingsOf,
  scheduleObjectRef,
} from "../../../backup/schedule.ts";
import { updateDestinationRecord } from "../../repository/destination_record.ts";
import type { Restic } from "../../repository/restic.ts";
import { Mutex } from "../../repository/restic_queue.ts";
import { readClusterTag } from "../cluster_tag.ts";
import { ownBackups } from "../expiry.ts";
import { findBuiltInSchedule, findBuiltInState, writeBackupState, writeSchedule } from "../schedule_objects.ts";
import { isAppData } from "./new_data.ts";
import { isBelow, marginsAt, readRoom } from "./room.ts";
import type { SweepEffects } from "./sweep.ts";

export interface KeeperOptions extends SweepEffects {
  readonly nodeName: string;
  readonly dataDir: string;
  readonly random: Random;
  readonly files: Pick<PodFiles, "removeTree" | "fileSystemsOf">;
  readonly restic: Pick<Restic, "version"> | undefined;
  /** False with `--built-in-backups off`. */
  readonly isOn: boolean;
  readonly hasExternalEtcd: boolean;
  readonly isSingleServer: () => boolean;
}

const pollMs = 15_000;
/** Lets the changes of one deploy share a pass. */
const settleMs = 200;
const sweepIntervalMs = 10 * 60_000;
/** A clock that is wrong at boot is usually corrected within this time. */
const clockSettleMs = 2 * 60_000;
/** The key is 256 random bits, so a slow derivation would add no strength. */
const workFactor = 10;
/** The major number of Linux's mmcblk devices. */
const sdCardDevice = /^179:/;

const obstacles = {
  replaced: "a backup schedule replaces them",
  noRoom: "the disk is nearly full",
} as const;
const logTooLarge = "the built-in backups have filled their quarter of the disk";

export class BuiltInKeeper {
  readonly #options: KeeperOptions;
  readonly #to: string;
  readonly #turns = new Mutex();
  readonly #volumes: Informer<PersistentVolume>;
  readonly #deployments: Informer<Deployment>;
  readonly #startedMs: number;
  /** Undefined after a change of a volume or a Deployment. */
  #data: readonly Item[] | undefined;
  #isRunning = false;
  #hasRestic = false;
  /** The share of their quarter that the backups took after the last sweep. */
  #usedShare: number | undefined;
  /** When the last sweep ended, and which files and which pressure it had seen. */
  #lastSweep = { atMs: Number.NEGATIVE_INFINITY, situation: "" };

  constructor(options: KeeperOptions) {
    this.#options = options;
    this.#to = builtInDirectoryOf(options.dataDir);
    this.#startedMs = options.clock.monotonicMs();
    this.#volumes = new Informer(persistentVolumeKind, options);
    this.#deployments = new Informer(deploymentKind, { ...options, select: { labelSelector: composeProjectLabel } });
    const forgetData = () => {
      this.#data = undefined;
    };
    for (const informer of [this.#volumes, this.#deployments])
      informer.on({ add: forgetData, update: forgetData, delete: forgetData });
  }

  async run(signal: AbortSignal): Promise<void> {
    const { client, clock, log, isOn } = this.#options;
    // Backups that were taken before the switch was turned off must still expire.
    if (!isOn && (await findBuiltInState(client).catch(() => "unknown")) === undefined) return;
    let waiting = childAbortController(signal);
    // A command that follows an app's first deploy must find the destination.
    const wake = () => void (this.#isRunning || waiting.abort());
    this.#volumes.on({ add: wake, update: wake });
    this.#deployments.on({ add: wake });
    const watching = Promise.all([this.#volumes.run(signal), this.#deployments.run(signal)]);
    let lastError: string | undefined;
    while (!signal.aborted) {
      waiting.abort();
      waiting = childAbortController(signal);
      const error = await this.pass(signal).then(() => undefined, describeError);
      if (error !== undefined && error !== lastError && !signal.aborted)
        log.warn("cannot manage the built-in backups; retrying", { error });
      lastError = error;
      await sleepUntilNextTick(clock, pollMs, waiting.signal);
      if (waiting.signal.aborted) await sleep(clock, settleMs, signal);
    }
    await watching;
  }

  /** Brings the schedule up to date, and deletes what has expired or does not fit. */
  pass(signal: AbortSignal): Promise<void> {
    return this.#turns.run(signal, async () => {
      const schedule = await this.#updateSchedule();
      if (schedule !== undefined) await this.#sweepIfDue(schedule, signal);
    });
  }

  /** Returns the schedule, if this server has built-in backups. */
  async #updateSchedule(): Promise<BackupSchedule | undefined> {
    const { client, clock, disk, log, nodeName, isSingleServer } = this.#options;
    if (!this.#volumes.hasSynced || !this.#deployments.hasSynced) return undefined;
    const state = await findBuiltInState(client);
    if (!isSingleServer() && state?.node !== nodeName) return undefined;
    if (state === undefined && this.listData().length === 0) return undefined;
    const stored = await findBuiltInSchedule(client);
    const previous = stored?.to === this.#to ? stored : undefined;
    const obstacle = await this.#findObstacle(state);
    this.#isRunning = obstacle === undefined;
    if (state === undefined && obstacle === obstacles.replaced) return undefined;
    const isIntact = await disk.exists(`${this.#to}/${builtInKeyFile}`);
    if (obstacle !== undefined && !(await this.#hasBackups())) {
      if (stored !== undefined) await client.delete(secretKind, builtInObjectRef).catch(ignoreNotFound);
      await this.#storeIdleState(state, obstacle);
      return undefined;
    }
    const passphrase = await this.#readOrCreateKey(previous).catch(async (error: unknown) => {
      await this.#storeIdleState(state, describeError(error));
      if (stored !== undefined) await client.delete(secretKind, builtInObjectRef).catch(ignoreNotFound);
      throw error;
    });
    await updateDestinationRecord(client, this.#to, {
      isBuiltIn: true,
      isPaused: false,
      ...(!isIntact && { repository: undefined }),
    });
    const builtIn: BuiltInSettings = { node: nodeName, obstacle, logObstacle: await this.#findLogObstacle(previous) };
    const starts =
      previous === undefined || !isIntact || (previous.builtIn?.obstacle !== undefined && obstacle === undefined);
    const configuredAt = starts ? rfc3339(clock.now()) : previous.configuredAt;
    const schedule: BackupSchedule = {
      version: 1,
      builtIn,
      configuredAt,
      schedule: "0 3 * * *",
      to: this.#to,
      // They expire by age and by size (sweep.ts), and not by their number.
      keep: 1e6,
      volumes: { bindMounts: true },
      encryption: { passphrase, workFactor },
    };
    const settings = publicSettingsOf(schedule);
    const isStateCurrent = Object.entries(settings).every(([key, value]) => Reflect.get(state ?? {}, key) === value);
    if (!isStateCurrent) {
      const results = starts
        ? { due: configuredAt, reach: isIntact ? state?.reach : undefined }
        : { due: configuredAt, ...state };
      await writeBackupState(
        client,
        { ...results, ...settings, running: undefined, progress: undefined },
        builtInObjectRef,
      );
    }
    if (JSON.stringify(schedule) !== JSON.stringify(previous)) await writeSchedule(client, schedule);
    if (starts && obstacle === undefined) log.info("the built-in backups have started", { to: this.#to });
    if (starts) this.#usedShare = undefined;
    return schedule;
  }

  /** Records why nothing runs, for `NoBackup`. Next to the owner's schedule, there is nothing to explain. */
  async #storeIdleState(state: BackupState | undefined, obstacle: string): Promise<void> {
    const { client, clock, nodeName } = this.#options;
    if (obstacle === obstacles.replaced) await client.delete(configMapKind, builtInObjectRef).catch(ignoreNotFound);
    else if (state?.obstacle !== obstacle || state.reach !== undefined) {
      const now = rfc3339(clock.now());
      await writeBackupState(client, { set: now, due: now, to: this.#to, node: nodeName, obstacle }, builtInObjectRef);
    }
  }

  async #hasBackups(): Promise<boolean> {
    const { client, disk } = this.#options;
    if (!(await disk.exists(this.#to))) return false;
    return ownBackups(await disk.list(this.#to), await readClusterTag(client)).length > 0;
  }

  /** Lists the volumes and Compose bind mounts from the caches, without a request. */
  listData(): readonly Item[] {
    this.#data ??= takeInventory({ volumes: this.#volumes.list(), deployments: this.#deployments.list() }).filter(
      isAppData,
    );
    return this.#data;
  }

  async #findObstacle(state: BackupState | undefined): Promise<string | undefined> {
    const { client, disk, restic, isOn, hasExternalEtcd, isSingleServer } = this.#options;
    if (await client.get(secretKind, scheduleObjectRef).catch(ignoreNotFound)) return obstacles.replaced;
    if (!isOn) return "the server runs with --built-in-backups off";
    if (hasExternalEtcd) return "the cluster uses an external etcd";
    if (!isSingleServer()) return "the cluster has several servers";
    if (this.listData().length === 0) return "no app has data";
    if (!this.#hasRestic) {
      const problem = await (restic?.version() ?? Promise.reject(new Error("restic cannot run on this node"))).then(
        () => undefined,
        describeError,
      );
      if (problem !== undefined) return problem;
      this.#hasRestic = true;
    }
    const parent = this.#to.slice(0, this.#to.lastIndexOf("/")) || "/";
    const room = await readRoom(this.#options, (await disk.exists(this.#to)) ? this.#to : parent);
    if (room === undefined) return `the disk of ${this.#to} cannot be measured`;
    const margins = state?.obstacle === obstacles.noRoom ? marginsAt.resume : marginsAt.stopWriting;
    return isBelow(room, margins) ? obstacles.noRoom : undefined;
  }

  async #findLogObstacle(previous: BackupSchedule | undefined): Promise<string | undefined> {
    const { files, dataDir } = this.#options;
    // PostgreSQL buffers its log in its own volume, so both disks would wear.
    for (const path of [this.#to, dataDir])
      if (sdCardDevice.test((await files.fileSystemsOf(path)).containing)) return "the log would wear out the SD card";
    const wasTooLarge = previous?.builtIn?.logObstacle === logTooLarge;
    const isTooLarge = this.#usedShare === undefined ? wasTooLarge : this.#usedShare > (wasTooLarge ? 0.8 : 1);
    return isTooLarge ? logTooLarge : undefined;
  }

  /** An existing key is never replaced, because the backups of an earlier cluster may need it. */
  async #readOrCreateKey(previous: BackupSchedule | undefined): Promise<string> {
    const { disk, random } = this.#options;
    const path = `${this.#to}/${builtInKeyFile}`;
    if (await disk.exists(path)) {
      const key = Buffer.from(await disk.readFile(path))
        .toString()
        .replace(/\r?\n$/, "");
      if (key === "") throw new BackupError(`their key ${path} is empty. Put the key back, or delete that file`);
      return key;
    }
    const known = previous && "passphrase" in previous.encryption ? previous.encryption.passphrase : undefined;
    const key = known ?? Buffer.from(random.bytes(32)).toString("hex");
    await disk.makeDirectory(this.#to);
    await disk.syncDirectory(this.#to.slice(0, this.#to.lastIndexOf("/")) || "/");
    await disk.writeFileAtomic(path, Buffer.from(`${key}\n`));
    return key;
  }

  /** Measuring the directory costs more than listing it, so that is done only after a change, and now and then. */
  async #sweepIfDue(schedule: BackupSchedule, signal: AbortSignal): Promise<void> {
    const { clock, disk } = this.#options;
    const trustsClock = clock.monotonicMs() - this.#startedMs >= clockSettleMs;
    const readSituation = async () => {
      const room = await readRoom(this.#options, this.#to);
      const pressure = Object.values(marginsAt).map((margins) => room && isBelow(room, margins));
      const hour = Math.floor(clock.now() / 3_600_000);
      return JSON.stringify([trustsClock, hour, pressure, await disk.list(this.#to)]);
    };
    const situation = await readSituation();
    if (situation === this.#lastSweep.situation && clock.monotonicMs() - this.#lastSweep.atMs < sweepIntervalMs) return;
    const { Sweep } = await import("./sweep.ts");
    // A sweep that fails is not repeated before the next change either.
    this.#lastSweep = { atMs: clock.monotonicMs(), situation };
    this.#usedShare = await new Sweep(this.#options, schedule, signal).run({ trustsClock });
    if (this.#usedShare === undefined) this.#lastSweep.situation = "";
  }
}
