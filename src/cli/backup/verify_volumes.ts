/** The volume half of `wherry backup verify`. It runs restic on this host, so it needs no cluster. */
import { BackupError } from "../../backup/backup_error.ts";
import type { Decryption } from "../../backup/encryption.ts";
import { describeItem } from "../../volumes/backup/operations.ts";
import { readKeyFile, repositoryLocation } from "../../volumes/backup/repository.ts";
import { ResticError } from "../../volumes/backup/restic.ts";
import { type LabelledSnapshot, snapshotsOfBackup } from "../../volumes/backup/tags.ts";
import type { Cli } from "../cli.ts";
import { printable } from "../output/table.ts";
import { baseName, directoryOf } from "../path.ts";
import { isBucket, openDestination, resolveLocation, s3AccessOf } from "./destination.ts";

export async function verifyVolumes(cli: Cli, file: string, decryption: Decryption, memoryLimitBytes?: number) {
  const path = resolveLocation(cli, file);
  const [to, backup] = [directoryOf(path), baseName(path)];
  const password = await readKeyFile(await openDestination(cli, to), backup, decryption);
  if (password === undefined)
    return cli.warn("note: there is no key file beside this backup, so it has no volume data");
  const access = { to, s3: isBucket(to) ? await s3AccessOf(cli) : undefined, password, memoryLimitBytes };
  const location = repositoryLocation(access);
  try {
    if (cli.env.restic === undefined) throw new ResticError("NotInstalled", "restic cannot run here");
    const repository = cli.env.restic.open(access, new AbortController().signal);
    const snapshots = snapshotsOfBackup(await repository.snapshots(), backup);
    if (snapshots.length === 0)
      throw new BackupError(
        `${location} has no data of this backup, which failed or was interrupted: use another backup`,
      );
    await cli.warn(`Reading back all data in ${location}`);
    await repository.check({ part: 1, parts: 1 });
    await cli.print("Intact data in this backup (a volume that is not listed was not saved):");
    for (const line of snapshots.map(describeSnapshot).sort()) await cli.print(`  ${printable(line)}`);
  } catch (error) {
    if (!(error instanceof ResticError && error.code === "NotInstalled")) throw error;
    await cli.warn(`WARNING: the volume data was NOT verified, because ${error.message}`);
  }
}

function describeSnapshot({ id, label }: LabelledSnapshot): string {
  const snapshot = `snapshot ${id.slice(0, 8)}`;
  if (label.kind === "path") return `${label.path} of ${label.namespace} (${snapshot})`;
  if (label.kind !== "volume")
    return `${describeItem({ kind: label.kind, name: label.kind === "dump" ? label.pod : label.image })} (${snapshot})`;
  const warning = label.consistency === "inconsistent" ? ", INCONSISTENT" : "";
  return `${describeItem({ ...label, name: label.volume })} (${snapshot}${warning})`;
}
