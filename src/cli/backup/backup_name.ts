import { parseBackupName } from "../../data/backup/names.ts";
import type { Cli } from "../cli.ts";
import { UsageError } from "../errors.ts";
import { baseName } from "../path.ts";
import { resolveLocation } from "./destination.ts";

/**
 * Returns the file name of a backup. `file` is either a bare name or a path. `destination` is the backup schedule's
 * directory or bucket. Throws if `file` is not named like a backup, or is a path outside `destination`.
 */
export function backupNameIn(cli: Cli, destination: string, file: string): string {
  const name = baseName(file);
  if (parseBackupName(name) === undefined)
    throw new UsageError(`"${file}" is not the name of a backup: wherry backup list shows the names`);
  if (name !== file && resolveLocation(cli, file) !== `${destination.replace(/\/+$/, "")}/${name}`)
    throw new UsageError(`"${file}" is not in the schedule's destination, ${destination}`);
  return name;
}
