/** Encrypts a backup, writes it to its destination, and verifies it by reading it back. */
import { createHash } from "node:crypto";
import { BackupError } from "./backup_error.ts";
import type { Place, StoredFile } from "./destination.ts";
import { type Seal, sealed } from "./encryption.ts";
import { backupName, type Owner, parseBackupName } from "./names.ts";

export interface KeptBackup extends StoredFile {
  /** RFC 3339. */
  readonly created: string;
}

/** The backups in a destination, newest first. Other files are left out. */
export async function listBackups(place: Place): Promise<KeptBackup[]> {
  const found = (await place.list()).flatMap((file) => {
    const created = parseBackupName(file.name)?.created;
    return created === undefined ? [] : [{ ...file, created }];
  });
  return found.reverse();
}

export interface Saving {
  /** backup/archive.ts */
  readonly archive: AsyncIterable<Uint8Array>;
  readonly seal: Seal;
  readonly place: Place;
  readonly nowMs: number;
  /** Set for scheduled backups. */
  readonly owner?: Owner;
  /** Called after each chunk, to yield to other work. If it rejects, the backup is abandoned. */
  readonly rest?: () => Promise<void>;
}

export interface SavedBackup extends StoredFile {
  /** Of the sealed file, hexadecimal. */
  readonly sha256: string;
}

export async function saveBackup({ archive, seal, place, nowMs, owner, rest }: Saving): Promise<SavedBackup> {
  const name = backupName(nowMs, owner);
  const written = createHash("sha256");
  let bytes = 0;
  const content = async function* () {
    for await (const piece of await sealed(archive, seal)) {
      written.update(piece);
      bytes += piece.length;
      yield piece;
      await rest?.();
    }
  };
  let sha256 = "";
  await place.write(name, content(), async (readAgain) => {
    sha256 = written.digest("hex");
    const read = createHash("sha256");
    for await (const piece of readAgain) {
      read.update(piece);
      await rest?.();
    }
    if (read.digest("hex") !== sha256)
      throw new BackupError(
        `Verification failed: ${name}, read back from ${place.name}, differs from what was written. This destination is unreliable: choose another`,
      );
  });
  return { name, bytes, sha256 };
}
