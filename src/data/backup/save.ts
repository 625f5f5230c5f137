/** Encrypts a backup, writes it to its destination, and verifies it by reading it back. */
import { createHash } from "node:crypto";
import { BackupError } from "./backup_error.ts";
import type { Destination, StoredFile } from "./destination.ts";
import { type Encryption, encryptBackup } from "./encryption.ts";
import { backupName, type ForkOwner, type Owner, parseBackupName } from "./names.ts";

export interface StoredBackup extends StoredFile {
  /** When the backup was taken, in RFC 3339 format. */
  readonly created: string;
}

/** The backups in a destination, newest first. Other files are left out. */
export async function listBackups(destination: Destination): Promise<StoredBackup[]> {
  const found = (await destination.list()).flatMap((file) => {
    const created = parseBackupName(file.name)?.created;
    return created === undefined ? [] : [{ ...file, created }];
  });
  return found.reverse();
}

export interface SaveOptions {
  /** The unencrypted tar stream (archive.ts). */
  readonly archive: AsyncIterable<Uint8Array>;
  readonly encryption: Encryption;
  readonly destination: Destination;
  readonly nowMs: number;
  /** The cluster and schedule to record in the file name. Absent for a manual backup. */
  readonly owner?: Owner | ForkOwner | undefined;
  /** Called after each chunk, to yield to other work. If it throws, the backup is abandoned. */
  readonly yieldToOthers?: () => Promise<void>;
}

export interface SavedBackup extends StoredFile {
  /** The hexadecimal digest of the encrypted file. */
  readonly sha256: string;
}

export async function saveBackup({
  archive,
  encryption,
  destination,
  nowMs,
  owner,
  yieldToOthers,
}: SaveOptions): Promise<SavedBackup> {
  const name = backupName(nowMs, owner);
  const writtenHash = createHash("sha256");
  let bytes = 0;
  const content = async function* () {
    for await (const piece of await encryptBackup(archive, encryption)) {
      writtenHash.update(piece);
      bytes += piece.length;
      yield piece;
      await yieldToOthers?.();
    }
  };
  let sha256 = "";
  await destination.write(name, content(), async (storedContent) => {
    sha256 = writtenHash.digest("hex");
    const readHash = createHash("sha256");
    for await (const piece of storedContent) {
      readHash.update(piece);
      await yieldToOthers?.();
    }
    if (readHash.digest("hex") !== sha256)
      throw new BackupError(
        `Verification failed: ${name}, read back from ${destination.name}, differs from what was written. This destination is unreliable: choose another`,
      );
  });
  return { name, bytes, sha256 };
}
