/**
 * Keeps sparse files sparse when a volume is copied to another node. Before Linux 6.17, and always in stream protocol
 * 1, `btrfs send` describes a new hole in an existing file as writes of zeros. This filter replaces those writes with
 * fallocate commands. It runs on the receiving node, so it works with every sender. The stream format is documented in
 * btrfs-progs, Documentation/dev/dev-send-stream.rst.
 */
import { PoolError } from "../pool.ts";
import { run } from "./btrfs.ts";

const streamHeader = Buffer.from("btrfs-stream\0\x01\0\0\0", "latin1");
/** The size of a command's header: length (4 bytes), type (2) and checksum (4). */
const commandHeaderBytes = 10;
const maxCommandBytes = 64 * 1024;
const commands = { subvolume: 1, snapshot: 2, mkfile: 3, rename: 9, write: 15, end: 21, fallocate: 23 } as const;
const attributes = {
  uuid: 1,
  transaction: 2,
  size: 4,
  path: 15,
  pathTo: 16,
  offset: 18,
  data: 19,
  fallocateMode: 25,
} as const;
/** FALLOC_FL_KEEP_SIZE | FALLOC_FL_PUNCH_HOLE */
const punchMode = 3;
const blockBytes = 4096;
const zeros = Buffer.alloc(maxCommandBytes);

interface Hole {
  readonly path: Buffer;
  readonly start: bigint;
  readonly end: bigint;
}

const crcTable = Uint32Array.from({ length: 256 }, (_, byte) => {
  let crc = byte;
  for (let bit = 0; bit < 8; bit++) crc = (crc >>> 1) ^ (crc & 1 ? 0x82f63b78 : 0);
  return crc;
});

/**
 * Computes a command's checksum: CRC-32C without the initial and final inversion. The checksum field is read as zeros.
 */
function checksumOf(command: Buffer): number {
  let crc = 0;
  for (let offset = 0; offset < command.length; offset++) {
    const byte = offset >= 6 && offset < commandHeaderBytes ? 0 : (command[offset] ?? 0);
    crc = (crc >>> 8) ^ (crcTable[(crc ^ byte) & 0xff] ?? 0);
  }
  return crc >>> 0;
}

function encodeCommand(type: number, values: readonly (readonly [number, Buffer])[]): Buffer {
  const fields = values.flatMap(([attribute, value]) => {
    const header = Buffer.alloc(4);
    header.writeUInt16LE(attribute, 0);
    header.writeUInt16LE(value.length, 2);
    return [header, value];
  });
  const command = Buffer.concat([Buffer.alloc(commandHeaderBytes), ...fields]);
  command.writeUInt32LE(command.length - commandHeaderBytes, 0);
  command.writeUInt16LE(type, 4);
  command.writeUInt32LE(checksumOf(command), 6);
  return command;
}

function encodeFallocate(path: Buffer, mode: number, start: bigint, end: bigint): Buffer {
  const numbers = Buffer.alloc(20);
  numbers.writeUInt32LE(mode, 0);
  numbers.writeBigUInt64LE(start, 4);
  numbers.writeBigUInt64LE(end - start, 12);
  return encodeCommand(commands.fallocate, [
    [attributes.path, path],
    [attributes.fallocateMode, numbers.subarray(0, 4)],
    [attributes.offset, numbers.subarray(4, 12)],
    [attributes.size, numbers.subarray(12)],
  ]);
}

/**
 * Returns the two fallocate commands that replace writes of zeros. The first allocates the range's last byte, which
 * extends the file just as the writes would have. The second punches the hole, which never changes the file's size.
 */
const punchHoleCommands = ({ path, start, end }: Hole) => [
  encodeFallocate(path, 0, end - 1n, end),
  encodeFallocate(path, punchMode, start, end),
];

function attributeOf(command: Buffer, attribute: number): Buffer | undefined {
  for (let offset = commandHeaderBytes; offset + 4 <= command.length; offset += 4 + command.readUInt16LE(offset + 2))
    if (command.readUInt16LE(offset) === attribute)
      return command.subarray(offset + 4, offset + 4 + command.readUInt16LE(offset + 2));
  return undefined;
}

/**
 * Returns the range that a write command fills with zeros. Returns undefined if the command writes other data, writes
 * less than a block, or has a bad checksum.
 */
function holeOf(command: Buffer): Hole | undefined {
  const [path, offset, data] = [attributes.path, attributes.offset, attributes.data].map((each) =>
    attributeOf(command, each),
  );
  if (path === undefined || offset?.length !== 8 || data === undefined || data.length < blockBytes) return undefined;
  if (!data.equals(zeros.subarray(0, data.length)) || checksumOf(command) !== command.readUInt32LE(6)) return undefined;
  const start = offset.readBigUInt64LE();
  return { path, start, end: start + BigInt(data.length) };
}

