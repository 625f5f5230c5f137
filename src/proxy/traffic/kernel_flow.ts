/**
 * Parses conntrack entries (<linux/netfilter/nfnetlink_conntrack.h>). Parsing must be fast, because a node can have
 * 100,000 entries.
 */

export interface KernelFlow {
  /** The conntrack ID. */
  readonly id: number;
  /** The original source IP, as a number. */
  readonly sourceIp: number;
  /** The original destination IP. */
  readonly destinationIp: number;
  /** The original destination port. */
  readonly port: number;
  readonly isUdp: boolean;
  /** The source IP of replies. It differs from `destinationIp` if the flow was forwarded to a Service's endpoint. */
  readonly replySourceIp: number;
  /** The bytes transferred in both directions since the flow began. */
  readonly bytes: number;
}

/** Lists all conntrack entries in batches, so that other work can run in between. Throws if they cannot be read. */
export type ReadFlows = () => AsyncIterable<readonly KernelFlow[]>;

// Netlink attribute types (CTA_*).
const originalTupleAttribute = 1;
const replyTupleAttribute = 2;
const originalCountersAttribute = 9;
const replyCountersAttribute = 10;
const idAttribute = 12;
const addressesAttribute = 1;
const protocolAttribute = 2;
const headerBytes = 4;
const udpProtocol = 17;

/** Parses the payload of one netlink message. Returns undefined unless it is a TCP or UDP flow over IPv4. */
export function parseKernelFlow(payload: Uint8Array): KernelFlow | undefined {
  const view = new DataView(payload.buffer, payload.byteOffset, payload.byteLength);
  const originalTuple = parseTuple(view, originalTupleAttribute);
  const replyTuple = parseTuple(view, replyTupleAttribute);
  const idOffset = attributeOffset(view, [idAttribute]);
  if (originalTuple === undefined || replyTuple === undefined || idOffset === undefined) return undefined;
  const bytes = readByteCounter(view, originalCountersAttribute) + readByteCounter(view, replyCountersAttribute);
  return {
    id: view.getUint32(idOffset),
    sourceIp: originalTuple.from,
    destinationIp: originalTuple.to,
    port: originalTuple.port,
    isUdp: originalTuple.isUdp,
    replySourceIp: replyTuple.from,
    bytes,
  };
}

function parseTuple(view: DataView, tupleAttribute: number) {
  // The innermost attribute types are CTA_IP_V4_SRC (1), CTA_IP_V4_DST (2), CTA_PROTO_NUM (1) and
  // CTA_PROTO_DST_PORT (3).
  const sourceOffset = attributeOffset(view, [tupleAttribute, addressesAttribute, 1]);
  const destinationOffset = attributeOffset(view, [tupleAttribute, addressesAttribute, 2]);
  const portOffset = attributeOffset(view, [tupleAttribute, protocolAttribute, 3]);
  const protocolOffset = attributeOffset(view, [tupleAttribute, protocolAttribute, 1]);
  if (sourceOffset === undefined || destinationOffset === undefined || portOffset === undefined) return undefined;
  return {
    from: view.getUint32(sourceOffset),
    to: view.getUint32(destinationOffset),
    port: view.getUint16(portOffset),
    isUdp: protocolOffset !== undefined && view.getUint8(protocolOffset) === udpProtocol,
  };
}

/** Returns the byte count (CTA_COUNTERS_BYTES = 2) from a counters attribute, or 0 if byte accounting is off. */
function readByteCounter(view: DataView, countersAttribute: number): number {
  const at = attributeOffset(view, [countersAttribute, 2]);
  return at === undefined ? 0 : Number(view.getBigUint64(at));
}

/** Returns the offset of a nested attribute's value. `path` lists the attribute types, outermost first. */
function attributeOffset(view: DataView, path: readonly number[]): number | undefined {
  let at = headerBytes;
  let end = view.byteLength;
  for (const wanted of path) {
    for (;;) {
      if (at + 4 > end) return undefined;
      const length = view.getUint16(at, true);
      if (length < 4) return undefined;
      if ((view.getUint16(at + 2, true) & 0x3fff) === wanted) {
        end = at + length;
        at += 4;
        break;
      }
      at += (length + 3) & ~3;
    }
  }
  return at;
}
