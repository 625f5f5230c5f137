/** Writes a zip archive whose bytes depend only on its files. Debian's base system has gzip, but no zip. */
import { execFileSync } from "node:child_process";

function littleEndian(...fields: readonly (readonly [bytes: 2 | 4, value: number])[]): Buffer {
  return Buffer.concat(
    fields.map(([bytes, value]) => {
      const buffer = Buffer.alloc(bytes);
      buffer.writeUIntLE(value, 0, bytes);
      return buffer;
    }),
  );
}

/** 1 January 2000 as an MS-DOS date. */
const date = (20 << 9) | (1 << 5) | 1;

export function zipArchive(files: Readonly<Record<string, Buffer>>): Buffer {
  const entries: Buffer[] = [];
  const directory: Buffer[] = [];
  let offset = 0;
  for (const [path, content] of Object.entries(files)) {
    // Between its header and its trailer, which begins with the CRC-32, gzip's output is the deflate stream.
    const gzip = execFileSync("gzip", ["-n"], { input: content, maxBuffer: 1 << 30 });
    const [name, data, crc] = [Buffer.from(path), gzip.subarray(10, -8), gzip.readUInt32LE(gzip.length - 8)];
    // The version, flags, method, time, date, CRC-32, both sizes, and the lengths of the name and the extra field.
    const header = Buffer.concat([
      littleEndian([2, 20], [2, 0], [2, 8], [2, 0], [2, date]),
      littleEndian([4, crc], [4, data.length], [4, content.length], [2, name.length], [2, 0]),
    ]);
    const entry = Buffer.concat([littleEndian([4, 0x04034b50]), header, name, data]);
    // No comment, no disk number and no attributes.
    directory.push(littleEndian([4, 0x02014b50], [2, 20]), header, Buffer.alloc(10), littleEndian([4, offset]), name);
    entries.push(entry);
    offset += entry.length;
  }
  const [list, count] = [Buffer.concat(directory), entries.length];
  const end = littleEndian([4, 0x06054b50], [4, 0], [2, count], [2, count], [4, list.length], [4, offset], [2, 0]);
  return Buffer.concat([...entries, list, end]);
}
