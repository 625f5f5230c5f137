import { inflateRawSync } from "node:zlib";

/** The files of a zip archive by name, inflated one by one on demand. ZIP64 is not supported. */
export function zipEntries(archive: Buffer): Map<string, () => Buffer> {
  const endOfDirectory = archive.lastIndexOf(Buffer.from([0x50, 0x4b, 0x05, 0x06]));
  if (endOfDirectory < 0) throw new Error("Cannot read the zip archive: no end of central directory");
  const count = archive.readUInt16LE(endOfDirectory + 10);
  let at = archive.readUInt32LE(endOfDirectory + 16);
  const entries = new Map<string, () => Buffer>();
  for (let index = 0; index < count; index++) {
    const method = archive.readUInt16LE(at + 10);
    const compressedSize = archive.readUInt32LE(at + 20);
    const nameLength = archive.readUInt16LE(at + 28);
    const localHeader = archive.readUInt32LE(at + 42);
    const name = archive.toString("utf8", at + 46, at + 46 + nameLength);
    entries.set(name, () => {
      const start = localHeader + 30 + archive.readUInt16LE(localHeader + 26) + archive.readUInt16LE(localHeader + 28);
      const stored = archive.subarray(start, start + compressedSize);
      if (method === 0) return stored;
      if (method === 8) return inflateRawSync(stored);
      throw new Error(`Cannot read ${name} from the zip archive: compression method ${method} is not supported`);
    });
    at += 46 + nameLength + archive.readUInt16LE(at + 30) + archive.readUInt16LE(at + 32);
  }
  return entries;
}
