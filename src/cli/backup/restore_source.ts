/** Finds and decrypts the backup that `wherry restore` was given, with the key to its volume data. */
import { InvalidArgumentError } from "@commander-js/extra-typings";
import { BackupError } from "../../backup/backup_error.ts";
import { parseBackupName } from "../../backup/names.ts";
import { DiskError } from "../../env/disk.ts";
import { readKeyFile } from "../../volumes/backup/repository.ts";
import { chooseBackup } from "../../volumes/restore/choose.ts";
import type { RestoreSource } from "../../volumes/restore/context.ts";
import type { Cli } from "../cli.ts";
import { UsageError } from "../errors.ts";
import { durationMs } from "../flags.ts";
import { baseName, directoryOf } from "../path.ts";
import { isBucket, openDestination, readBackup, resolveLocation, s3AccessOf } from "./destination.ts";
import type { DecryptionFlags } from "./keys.ts";

export interface SourceFlags extends DecryptionFlags {
  /** In milliseconds since 1970. */
  readonly at?: number | undefined;
  readonly volumes: boolean;
}

/** A time, a day (its end), or a duration before now. Times without a zone are UTC, as in the names of backups. */
export function parsePointInTime(text: string, nowMs: number): number {
  const [, day, time = "23:59:59", zone = "Z"] =
    /^(\d{4}-\d\d-\d\d)(?:[T ](\d\d:\d\d(?::\d\d(?:\.\d+)?)?)(Z|[+-]\d\d:\d\d)?)?$/.exec(text) ?? [];
  const atMs = Date.parse(`${day}T${time}${zone}`);
  // Date.parse turns 30 February into a day in March.
  if (day !== undefined && !Number.isNaN(atMs) && new Date(day).toISOString().startsWith(day)) return atMs;
  if (/^\d+d$/.test(text)) return nowMs - Number.parseInt(text, 10) * 86_400_000;
  if (/^(\d+[hms])+$/.test(text)) return nowMs - durationMs(text);
  throw new InvalidArgumentError("It must be a time such as 2026-11-23T12:00:00Z, a date, or an age such as 6h or 2d.");
}

export async function openSource(cli: Cli, given: string, flags: SourceFlags): Promise<RestoreSource> {
  const path = await findArchive(cli, resolveLocation(cli, given).replace(/(?<=.)\/+$/, ""), flags.at);
  const [to, name] = [directoryOf(path), baseName(path)];
  const { decryption, ...backup } = await readBackup(cli, path, flags);
  const password = flags.volumes ? await readKeyFile(await openDestination(cli, to), name, decryption) : undefined;
  const s3 = isBucket(to) ? await s3AccessOf(cli) : undefined;
  return { path, backup, repository: password === undefined ? undefined : { to, s3, password } };
}

/** `location` is an archive of any name, or a destination with archives in it. */
async function findArchive(cli: Cli, location: string, atMs: number | undefined): Promise<string> {
  const files = location.endsWith(".age") ? undefined : await listIfDestination(cli, location);
  if (files !== undefined) {
    const name = chooseBackup(location, files, atMs);
    await cli.warn(`Using ${name}, the backup of ${parseBackupName(name)?.created}`);
    return `${location}/${name}`;
  }
  if (atMs === undefined) return location;
  throw new UsageError(`--at chooses among the backups in a directory or bucket, and ${location} is not one`);
}

async function listIfDestination(cli: Cli, location: string): Promise<string[] | undefined> {
  if (!isBucket(location))
    return cli.env.disk.list(location).catch((error: unknown) => {
      if (error instanceof DiskError && (error.code === "ENOTDIR" || error.code === "ENOENT")) return undefined;
      throw error;
    });
  const files = await (await openDestination(cli, location)).list();
  if (files.length > 0) return files.map(({ name }) => name);
  if (/^s3:\/\/[^/]+$/.test(location)) throw new BackupError(`there are no backups in ${location}`);
  return undefined;
}
