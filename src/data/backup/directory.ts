/** Backups in a local directory, such as a mounted disk. */
import { type Disk, DiskError } from "../../env/disk.ts";
import { BackupError } from "./backup_error.ts";
import type { Destination } from "./destination.ts";

const readChunkBytes = 256 * 1024;
/** The suffix of a file that is still being written, or whose write was interrupted. */
const partialSuffix = ".part";

/**
 * Returns a destination that stores backups in the directory `path`. The directory is never created: if it is missing,
 * the backup disk may be unmounted, and backups would fill the wrong disk.
 */
export function directoryDestination(disk: Disk, path: string): Destination {
  const pathOf = (file: string) => `${path}/${file}`;
  const directoryOf = (file: string) => pathOf(file).replace(/\/[^/]*$/, "");
  const checkExists = async () => {
    if (!(await disk.exists(path)))
      throw new BackupError(
        `Directory ${path} does not exist: mount the backup disk there. With several servers, each needs the same share at that path; a single one can use a local directory`,
      );
  };
  const namesFrom = async (prefix: string) => {
    await checkExists();
    const names = (await disk.exists(directoryOf(prefix))) ? await disk.list(directoryOf(prefix)) : [];
    const paths = names.map((name) => prefix.replace(/[^/]*$/, "") + name);
    return paths.filter((file) => file.startsWith(prefix) && !file.endsWith(partialSuffix));
  };
  const filesIn = async (directory: string) => {
    const files = [];
    for (const name of await namesFrom(directory)) files.push({ name, bytes: await sizeOf(disk, pathOf(name)) });
    return files;
  };
  return {
    name: path,
    list: () => filesIn(""),
    namesFrom,
    filesIn,

    contains: (file) =>
      disk.exists(pathOf(file)).catch((error: unknown) => {
        // The file may be inside the restic repository that holds the volume data, and only root can read that
        // repository. If access is denied, assume that the file exists if its top-level directory does.
        if (error instanceof DiskError && error.code === "EACCES") return disk.exists(pathOf(file.replace(/\/.*/, "")));
        throw error;
      }),

    async write(file, content, verify) {
      await checkExists();
      if (await disk.exists(pathOf(file))) throw new BackupError(`${pathOf(file)} already exists`);
      const partialPath = pathOf(file) + partialSuffix;
      try {
        if (file.includes("/") && !(await disk.exists(directoryOf(file)))) {
          await disk.makeDirectory(directoryOf(file));
          await disk.syncDirectory(path);
        }
        await disk.remove(partialPath);
        const target = await disk.open(partialPath, { create: "new" });
        try {
          let offset = 0;
          for await (const piece of content) {
            await target.write(offset, piece);
            offset += piece.length;
          }
          await target.sync();
        } finally {
          await target.close();
        }
        await verify(readFile(disk, partialPath));
        await disk.rename(partialPath, pathOf(file));
        await disk.syncDirectory(directoryOf(file));
      } catch (cause) {
        await disk.remove(partialPath).catch(() => undefined);
        if (cause instanceof DiskError)
          throw new BackupError(
            `Cannot write ${pathOf(file)}: ${cause.code === "ENOSPC" ? "the disk is full. Remove old backups, or choose another destination" : cause.message}`,
            { cause },
          );
        throw cause;
      }
    },

    read: (file) => readFile(disk, pathOf(file)),

    async remove(file) {
      await disk.remove(pathOf(file));
      await disk.syncDirectory(directoryOf(file));
    },

    async removeIncomplete(shouldRemove) {
      for (const name of await disk.list(path))
        if (name.endsWith(partialSuffix) && shouldRemove(name.slice(0, -partialSuffix.length)))
          await disk.remove(pathOf(name));
    },
  };
}

async function sizeOf(disk: Disk, path: string): Promise<number> {
  try {
    const file = await disk.open(path, { readOnly: true });
    try {
      return await file.size();
    } finally {
      await file.close();
    }
  } catch (error) {
    // Report size 0 for a directory or an unreadable file, because neither is a usable backup.
    if (error instanceof DiskError) return 0;
    throw error;
  }
}

/** Streams a file's content. Throws BackupError if the file cannot be read. */
export async function* readFile(disk: Disk, path: string): AsyncGenerator<Uint8Array> {
  try {
    const file = await disk.open(path, { readOnly: true });
    try {
      for (let offset = 0; ;) {
        const piece = await file.read(offset, readChunkBytes);
        if (piece.length > 0) yield piece;
        if (piece.length < readChunkBytes) return;
        offset += piece.length;
      }
    } finally {
      await file.close();
    }
  } catch (cause) {
    if (!(cause instanceof DiskError)) throw cause;
    throw new BackupError(cause.code === "ENOENT" ? `File ${path} does not exist` : cause.message, { cause });
  }
}
