/** Tar archives in the POSIX ustar format with GNU long names, which every tar implementation supports. */

export interface TarHeader {
  readonly path: string;
  readonly type: "file" | "directory" | "symlink";
  readonly mode: number;
  /** The size of the entry's content in bytes. 0 for directories and symlinks. */
  readonly size: number;
  /** Where a symlink points. */
  readonly target?: string;
  /** The modification time in seconds since the Unix epoch. Defaults to 0. */
  readonly modifiedAt?: number;
  /** The owner (default: root). */
  readonly uid?: number;
  readonly gid?: number;
}

const blockSize = 512;
const encoder = new TextEncoder();
const decoder = new TextDecoder();

function writeField(block: Uint8Array, offset: number, length: number, text: string): void {
  const bytes = encoder.encode(text);
  if (bytes.length > length) throw new Error(`"${text}" does not fit into ${length} bytes of a tar header`);
  block.set(bytes, offset);
}

function writeOctal(block: Uint8Array, offset: number, length: number, value: number): void {
  writeField(block, offset, length, value.toString(8).padStart(length - 1, "0"));
}

/** Uses GNU's base-256 encoding if the ID is too large for octal. */
function writeId(block: Uint8Array, offset: number, id: number): void {
  if (id < 8 ** 7) writeOctal(block, offset, 8, id);
  else new DataView(block.buffer).setBigUint64(offset, (1n << 63n) | BigInt(id));
}

function headerBlock(
  type: string,
  [prefix, name]: readonly [prefix: string, name: string],
  { mode, size, target = "", modifiedAt = 0, uid = 0, gid = 0 }: Omit<TarHeader, "path" | "type">,
): Uint8Array {
  const block = new Uint8Array(blockSize);
  writeField(block, 0, 100, name);
  writeOctal(block, 100, 8, mode);
  writeId(block, 108, uid);
  writeId(block, 116, gid);
  writeOctal(block, 124, 12, size);
  writeOctal(block, 136, 12, modifiedAt);
  block.fill(32, 148, 156);
  writeField(block, 156, 1, type);
  writeField(block, 157, 100, target);
  writeField(block, 257, 8, "ustar\u000000");
  writeField(block, 345, 155, prefix);
  const sum = block.reduce((total, byte) => total + byte, 0);
  writeField(block, 148, 8, `${sum.toString(8).padStart(6, "0")}\0 `);
  return block;
}

/** The header blocks that precede an entry's content. */
export function tarHeader(entry: TarHeader): Uint8Array {
  const path = entry.type === "directory" ? `${entry.path}/` : entry.path;
  const type = { file: "0", symlink: "2", directory: "5" }[entry.type];
  const mode = entry.type === "symlink" ? 0o777 : entry.mode;
  const longNameBlocks: Uint8Array[] = [];
  /**
   * Adds a GNU long-name entry for a path ("L") or link target ("K") that does not fit in the header. Returns "", which
   * the caller puts in the regular header field.
   */
  const addLongName = (kind: "L" | "K", text: string) => {
    const bytes = encoder.encode(`${text}\0`);
    longNameBlocks.push(
      headerBlock(kind, ["", "././@LongLink"], { mode: 0, size: bytes.length }),
      bytes,
      tarPadding(bytes.length),
    );
    return "";
  };
  const byteLength = (text: string) => encoder.encode(text).length;
  const splitAt = byteLength(path) <= 100 ? -1 : path.lastIndexOf("/", 155);
  const parts = [path.slice(0, Math.max(splitAt, 0)), path.slice(splitAt + 1)] as const;
  const fits = byteLength(parts[0]) <= 155 && byteLength(parts[1]) <= 100 && parts[1] !== "";
  const name = fits ? parts : (["", addLongName("L", path)] as const);
  const { target = "" } = entry;
  const headerTarget = byteLength(target) <= 100 ? target : addLongName("K", target);
  return concatenate([...longNameBlocks, headerBlock(type, name, { ...entry, mode, target: headerTarget })]);
}

/** The padding that follows `size` bytes of content. */
export function tarPadding(size: number): Uint8Array {
  return new Uint8Array((blockSize - (size % blockSize)) % blockSize);
}

/** The end-of-archive marker. */
export const tarEnd = new Uint8Array(2 * blockSize);

function concatenate(parts: readonly Uint8Array[]): Uint8Array {
  const result = new Uint8Array(parts.reduce((total, { length }) => total + length, 0));
  let at = 0;
  for (const part of parts) {
    result.set(part, at);
    at += part.length;
  }
  return result;
}

export interface StreamedTarEntry extends TarHeader {
  /** True if the entry is a hard link. `target` is then the path of an earlier entry, and there is no content. */
  readonly isHardLink?: true;
  /** The entry's content. It can be read only until the next entry is requested. */
  readonly content: AsyncIterable<Uint8Array>;
}

