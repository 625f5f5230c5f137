/**
 * Verifies and writes the code signature of a 64-bit Mach-O executable. macOS kills a program whose signature does not
 * match its pages. The structures are those of <mach-o/loader.h> (little-endian) and XNU's cs_blobs.h (big-endian).
 */
import { createHash } from "node:crypto";

const magic = { machO: 0xfeedfacf, superBlob: 0xfade0cc0, codeDirectory: 0xfade0c02 };
const loadCommand = { segment: 0x19, codeSignature: 0x1d };
const sha256 = { type: 2, bytes: 32 };
/** The offsets of the fields of a segment command. */
const segment = { name: 8, vmSize: 32, fileOffset: 40, fileSize: 48 };
/** The offsets of the fields of a CodeDirectory, version 0x20400. */
const field = {
  length: 4,
  version: 8,
  flags: 12,
  hashOffset: 16,
  identifierOffset: 20,
  codeSlots: 28,
  codeLimit: 32,
  hashSize: 36,
  hashType: 37,
  pageBits: 39,
  execSegmentBase: 64,
  execSegmentLimit: 72,
  execSegmentFlags: 80,
  end: 88,
};

/** Returns the offsets of the load commands that a signature depends on. */
function findCommands(file: Buffer): { text: number; linkEdit: number; signature: number } {
  if (file.readUInt32LE(0) !== magic.machO) throw new Error("it is not a 64-bit Mach-O file");
  const found = new Map<string | number, number>();
  for (let count = file.readUInt32LE(16), at = 32; count > 0; count--, at += file.readUInt32LE(at + 4)) {
    const type = file.readUInt32LE(at);
    const name = () => file.toString("latin1", at + segment.name, at + segment.name + 16).replaceAll("\0", "");
    found.set(type === loadCommand.segment ? name() : type, at);
  }
  const [text, linkEdit, signature] = ["__TEXT", "__LINKEDIT", loadCommand.codeSignature].map((key) => found.get(key));
  if (text === undefined || linkEdit === undefined || signature === undefined)
    throw new Error("it lacks __TEXT, __LINKEDIT or LC_CODE_SIGNATURE");
  return { text, linkEdit, signature };
}

/** The last page is hashed without padding. */
function pageHashes(code: Buffer, pageBytes: number): Buffer[] {
  return Array.from({ length: Math.ceil(code.length / pageBytes) }, (_, page) =>
    createHash("sha256")
      .update(code.subarray(page * pageBytes, (page + 1) * pageBytes))
      .digest(),
  );
}

function verify(file: Buffer): void {
  const { linkEdit, signature } = findCommands(file);
  const [start, size] = [file.readUInt32LE(signature + 8), file.readUInt32LE(signature + 12)];
  const read = (offset: number) => Number(file.readBigUInt64LE(linkEdit + offset));
  if (start + size !== file.length) throw new Error(`it ends at ${start + size}, but the file at ${file.length}`);
  if (
    read(segment.fileOffset) + read(segment.fileSize) !== file.length ||
    read(segment.vmSize) < read(segment.fileSize)
  )
    throw new Error("__LINKEDIT does not end with it");
  const blobs = file.subarray(start);
  if (blobs.readUInt32BE(0) !== magic.superBlob || blobs.readUInt32BE(4) > size)
    throw new Error("it is truncated or missing");
  const directories = Array.from({ length: blobs.readUInt32BE(8) }, (_, index) => blobs.readUInt32BE(16 + 8 * index))
    .filter((at) => blobs.readUInt32BE(at) === magic.codeDirectory)
    .map((at) => blobs.subarray(at, Math.min(at + blobs.readUInt32BE(at + field.length), blobs.readUInt32BE(4))));
  if (directories.length === 0) throw new Error("it has no CodeDirectory");
  for (const directory of directories) {
    if (directory[field.hashType] !== sha256.type || directory[field.hashSize] !== sha256.bytes)
      throw new Error("its hashes are not SHA-256");
    const limit = directory.readUInt32BE(field.codeLimit);
    if (limit !== start) throw new Error(`it covers ${limit} of ${start} bytes`);
    const hashes = pageHashes(file.subarray(0, limit), 2 ** directory.readUInt8(field.pageBits));
    const slots = directory.readUInt32BE(field.codeSlots);
    if (slots !== hashes.length) throw new Error(`it has ${slots} hashes for ${hashes.length} pages`);
    const stored = directory.subarray(directory.readUInt32BE(field.hashOffset));
    const wrong = hashes.findIndex(
      (hash, page) => !hash.equals(stored.subarray(page * sha256.bytes).subarray(0, sha256.bytes)),
    );
    if (wrong >= 0) throw new Error(`the hash of page ${wrong} is wrong`);
  }
}

