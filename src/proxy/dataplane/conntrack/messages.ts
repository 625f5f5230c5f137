/**
 * Builds and parses the netlink messages that list and delete conntrack entries
 * (<linux/netfilter/nfnetlink_conntrack.h>). Does no I/O.
 */
import type { NetlinkMessage } from "../../../env/real/net/netlink.ts";
import { ackFlag, attributesIn, dumpFlag, netlinkMessage } from "../../../env/real/net/netlink_message.ts";
import { anyPort, type StaleEntry } from "./stale_entries.ts";

export interface Flow {
  /** The original destination. */
  readonly address: string;
  readonly port: number;
  /** The address and port from which replies come, in nft syntax: "10.42.0.5 . 8080". */
  readonly endpoint: string;
  readonly hasReply: boolean;
  /** The raw original tuple, which identifies the entry in a delete request. */
  readonly tuple: Uint8Array;
}

const conntrackSubsystem = 1;
const [getMessageType, deleteMessageType] = [1, 2].map((message) => conntrackSubsystem * 256 + message);
const ipv4 = 2;
const ipv6 = 10;
const protocols = { tcp: 6, udp: 17 } as const;
/** CTA_STATUS, CTA_STATUS_MASK and the status bit IPS_SEEN_REPLY. */
const statusAttribute = 3;
const statusMaskAttribute = 26;
const seenReplyBit = 2;

export const listFlowsRequest = netlinkMessage({ type: getMessageType ?? 0, flags: dumpFlag, family: ipv4 });
export const listIpv6FlowsRequest = netlinkMessage({ type: getMessageType ?? 0, flags: dumpFlag, family: ipv6 });

/**
 * A request to list only the entries that have seen no reply. Linux before 5.15 ignores the filter and lists all
 * entries.
 */
export const listUnrepliedRequest = netlinkMessage({ type: getMessageType ?? 0, flags: dumpFlag, family: ipv4 }, [
  [statusAttribute, new Uint8Array(4)],
  [statusMaskAttribute, Uint8Array.of(0, 0, 0, seenReplyBit)],
]);

export function buildDeleteRequest({ tuple }: Flow, isIpv6 = false): Uint8Array {
  return netlinkMessage({ type: deleteMessageType ?? 0, flags: ackFlag, family: isIpv6 ? ipv6 : ipv4 }, [[1, tuple]]);
}

/** Parses a conntrack entry. Returns undefined if it has another protocol. An IPv6 flow has only its ports. */
export function parseFlow({ payload }: NetlinkMessage, protocol: keyof typeof protocols): Flow | undefined {
  const attributes = attributesIn(payload, 4);
  // Attribute 1 is CTA_TUPLE_ORIG, and attribute 2 is CTA_TUPLE_REPLY.
  const tuple = attributes.get(1);
  const original = tuple && parseTuple(tuple, protocols[protocol]);
  const reply = parseTuple(attributes.get(2) ?? new Uint8Array(), protocols[protocol]);
  if (tuple === undefined || original === undefined || reply === undefined) return undefined;
  const { address, port } = original.to;
  const hasReply = ((attributes.get(statusAttribute)?.[3] ?? seenReplyBit) & seenReplyBit) !== 0;
  return { address, port, endpoint: `${reply.from.address} . ${reply.from.port}`, hasReply, tuple };
}

function parseTuple(tuple: Uint8Array, protocolNumber: number) {
  const parts = attributesIn(tuple);
  // In a tuple, attribute 1 (CTA_TUPLE_IP) holds the addresses. Attribute 2 (CTA_TUPLE_PROTO) holds the protocol
  // number, the source port and the destination port, as its attributes 1 to 3.
  const protocol = attributesIn(parts.get(2) ?? new Uint8Array());
  if (protocol.get(1)?.[0] !== protocolNumber) return undefined;
  const addresses = attributesIn(parts.get(1) ?? new Uint8Array());
  const socketAddress = (attributeType: number) => {
    const [high = 0, low = 0] = protocol.get(attributeType + 1) ?? [];
    return { address: (addresses.get(attributeType) ?? new Uint8Array()).join("."), port: high * 256 + low };
  };
  return { from: socketAddress(1), to: socketAddress(2) };
}

export function matchesStaleEntry({ address, port, endpoint }: Flow, entry: StaleEntry): boolean {
  if (entry.port === anyPort) return entry.address === address && endpoint.startsWith(`${entry.endpoint} . `);
  return (
    (entry.address === undefined || entry.address === address) &&
    entry.port === port &&
    // If a flow was not translated, replies come from its original destination.
    endpoint === (entry.endpoint ?? `${address} . ${port}`)
  );
}