class HoleFilter {
  #pendingHole: Hole | undefined;
  /**
   * The path of the file that the stream has just created. Writes to this file are not converted: `btrfs send` skips
   * the holes of a new file, so any zeros that it does write are real data.
   */
  #newFilePath: Buffer | undefined;

  /** Processes one stream command, and returns the commands to forward in its place. */
  accept(command: Buffer): Buffer[] {
    const type = command.readUInt16LE(4);
    const path = attributeOf(command, attributes.path);
    const isNewFile = path !== undefined && this.#newFilePath?.equals(path) === true;
    if (type === commands.mkfile) this.#newFilePath = path;
    if (type === commands.rename && isNewFile) this.#newFilePath = attributeOf(command, attributes.pathTo);
    const previous = this.#pendingHole;
    const hole = type === commands.write && !isNewFile ? holeOf(command) : undefined;
    if (hole !== undefined && previous?.end === hole.start && previous.path.equals(hole.path)) {
      this.#pendingHole = { ...previous, end: hole.end };
      return [];
    }
    this.#pendingHole = hole;
    return [...(previous === undefined ? [] : punchHoleCommands(previous)), ...(hole === undefined ? [command] : [])];
  }
}

/** Converts writes of zeros into holes. Only incremental streams in protocol version 1 are changed. */
export async function* withHoles(stream: AsyncIterable<Uint8Array>): AsyncIterable<Uint8Array> {
  const filter = new HoleFilter();
  let state: "header" | "commands" | "unchanged" = "header";
  let buffered: Buffer = Buffer.alloc(0);
  for await (const chunk of stream) {
    if (state === "unchanged") {
      yield chunk;
      continue;
    }
    buffered = Buffer.concat([buffered, chunk]);
    const output: Buffer[] = [];
    if (state === "header") {
      if (buffered.length < streamHeader.length + commandHeaderBytes) continue;
      const header = buffered.subarray(0, streamHeader.length);
      const isIncremental =
        header.equals(streamHeader) && buffered.readUInt16LE(header.length + 4) === commands.snapshot;
      state = isIncremental ? "commands" : "unchanged";
      output.push(header);
      buffered = buffered.subarray(header.length);
    }
    while (state === "commands" && buffered.length >= commandHeaderBytes) {
      const length = commandHeaderBytes + buffered.readUInt32LE(0);
      if (length > maxCommandBytes) throw new PoolError("BadStream", `the stream has a command of ${length} bytes`);
      if (length > buffered.length) break;
      output.push(...filter.accept(buffered.subarray(0, length)));
      buffered = buffered.subarray(length);
    }
    if (state === "unchanged") output.push(buffered);
    if (output.length > 0) yield Buffer.concat(output);
  }
  if (state !== "unchanged" && buffered.length > 0) yield buffered;
}

/**
 * Probes whether `btrfs receive` supports the fallocate command. Versions before 5.19 do not, and some of them skip it
 * silently.
 */
export async function canReceiveHoles(): Promise<boolean> {
  const subvolume = encodeCommand(commands.subvolume, [
    [attributes.path, Buffer.from("probe")],
    [attributes.uuid, Buffer.alloc(16)],
    [attributes.transaction, Buffer.alloc(8)],
  ]);
  const hole = encodeFallocate(Buffer.from("file"), punchMode, 0n, 1n);
  const input = Buffer.concat([streamHeader, subvolume, hole, encodeCommand(commands.end, [])]);
  const { stdout } = await run("btrfs", ["receive", "--dump"], { input }).catch(() => ({ stdout: "" }));
  return /^fallocate\b/m.test(stdout);
}

/**
 * Converts runs of zeros into holes in the subvolume at `path`. This is needed if the subvolume was received without
 * `withHoles`. Call it only while no pod uses the subvolume.
 *
 * Modification times are preserved. Executables are skipped, because punching holes would clear their file
 * capabilities. Stops after `limitSeconds`.
 */
export async function punchHoles(path: string, limitSeconds: number): Promise<void> {
  const script = 'for f; do t=$(stat -c %.9Y "$f") && fallocate --dig-holes "$f"; touch -m -d "@$t" "$f"; done';
  const findCriteria = [path, "-xdev", "-type", "f", "-size", "+1M", "!", "-perm", "/111"];
  const find = ["find", ...findCriteria, "-exec", "sh", "-c", script, "sh", "{}", "+"];
  await run("timeout", [String(limitSeconds), ...find]).catch(() => undefined);
}