/** Returns what is wrong with the extent or the page hashes of the file's signature, or undefined if nothing is. */
export function signatureProblem(file: Buffer): string | undefined {
  try {
    verify(file);
    return undefined;
  } catch (error) {
    return error instanceof Error ? error.message : String(error);
  }
}

/** Replaces the signature with an ad hoc one, of the kind that Apple's linker writes. It needs no key. */
export function signAdHoc(file: Buffer, identifier: string): Buffer {
  const { text, linkEdit, signature } = findCommands(file);
  const code = Buffer.from(file.subarray(0, file.readUInt32LE(signature + 8)));
  const [pageBits, superBlobBytes] = [12, 20];
  const slots = Math.ceil(code.length / 2 ** pageBits);
  const directory = Buffer.alloc(field.end + identifier.length + 1);
  const size = superBlobBytes + directory.length + slots * sha256.bytes;

  // The load commands are in the first page, so they must be final before it is hashed.
  code.writeUInt32LE(size, signature + 12);
  const linkEditBytes = code.length + size - Number(code.readBigUInt64LE(linkEdit + segment.fileOffset));
  code.writeBigUInt64LE(BigInt(linkEditBytes), linkEdit + segment.fileSize);
  if (code.readBigUInt64LE(linkEdit + segment.vmSize) < linkEditBytes)
    code.writeBigUInt64LE(BigInt(Math.ceil(linkEditBytes / 0x4000) * 0x4000), linkEdit + segment.vmSize);

  const superBlob = Buffer.alloc(superBlobBytes);
  // It has one entry, in slot 0.
  for (const [at, value] of [magic.superBlob, size, 1, 0, superBlobBytes].entries())
    superBlob.writeUInt32BE(value, 4 * at);
  directory.writeUInt32BE(magic.codeDirectory, 0);
  directory.writeUInt32BE(size - superBlobBytes, field.length);
  directory.writeUInt32BE(0x20400, field.version);
  // CS_ADHOC | CS_LINKER_SIGNED
  directory.writeUInt32BE(0x20002, field.flags);
  directory.writeUInt32BE(directory.length, field.hashOffset);
  directory.writeUInt32BE(field.end, field.identifierOffset);
  directory.writeUInt32BE(slots, field.codeSlots);
  directory.writeUInt32BE(code.length, field.codeLimit);
  directory.writeUInt8(sha256.bytes, field.hashSize);
  directory.writeUInt8(sha256.type, field.hashType);
  directory.writeUInt8(pageBits, field.pageBits);
  directory.writeBigUInt64BE(code.readBigUInt64LE(text + segment.fileOffset), field.execSegmentBase);
  directory.writeBigUInt64BE(code.readBigUInt64LE(text + segment.fileSize), field.execSegmentLimit);
  // CS_EXECSEG_MAIN_BINARY
  directory.writeBigUInt64BE(1n, field.execSegmentFlags);
  directory.write(identifier, field.end);
  return Buffer.concat([code, superBlob, directory, ...pageHashes(code, 2 ** pageBits)]);
}

/** Bun signs its arm64 output, but leaves the runtime's signature on its amd64 output, where it no longer matches. */
export function withValidSignature(file: Buffer): Buffer {
  if (signatureProblem(file) === undefined) return file;
  const signed = signAdHoc(file, "wherry");
  const problem = signatureProblem(signed);
  if (problem !== undefined) throw new Error(`macOS would kill the client because of its code signature: ${problem}`);
  return signed;
}
