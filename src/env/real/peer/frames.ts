/**
 * The wire format between two peers, inside TLS: u32 length, u8 type, payload. The length includes the type and the
 * payload. The first message in each direction is the hello, whose protocol version defines the format of all later
 * messages.
 */
import { maxFrameBytes } from "../../peer_link.ts";

export const protocolVersion = 1;

/** The message types of protocol version 1. */
export const messageTypes = {
  hello: 0,
  /** Application data: one frame passed to `PeerNetwork.send`. */
  data: 1,
  /** Eight bytes that the pong echoes. */
  ping: 2,
  pong: 3,
  /**
   * Selects this connection to carry data, since two peers may have several connections. Sent by the peer with the
   * lower public key (see pair.ts).
   */
  use: 4,
  /** Announces that the sender is about to close. The payload is the reason, as text. */
  bye: 5,
} as const;

const headerBytes = 5;
/** The size limit for the first message, before the peer is known to use this protocol. */
const maxHelloBytes = 1024;
const magic = 0x57_52_50_4c; // "WRPL"

export interface Hello {
  readonly version: number;
  readonly clusterId: bigint | undefined;
  /** 16 random bytes in base64 that identify the peer's process. They change when it restarts. */
  readonly instance: string;
  /** The sender's Wherry version. */
  readonly build: string;
}

/** Encodes a message for the wire. The payload is copied. */
export function encodeMessage(type: number, payload: Uint8Array): Uint8Array {
  const bytes = Buffer.allocUnsafe(headerBytes + payload.length);
  bytes.writeUInt32BE(payload.length + 1, 0);
  bytes[4] = type;
  bytes.set(payload, headerBytes);
  return bytes;
}

/**
 * Encodes a hello: magic (u32), version (u16), whether there is a cluster ID (u8), cluster ID (u64), instance (16
 * bytes), and build (UTF-8).
 */
export function encodeHello(hello: Hello): Uint8Array {
  const build = Buffer.from(hello.build.slice(0, 64));
  const bytes = Buffer.alloc(31 + build.length);
  bytes.writeUInt32BE(magic, 0);
  bytes.writeUInt16BE(hello.version, 4);
  bytes[6] = hello.clusterId === undefined ? 0 : 1;
  bytes.writeBigUInt64BE(hello.clusterId ?? 0n, 7);
  bytes.set(Buffer.from(hello.instance, "base64"), 15);
  bytes.set(build, 31);
  return bytes;
}

/**
 * Decodes a hello, or returns undefined if the payload is not one. If the protocol version differs, only the version is
 * read, because the layout after it may differ.
 */
export function decodeHello(payload: Uint8Array): Hello | undefined {
  const bytes = Buffer.from(payload.buffer, payload.byteOffset, payload.length);
  if (bytes.length < 6 || bytes.readUInt32BE(0) !== magic) return undefined;
  const version = bytes.readUInt16BE(4);
  if (version !== protocolVersion) return { version, clusterId: undefined, instance: "", build: "" };
  if (bytes.length < 31) return undefined;
  return {
    version,
    clusterId: bytes[6] === 1 ? bytes.readBigUInt64BE(7) : undefined,
    instance: bytes.toString("base64", 15, 31),
    build: bytes.toString("utf8", 31),
  };
}

/** The received data violates the peer protocol. */
export class ProtocolError extends Error {
  override readonly name = "ProtocolError";
}

/**
 * Splits incoming chunks into messages. The caller may keep the payloads. A payload smaller than half of its chunk is
 * copied, so that a small payload does not keep a large chunk in memory.
 */
export class MessageReader {
  readonly #header = Buffer.alloc(headerBytes);
  #headerBytesRead = 0;
  /** An incomplete message that began in an earlier chunk. */
  #partial: { readonly type: number; readonly payload: Uint8Array; length: number } | undefined;
  #hasReadFirstHeader = false;

  /**
   * Calls `onMessage` for each complete message, and stops if `onMessage` returns false. Throws ProtocolError on
   * invalid data.
   */
  read(chunk: Uint8Array, onMessage: (type: number, payload: Uint8Array) => boolean): void {
    let at = 0;
    while (at < chunk.length) {
      if (this.#partial !== undefined) {
        const { type, payload } = this.#partial;
        const taken = Math.min(payload.length - this.#partial.length, chunk.length - at);
        payload.set(chunk.subarray(at, at + taken), this.#partial.length);
        this.#partial.length += taken;
        at += taken;
        if (this.#partial.length < payload.length) return;
        this.#partial = undefined;
        if (!onMessage(type, payload)) return;
        continue;
      }
      const taken = Math.min(headerBytes - this.#headerBytesRead, chunk.length - at);
      this.#header.set(chunk.subarray(at, at + taken), this.#headerBytesRead);
      this.#headerBytesRead += taken;
      at += taken;
      if (this.#headerBytesRead < headerBytes) return;
      this.#headerBytesRead = 0;
      const { type, length } = this.#parseHeader();
      if (chunk.length - at >= length) {
        // Do not use a Buffer here. The `slice()` below must make a copy, and `Buffer.slice` only returns a view.
        const view = new Uint8Array(chunk.buffer, chunk.byteOffset + at, length);
        const payload = 2 * length < chunk.buffer.byteLength ? view.slice() : view;
        at += length;
        if (!onMessage(type, payload)) return;
      } else this.#partial = { type, payload: new Uint8Array(length), length: 0 };
    }
  }

  #parseHeader(): { type: number; length: number } {
    const length = this.#header.readUInt32BE(0) - 1;
    const type = this.#header[4] ?? 0;
    if (!this.#hasReadFirstHeader) {
      // A rejection (bye) may arrive instead of the hello.
      const isValidFirstType = type === messageTypes.hello || type === messageTypes.bye;
      if (!isValidFirstType || length < 0 || length > maxHelloBytes)
        throw new ProtocolError("the first message is not a hello");
      this.#hasReadFirstHeader = true;
    } else if (length < 0 || length > maxFrameBytes) throw new ProtocolError(`a message of ${length} bytes`);
    return { type, length };
  }
}
