/** The frames on a visitor link, before it carries the visitor's bytes. Does no I/O. */
import { Buffer } from "node:buffer";
import { createHmac, timingSafeEqual } from "node:crypto";

/** No TLS record starts with a zero byte. */
const magic = Buffer.from("\0WRL");
const sessionBytes = 16;
const numberBytes = 6;
const macBytes = 16;
const greetingBytes = magic.length + sessionBytes + numberBytes + macBytes;

/** The first byte of each frame after the greeting. `ping` and `withdraw` have no other bytes. */
export const frameTypes = { ping: 1, withdraw: 2, visitor: 3, accept: 4, decline: 5 } as const;

/** How often a server pings an idle link. Some NATs forget a connection after 30 s. */
export const linkPingTicks = 15;

/** Identifies one link. Each of its MACs covers the number, which the relay accepts only once. */
export interface LinkKey {
  readonly key: Uint8Array;
  readonly number: number;
}

export interface VisitorHeader {
  readonly address: string;
  /** The port that the visitor has connected to. */
  readonly port: number;
}

/** Both a frame's first byte and the link's number are covered, so no MAC is valid in another place. */
function withMac({ key, number }: LinkKey, frame: Uint8Array): Buffer {
  const mac = createHmac("sha256", key).update(`${number}:`).update(frame).digest();
  return Buffer.concat([frame, mac.subarray(0, macBytes)]);
}

const hasValidMac = (link: LinkKey, frame: Uint8Array) =>
  timingSafeEqual(withMac(link, frame.subarray(0, -macBytes)), frame);

export function encodeGreeting(session: string, link: LinkKey): Buffer {
  const number = Buffer.alloc(numberBytes);
  number.writeUIntBE(link.number, 0, numberBytes);
  return withMac(link, Buffer.concat([magic, Buffer.from(session, "hex"), number]));
}

export interface Greeting {
  readonly session: string;
  readonly number: number;
  isSignedWith(key: Uint8Array): boolean;
}

export const startsLikeGreeting = (bytes: Buffer): boolean => bytes[0] === magic[0];

/** A ping may follow the greeting, and is ignored. */
export function parseGreeting(bytes: Buffer): Greeting | "incomplete" | "invalid" {
  if (bytes.length < greetingBytes) return "incomplete";
  if (!bytes.subarray(0, magic.length).equals(magic)) return "invalid";
  const number = bytes.readUIntBE(magic.length + sessionBytes, numberBytes);
  return {
    session: bytes.toString("hex", magic.length, magic.length + sessionBytes),
    number,
    isSignedWith: (key) => hasValidMac({ key, number }, bytes.subarray(0, greetingBytes)),
  };
}

export function encodeVisitor(link: LinkKey, { address, port }: VisitorHeader): Buffer {
  const fixed = Uint8Array.of(frameTypes.visitor, port >> 8, port & 255, address.length);
  return withMac(link, Buffer.concat([fixed, Buffer.from(address, "latin1")]));
}

/** `rest` is what follows the frame. */
export type Parsed<T> = { readonly frame: T; readonly rest: Buffer } | "incomplete" | "invalid";

export function parseVisitor(link: LinkKey, bytes: Buffer): Parsed<VisitorHeader> {
  if (bytes.length > 0 && bytes[0] !== frameTypes.visitor) return "invalid";
  const addressEnd = 4 + (bytes[3] ?? 0);
  const end = addressEnd + macBytes;
  if (bytes.length < end) return "incomplete";
  if (!hasValidMac(link, bytes.subarray(0, end))) return "invalid";
  const frame = { port: bytes.readUInt16BE(1), address: bytes.toString("latin1", 4, addressEnd) };
  return { frame, rest: bytes.subarray(end) };
}

/** After `decline`, the server has passed none of the visitor's bytes on. */
export type Answer = "accept" | "decline";

export const encodeAnswer = (link: LinkKey, answer: Answer): Buffer => withMac(link, Uint8Array.of(frameTypes[answer]));

export function parseAnswer(link: LinkKey, bytes: Buffer): Parsed<Answer> {
  const end = 1 + macBytes;
  if (bytes.length < end) return "incomplete";
  const frame = (["accept", "decline"] as const).find((answer) => frameTypes[answer] === bytes[0]);
  if (frame === undefined || !hasValidMac(link, bytes.subarray(0, end))) return "invalid";
  return { frame, rest: bytes.subarray(end) };
}

/** Removes the pings and withdrawals that may precede a longer frame. */
export function withoutIdleFrames(bytes: Buffer): Buffer {
  const start = bytes.findIndex((type) => type !== frameTypes.ping && type !== frameTypes.withdraw);
  return bytes.subarray(start < 0 ? bytes.length : start);
}
