/** Finds and decrypts the backup named on the `wherry restore` command line, and reads the key for its volume data. */

import { InvalidArgumentError } from "@commander-js/extra-typings";
import { type Backup, readArchive } from "../../data/backup/archive.ts";
import { BackupError } from "../../data/backup/backup_error.ts";
import type { Destination } from "../../data/backup/destination.ts";
import { type Decryption, decryptBackup, WrongKeyError } from "../../data/backup/encryption.ts";
import { withoutFutureBackups } from "../../data/backup/future.ts";
import { isBeforeDeployIn, isExtraBackup, manifestFileName, parseBackupName } from "../../data/backup/names.ts";
import type { BackupSchedule } from "../../data/backup/schedule.ts";
import { type ArchiveReader, chooseBackup } from "../../data/volumes/restore/choose.ts";
import type { RestoreSource } from "../../data/volumes/restore/context.ts";
import { readSource, resticPasswordIn, tryReadManifest } from "../../data/volumes/restore/source.ts";
import { DiskError } from "../../env/disk.ts";
import { parseTypedTime } from "../../lib/typed_time.ts";
import type { Cli } from "../cli.ts";
import { UsageError } from "../errors.ts";
import { parseDurationMs } from "../flags.ts";
import { baseName, directoryOf } from "../path.ts";
import { checkClientSees, isBucket, openDestination, resolveLocation, s3AccessOf } from "./destination.ts";
import { type DecryptionFlags, readDecryptionKey } from "./keys.ts";
import { runningBackupsAmong } from "./running_backups.ts";

export interface SourceFlags extends DecryptionFlags {
  /** The time of --at, in milliseconds since the Unix epoch. */
  readonly at?: number | undefined;
  /** False for --no-volumes. */
  readonly volumes: boolean;
  readonly recoverKey?: boolean | undefined;
  readonly inPlace?: boolean | undefined;
  readonly dump?: string | undefined;
  /** The namespace whose data is restored into the running cluster. */
  readonly dataOf?: string | undefined;
  /** Set if the source is this schedule's destination. Its credentials and its passphrase are then the defaults. */
  readonly schedule?: BackupSchedule | undefined;
}

/** Parses a time, a date (meaning the end of that day) or an age. A time without a zone is UTC, as in backup names. */
export function parsePointInTime(text: string, nowMs: number): number {
  // PostgreSQL writes zones as "+01", and as " UTC" in its logs.
  const [, day, time = "23:59:59", hours = "+00", minutes = "00"] =
    /^(\d{4}-\d\d-\d\d)(?:[T ](\d\d:\d\d(?::\d\d(?:\.\d+)?)?) ?(?:Z|UTC|([+-]\d\d)(?::?(\d\d))?)?)?$/.exec(text) ?? [];
  const atMs = Date.parse(`${day}T${time}${hours}:${minutes}`);
  // Also check that the day exists, because Date.parse accepts 30 February and turns it into a day in March.
  if (day !== undefined && !Number.isNaN(atMs) && new Date(day).toISOString().startsWith(day)) return atMs;
  if (/^\d+d$/.test(text)) return nowMs - Number.parseInt(text, 10) * 86_400_000;
  if (/^(\d+[hms])+$/.test(text)) return nowMs - parseDurationMs(text);
  // `why`, alerts and the console print local times, and name their month or day.
  const printedMs = /\d:\d\d/.test(text) && /[a-z]{3}/i.test(text) ? parseTypedTime(text, nowMs) : undefined;
  if (printedMs !== undefined) return printedMs;
  throw new InvalidArgumentError(
    "It must be a time such as 2026-11-23T12:00:00Z or 2026-11-23T13:00:00+01, a date, or an age such as 6h or 2d.",
  );
}

export interface OpenedSource extends RestoreSource {
  /** Opens another archive in the same destination. Absent if the user named a single file. */
  readonly openOther?: ((name: string) => Promise<OpenedSource>) | undefined;
}

/**
 * Opens the backup at `pathOrUrl`. If that is a destination (a directory or bucket) instead of a single archive file,
 * chooses one of its archives. `clusterUid` identifies the running cluster to restore into.
 */
