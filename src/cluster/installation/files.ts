import { type Disk, DiskError } from "../../env/disk.ts";

export type DiskReader = Pick<Disk, "readFile" | "list" | "exists">;

/** Reads a text file. Returns undefined if the file is missing, or if this user may not read it. */
export async function readText(disk: DiskReader, path: string): Promise<string | undefined> {
  try {
    return new TextDecoder().decode(await disk.readFile(path));
  } catch (error) {
    if (error instanceof DiskError && ["ENOENT", "ENOTDIR", "EACCES"].includes(error.code)) return undefined;
    throw error;
  }
}