/** Thrown if an archive ends in the middle of an entry. The cause is usually a failure of the process that wrote it. */
export class TruncatedArchive extends Error {
  override readonly name = "TruncatedArchive";
}

export class MalformedArchive extends Error {
  override readonly name = "MalformedArchive";
}

/**
 * Yields files, directories and symlinks as they arrive, and also hard links if `hardLinks` is true. Other entries are
 * skipped. Throws TruncatedArchive if the archive is incomplete.
 */
export async function* readTar(
  archive: AsyncIterable<Uint8Array>,
  { hardLinks = false } = {},
): AsyncGenerator<StreamedTarEntry> {
  const chunks = archive[Symbol.asyncIterator]();
  let buffered: Uint8Array = new Uint8Array();
  /**
   * Yields the next `section.remainingBytes` bytes, and decrements that count as it goes. If the caller stops early, a
   * later call can read the rest.
   */
  async function* take(section: { remainingBytes: number }): AsyncGenerator<Uint8Array> {
    while (section.remainingBytes > 0) {
      if (buffered.length === 0) {
        const { done, value } = await chunks.next();
        if (done === true) throw new TruncatedArchive("the archive ends in the middle of an entry");
        buffered = value;
      }
      const piece = buffered.subarray(0, section.remainingBytes);
      buffered = buffered.subarray(piece.length);
      section.remainingBytes -= piece.length;
      if (piece.length > 0) yield piece;
    }
  }
  const readBytes = async (length: number) => {
    const pieces: Uint8Array[] = [];
    for await (const piece of take({ remainingBytes: length })) pieces.push(piece);
    return concatenate(pieces);
  };
  let longPath = "";
  let longTarget = "";
  for (;;) {
    if (buffered.length === 0) {
      const { done, value } = await chunks.next();
      if (done === true) return;
      buffered = value;
      continue;
    }
    const block = await readBytes(blockSize);
    if (block.every((byte) => byte === 0)) {
      // Drain the trailing padding, so that the writer does not block.
      for (let next = await chunks.next(); next.done !== true;) next = await chunks.next();
      return;
    }
    const readTextField = (offset: number, length: number) => {
      const bytes = block.subarray(offset, offset + length);
      const end = bytes.indexOf(0);
      return decoder.decode(end < 0 ? bytes : bytes.subarray(0, end));
    };
    const readNumberField = (offset: number, length: number) => {
      // GNU's base-256 encoding, for values too large for octal.
      if (((block[offset] ?? 0) & 0x80) !== 0)
        return block.subarray(offset + 1, offset + length).reduce((sum, byte) => sum * 256 + byte, 0);
      return Number.parseInt(readTextField(offset, length).trim() || "0", 8);
    };
    const size = readNumberField(124, 12);
    if (!Number.isSafeInteger(size)) throw new MalformedArchive("not a tar archive: an entry's size is not a number");
    const flag = readTextField(156, 1);
    const padding = tarPadding(size).length;
    // These entries describe the next entry: a GNU long path (L), a GNU long link target (K), or a pax header (x).
    if (flag === "L" || flag === "K" || flag === "x") {
      if (size > 1 << 20) throw new Error("a name in the archive is longer than 1 MiB");
      const extended = decoder.decode(await readBytes(size)).replace(/\0+$/, "");
      await readBytes(padding);
      if (flag === "L") longPath = extended;
      else if (flag === "K") longTarget = extended;
      else {
        longPath = /^\d+ path=(.*)$/m.exec(extended)?.[1] ?? longPath;
        longTarget = /^\d+ linkpath=(.*)$/m.exec(extended)?.[1] ?? longTarget;
      }
      continue;
    }
    const prefix =
      readTextField(257, 5) === "ustar" && readTextField(257, 8) !== "ustar  " ? readTextField(345, 155) : "";
    const path = longPath || (prefix === "" ? readTextField(0, 100) : `${prefix}/${readTextField(0, 100)}`);
    const isHardLink = hardLinks && flag === "1";
    const type = isHardLink ? "file" : ({ "": "file", "0": "file", "2": "symlink", "5": "directory" } as const)[flag];
    const body = { remainingBytes: size };
    if (type !== undefined) {
      const target = longTarget || readTextField(157, 100);
      yield {
        path,
        type,
        size,
        mode: readNumberField(100, 8),
        modifiedAt: readNumberField(136, 12),
        target,
        content: take(body),
        ...(isHardLink && { isHardLink }),
      };
    }
    [longPath, longTarget] = ["", ""];
    // Skip any content that the caller did not read.
    for await (const _ of take(body));
    await readBytes(padding);
  }
}