export async function openSource(
  cli: Cli,
  pathOrUrl: string,
  flags: SourceFlags,
  clusterUid?: string,
): Promise<OpenedSource> {
  await checkClientSees(cli, pathOrUrl);
  const location = resolveLocation(cli, pathOrUrl).replace(/(?<=.)\/+$/, "");
  // An archive's file name ends with ".age", after its encryption format.
  const files = location.endsWith(".age") ? undefined : await listIfDestination(cli, location, flags.schedule?.s3);
  if (files === undefined && flags.at !== undefined)
    throw new UsageError(`--at chooses among the backups in a directory or bucket, and ${location} is not one`);
  const archives = await Archives.open(cli, files === undefined ? directoryOf(location) : location, flags);
  if (files === undefined) return { ...(await archives.readRestoreSource(baseName(location))), until: "backup" };
  const dated = flags.at === undefined ? await withoutMisdated(cli, files) : files;
  const finished = clusterUid === undefined ? dated : await withoutRunningBackup(cli, location, dated, flags.dataOf);
  // An extra backup has no dumps, and can have the mistake of the deploy that it follows.
  const skips = (file: string) =>
    isExtraBackup(file) && (flags.dump !== undefined || (flags.inPlace && flags.at === undefined));
  const skipped = finished.filter(skips).sort().at(-1);
  const skipsExtraBackups = skipped !== undefined;
  const { name, otherClusterArchives, undecryptableArchives } = await chooseBackup(
    {
      source: location,
      files: finished.filter((file) => !skips(file)),
      atMs: flags.at,
      clusterUid,
      namespace: flags.dataOf,
    },
    archives,
  );
  const withKeyAdvice = (error: unknown): never => {
    if (error instanceof WrongKeyError && files.filter(parseBackupName).length > 1)
      error.message += `. An earlier backup may have this key: name its file, which wherry backup list ${location} shows`;
    throw error;
  };
  await archives.rejectUndecryptableFromSameCluster(undecryptableArchives, name).catch(withKeyAdvice);
  if (otherClusterArchives.length > 0)
    await cli.warn(`Ignoring newer backups of another cluster: ${otherClusterArchives.join(", ")}`);
  if (undecryptableArchives.length > 0)
    await cli.warn(`WARNING: ignoring newer backups that this key does not open: ${undecryptableArchives.join(", ")}`);
  if (flags.inPlace && skipped !== undefined && skipped > name)
    await cli.warn(
      `Ignoring the extra backups that were taken for continuous backups, because they may have what you want to undo. To use them, add --at and a time`,
    );
  const openOther = async (other: string): Promise<OpenedSource> => {
    await cli.warn(`Using ${other}, the backup of ${parseBackupName(other)?.created}`);
    return { ...(await archives.readRestoreSource(other)), openOther, skipsExtraBackups, until: flags.at ?? "end" };
  };
  return openOther(name).catch(withKeyAdvice);
}

/** Returns the newest archive of a directory or bucket. Any other argument is returned as it is. */
export async function newestBackupIn(cli: Cli, pathOrUrl: string): Promise<string> {
  await checkClientSees(cli, pathOrUrl);
  const location = resolveLocation(cli, pathOrUrl).replace(/(?<=.)\/+$/, "");
  const files = location.endsWith(".age") ? undefined : await listIfDestination(cli, location);
  if (files === undefined) return pathOrUrl;
  const isFull = (file: string) => parseBackupName(file) !== undefined && parseBackupName(file)?.fork === undefined;
  const names = (await withoutRunningBackup(cli, location, await withoutMisdated(cli, files))).filter(isFull).sort();
  // An extra backup has only the volumes of some apps, which is better than none.
  const whole = names.findLast((one) => !isExtraBackup(one));
  const name = whole !== undefined && files.includes(manifestFileName(whole)) ? whole : names.at(-1);
  if (name === undefined) throw new BackupError(`there are no backups in ${location}`);
  await cli.warn(`Using ${name}, the backup of ${parseBackupName(name)?.created}`);
  return `${location}/${name}`;
}

async function withoutMisdated(cli: Cli, files: readonly string[]): Promise<string[]> {
  const dated = withoutFutureBackups(files, cli.env.clock.now());
  const ignored = files.filter((name) => !dated.includes(name));
  if (ignored.length > 0)
    await cli.warn(
      `WARNING: ignoring backups that are dated in the future: ${ignored.join(", ")}. If this host's clock is behind, correct it. To use one, name its file`,
    );
  return dated;
}

async function withoutRunningBackup(
  cli: Cli,
  location: string,
  files: readonly string[],
  namespace?: string,
): Promise<string[]> {
  const running = await runningBackupsAmong(cli, files);
  const others = files.filter((name) => !running.includes(name));
  if (running.length === 0) return others;
  // A backup for a fork or a deploy has the data of only one app.
  const isCandidate = (name: string) =>
    parseBackupName(name) !== undefined &&
    (parseBackupName(name)?.fork === undefined || (namespace !== undefined && isBeforeDeployIn(name, namespace)));
  if (!others.some(isCandidate))
    throw new BackupError(
      `the only backup in ${location} is still running. Try again when it has finished: wherry backup list marks it until then`,
    );
  await cli.warn(`Ignoring ${running.join(", ")}, because that backup is still running`);
  return others;
}

