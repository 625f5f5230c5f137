import { type Disk, DiskError } from "../env/disk.ts";

/** Reads a file that the user named. On failure, throws an error with the path and a readable reason. */
export async function readUserFile(disk: Pick<Disk, "readFile">, path: string): Promise<Uint8Array> {
  try {
    return await disk.readFile(path);
  } catch (cause) {
    if (!(cause instanceof DiskError)) throw cause;
    const reasons: Readonly<Record<string, string>> = {
      ENOENT: "no such file or directory",
      EISDIR: "it is a directory",
      EACCES: "permission denied",
    };
    throw new Error(`error reading ${path}: ${reasons[cause.code] ?? cause.code}`);
  }
}
