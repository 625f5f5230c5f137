/**
 * Pure functions that encode and decode netlink messages and attributes (RFC 3549, <linux/netlink.h>) for netfilter
 * subsystems. Header fields use the CPU's byte order, which is little-endian.
 */

/** An attribute: its type, and either bytes or nested attributes. */
export type Attribute = readonly [type: number, value: Uint8Array | readonly Attribute[]];

const requestFlag = 1;
export const ackFlag = 4;
export const dumpFlag = 0x300;
export const createFlag = 0x400;
const nestedFlag = 0x8000;

const alignTo4 = (length: number) => (length + 3) & ~3;

function sizeOf([, value]: Attribute): number {
  return (
    4 + (value instanceof Uint8Array ? value.length : value.reduce((sum, child) => sum + alignTo4(sizeOf(child)), 0))
  );
}

function writeAttribute(view: DataView, bytes: Uint8Array, at: number, attribute: Attribute): number {
  const [type, value] = attribute;
  const length = sizeOf(attribute);
  const isNested = !(value instanceof Uint8Array);
  view.setUint16(at, length, true);
  view.setUint16(at + 2, isNested ? type | nestedFlag : type, true);
  if (isNested) value.reduce((offset, child) => writeAttribute(view, bytes, offset, child), at + 4);
  else bytes.set(value, at + 4);
  return at + alignTo4(length);
}

export interface MessageHeader {
  /** The message type: subsystem ID * 256 + the type within the subsystem. */
  readonly type: number;
  readonly flags: number;
  /** The address family, such as 2 for AF_INET. */
  readonly family: number;
  /**
   * The `res_id` field of the netfilter header. In a message that begins or ends a batch, it holds the subsystem ID.
   */
  readonly resourceId?: number;
}

export function netlinkMessage(
  { type, flags, family, resourceId = 0 }: MessageHeader,
  attributes: readonly Attribute[] = [],
): Uint8Array {
  const length = attributes.reduce((sum, child) => sum + alignTo4(sizeOf(child)), 20);
  const bytes = new Uint8Array(length);
  const view = new DataView(bytes.buffer);
  view.setUint32(0, length, true);
  view.setUint16(4, type, true);
  view.setUint16(6, flags | requestFlag, true);
  bytes[16] = family;
  view.setUint16(18, resourceId);
  attributes.reduce((at, child) => writeAttribute(view, bytes, at, child), 20);
  return bytes;
}

/** Returns the attributes by type. For a netfilter message, pass 4 as `startOffset` to skip the nfgenmsg header. */
export function attributesIn(bytes: Uint8Array, startOffset = 0): Map<number, Uint8Array> {
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength);
  const found = new Map<number, Uint8Array>();
  for (let offset = startOffset; offset + 4 <= bytes.length;) {
    const length = view.getUint16(offset, true);
    if (length < 4) break;
    found.set(view.getUint16(offset + 2, true) & 0x3fff, bytes.subarray(offset + 4, offset + length));
    offset += alignTo4(length);
  }
  return found;
}
