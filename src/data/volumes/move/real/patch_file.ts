/** Makes a copy of a file equal to it again, by writing only the blocks that differ. */
import { constants, open } from "node:fs/promises";

const readBytes = 4 << 20;
const blockBytes = 64 << 10;

/** Neither file may change meanwhile. */
export async function patchFile(source: string, copy: string): Promise<void> {
  await using from = await open(source, constants.O_RDONLY | constants.O_NOFOLLOW);
  await using to = await open(copy, constants.O_RDWR | constants.O_NOFOLLOW);
  const { size } = await from.stat();
  await to.truncate(size);
  const wanted = Buffer.alloc(readBytes);
  const present = Buffer.alloc(readBytes);
  for (let position = 0; position < size; position += readBytes) {
    const length = Math.min(readBytes, size - position);
    const reads = await Promise.all([from.read(wanted, 0, length, position), to.read(present, 0, length, position)]);
    if (reads.some(({ bytesRead }) => bytesRead !== length)) throw new Error(`${source} has changed during its copy`);
    for (let start = 0; start < length; start += blockBytes) {
      const end = Math.min(start + blockBytes, length);
      if (wanted.compare(present, start, end, start, end) === 0) continue;
      const { bytesWritten } = await to.write(wanted, start, end - start, position + start);
      if (bytesWritten !== end - start) throw new Error(`cannot write all of ${copy}`);
    }
  }
}
