import { open } from "node:fs/promises";

/** Flushes a file, or the entries of a directory, to the disk. */
export async function syncPath(path: string): Promise<void> {
  const file = await open(path, "r");
  await file.sync().finally(() => file.close());
}
