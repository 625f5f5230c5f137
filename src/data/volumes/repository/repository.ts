/**
 * Locates the restic repository for volume data, and stores its password. A backup destination contains:
 *
 *     wherry-TIME.tar.gz.age           the cluster's objects (backup format 1)
 *     wherry-TIME.restic-key           the repository's password, encrypted with the same key as that archive
 *     wherry-TIME.manifest             the backup's expected and actual contents (../backup/manifest.ts)
 *     wherry-volumes-ID/               one restic repository, shared by all backups and nodes of a cluster
 */
import { createHash } from "node:crypto";
import { z } from "zod";
import { BackupError } from "../../backup/backup_error.ts";
import type { Destination } from "../../backup/destination.ts";
import { type Decryption, decryptBackup, type Encryption, encryptBackup } from "../../backup/encryption.ts";
import { keyFileName } from "../../backup/names.ts";
import { BackupSchedule } from "../../backup/schedule.ts";

/** Everything that a node needs to open a repository. It contains secrets, so it must never be logged. */
export const Repository = z.object({
  /** The backup destination: a directory on the node, or s3://BUCKET/PREFIX. */
  to: z.string().regex(/^(\/|s3:\/\/)/),
  s3: BackupSchedule.shape.s3,
  password: z.string().min(1),
  /** The memory limit above which restic is stopped (default: `defaultMemoryLimitBytes`, or less on a small host). */
  memoryLimitBytes: z.int().positive().optional(),
  /** True to read the index and the directories from the destination too, as a new server would. */
  skipsCache: z.boolean().optional(),
});
export type Repository = z.infer<typeof Repository>;

export const defaultMemoryLimitBytes = 512 * 1024 * 1024;

/**
 * Returns the repository's directory name. The name is derived from the password, so a cluster that has to replace a
 * lost password automatically starts a new repository.
 */
export function repositoryName(password: string): string {
  return `wherry-volumes-${createHash("sha256").update(password).digest("hex").slice(0, 8)}`;
}

/** Returns the repository's path or URL, such as "/mnt/backups/wherry-volumes-3f9a1c2e". */
export function repositoryLocation({ to, password }: Pick<Repository, "to" | "password">): string {
  return `${to.replace(/\/+$/, "")}/${repositoryName(password)}`;
}

/** Returns the content of a key file. */
export async function encryptPassword(password: string, encryption: Encryption): Promise<Buffer> {
  return Buffer.concat(await Array.fromAsync(await encryptBackup(singleChunk(Buffer.from(password)), encryption)));
}

/** Stores the file, and verifies it by reading it back. */
export async function writeSmallFile(destination: Destination, name: string, bytes: Buffer): Promise<void> {
  await destination.write(name, singleChunk(bytes), async (content) => {
    if (!bytes.equals(Buffer.concat(await Array.fromAsync(content))))
      throw new BackupError(
        `Verification failed: ${name}, read back from ${destination.name}, differs from what was written. This destination is unreliable: choose another`,
      );
  });
}

/**
 * Reads the repository's password. Returns undefined if the archive named `backupName` was saved without volume data.
 */
export async function readKeyFile(
  destination: Destination,
  backupName: string,
  decryption: Decryption,
): Promise<string | undefined> {
  const name = keyFileName(backupName);
  if (!(await destination.list()).some((file) => file.name === name)) return undefined;
  const plaintext = await decryptBackup(`${destination.name}/${name}`, destination.read(name), decryption);
  return Buffer.concat(await Array.fromAsync(plaintext)).toString();
}

async function* singleChunk(bytes: Uint8Array): AsyncGenerator<Uint8Array> {
  yield bytes;
}
