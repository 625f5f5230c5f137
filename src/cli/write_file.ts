import type { Cli } from "./cli.ts";
import { UsageError } from "./errors.ts";
import { directoryOf } from "./path.ts";

/** Throws UsageError unless `writeWhole` may create or replace `path`, which the user has written as `typed`. */
export async function checkDestination({ env: { files } }: Cli, typed: string, path: string): Promise<void> {
  if ((await files.kindOf(directoryOf(path))) !== "directory")
    throw new UsageError(`cannot write ${typed}, because the directory ${directoryOf(path)} does not exist`);
  // A rename would replace a link or a device, such as /dev/stdout, instead of writing to it.
  const entries = (await files.kindOf(path)) && (await Array.fromAsync(files.walk(path, () => false)));
  if (typed === "-" || /[\\/]$/.test(typed) || (entries !== undefined && entries[0]?.type !== "file"))
    throw new UsageError(`"${typed}" is not a regular file. Name a file, or omit --to for standard output`);
}

/** Writes a file that only its owner can read, and returns its size. `path` changes only when all is on disk. */
export async function writeWhole({ env }: Cli, path: string, content: AsyncIterable<Uint8Array>): Promise<number> {
  const { disk, random } = env;
  const partial = `${path}.incomplete-${random.bytes(6).toHex()}`;
  const file = await disk.open(partial, { create: "new" });
  const discard = () => disk.remove(partial).catch(() => undefined);
  const forget = env.onInterrupt?.(() => [`${path} was not written`], discard);
  let size = 0;
  try {
    try {
      for await (const bytes of content) {
        await file.write(size, bytes);
        size += bytes.length;
      }
      await file.sync();
    } finally {
      await file.close();
    }
    await disk.rename(partial, path);
  } catch (error) {
    await discard();
    throw error;
  } finally {
    forget?.();
  }
  await disk.syncDirectory(directoryOf(path));
  return size;
}