/** The archives of one destination. The user is prompted for the key once. */
class Archives implements ArchiveReader {
  readonly #cli: Cli;
  readonly #location: string;
  readonly #destination: Destination;
  readonly #flags: SourceFlags;
  #decryption: Decryption | undefined;
  /**
   * Caches two archives: the one that was read first and the one that was read most recently. The archive that is
   * finally chosen is usually one of them.
   */
  readonly #cache: { readonly name: string; readonly backup: Backup }[] = [];

  private constructor(cli: Cli, location: string, destination: Destination, flags: SourceFlags) {
    this.#cli = cli;
    this.#location = location;
    this.#destination = destination;
    this.#flags = flags;
  }

  static async open(cli: Cli, location: string, flags: SourceFlags): Promise<Archives> {
    return new Archives(cli, location, await openDestination(cli, location, flags.schedule?.s3), flags);
  }

  clusterUidOf(name: string): Promise<string | undefined> {
    return this.#read(name).then(
      ({ backup }) => backup.manifest.clusterUid,
      (error: unknown) => {
        // Returning undefined skips the archive. An archive is always skipped if the key does not decrypt it. A damaged
        // archive is skipped only if a newer archive was readable. Archives are read newest first, so any archive in
        // the cache is a newer, readable one.
        if (error instanceof WrongKeyError || (error instanceof BackupError && this.#cache.length > 0))
          return undefined;
        throw error;
      },
    );
  }

  /**
   * Throws if any of `undecryptableArchives` is from the same cluster as the `chosen` archive. This can be checked
   * without decrypting them: each archive has a separate manifest file, which is encrypted with the cluster's restic
   * password. If the restic password stored in `chosen` decrypts that manifest, the cluster is the same.
   */
  async rejectUndecryptableFromSameCluster(undecryptableArchives: readonly string[], chosen: string): Promise<void> {
    if (undecryptableArchives.length === 0) return;
    const { backup } = await this.#read(chosen);
    const source = { destination: this.#destination, name: chosen, backup };
    const password = await resticPasswordIn(source, this.#cli.env.random);
    for (const name of undecryptableArchives) {
      const manifest = password && (await tryReadManifest(this.#destination, name, password));
      // The manifest is readable only if the archive is from the same cluster. In that case, try to read the archive
      // again, which throws the error for the user.
      if (manifest && !(manifest instanceof BackupError)) await this.#read(name);
    }
  }

  async readRestoreSource(name: string): Promise<RestoreSource> {
    const cli = this.#cli;
    const to = this.#location;
    const destination = this.#destination;
    const { backup, decryption } = await this.#read(name);
    if (!this.#flags.volumes) return { path: this.#pathOf(name), backup, repository: undefined };
    const s3 = isBucket(to) ? (this.#flags.schedule?.s3 ?? (await s3AccessOf(cli))) : undefined;
    const { recoverKey } = this.#flags;
    return readSource({ destination, to, s3, name, backup, decryption, random: cli.env.random, recoverKey });
  }

  #pathOf(name: string): string {
    return `${this.#location.replace(/\/$/, "")}/${name}`;
  }

  async #read(name: string): Promise<{ readonly backup: Backup; readonly decryption: Decryption }> {
    const path = this.#pathOf(name);
    // Fail on an unreadable file before prompting for a passphrase.
    if (this.#decryption === undefined) for await (const _ of this.#destination.read(name)) break;
    this.#decryption ??= scheduleKeyOf(this.#flags);
    this.#decryption ??= await readDecryptionKey(this.#cli, this.#flags, this.#location);
    const decryption = this.#decryption;
    const cached = this.#cache.find((each) => each.name === name);
    if (cached !== undefined) return { backup: cached.backup, decryption };
    const backup = await readArchive(path, await decryptBackup(path, this.#destination.read(name), decryption));
    this.#cache.splice(1, 1, { name, backup });
    return { backup, decryption };
  }
}

/** Returns the schedule's passphrase, if it has one and no flag names a key. */
function scheduleKeyOf({ schedule, passphraseFile, identity }: SourceFlags): Decryption | undefined {
  const hasFlag = passphraseFile !== undefined || identity !== undefined;
  return schedule && !hasFlag && "passphrase" in schedule.encryption ? schedule.encryption : undefined;
}

async function listIfDestination(cli: Cli, location: string, s3?: BackupSchedule["s3"]): Promise<string[] | undefined> {
  if (!isBucket(location))
    return cli.env.disk.list(location).catch((error: unknown) => {
      if (error instanceof DiskError && (error.code === "ENOTDIR" || error.code === "ENOENT")) return undefined;
      throw error;
    });
  const files = await (await openDestination(cli, location, s3)).list();
  if (files.length > 0) return files.map(({ name }) => name);
  if (/^s3:\/\/[^/]+$/.test(location)) throw new BackupError(`there are no backups in ${location}`);
  return undefined;
}
