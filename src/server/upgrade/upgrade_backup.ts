/** The backup that the leader takes before an upgrade. */
import { directoryDestination } from "../../data/backup/directory.ts";
import { listBackups, saveBackup } from "../../data/backup/save.ts";
import type { Env } from "../../env/env.ts";

const retainedBackupCount = 3;

/**
 * Saves an encrypted backup in the data directory, and deletes the oldest backups there. The passphrase is stored next
 * to the backups. This exposes nothing new, because anyone who can read the data directory can already read the
 * cluster's secrets.
 */
export async function takeUpgradeBackup(
  archive: AsyncIterable<Uint8Array>,
  dataDir: string,
  { disk, clock, random }: Pick<Env, "disk" | "clock" | "random">,
): Promise<{ readonly path: string; readonly passphraseFile: string }> {
  const directory = `${dataDir}/upgrade/backups`;
  const passphraseFile = `${directory}/passphrase`;
  await disk.makeDirectory(directory);
  for (const parent of [dataDir, `${dataDir}/upgrade`]) await disk.syncDirectory(parent);
  if (!(await disk.exists(passphraseFile)))
    await disk.writeFileAtomic(passphraseFile, Buffer.from(Buffer.from(random.bytes(32)).toString("hex")));
  const passphrase = new TextDecoder().decode(await disk.readFile(passphraseFile));
  const destination = directoryDestination(disk, directory);
  // The passphrase is random, so it needs no slow key derivation.
  const encryption = { passphrase, workFactor: 10 };
  const { name } = await saveBackup({ archive, encryption, destination, nowMs: clock.now() });
  const older = (await listBackups(destination)).filter((backup) => backup.name !== name);
  for (const backup of older.slice(retainedBackupCount - 1)) await destination.remove(backup.name);
  return { path: `${directory}/${name}`, passphraseFile };
}
