/**
 * Encodes changes to the nftables table's elements as one netlink transaction (<linux/netfilter/nf_tables.h>). This has
 * the same effect as the nft script from table.ts and is about 100 times faster.
 */
import { type Attribute, ackFlag, createFlag, netlinkMessage } from "../../../env/real/net/netlink_message.ts";
import { ipv4ToNumber } from "../../../lib/ipv4.ts";
import type { Element, SetName } from "./forwarding.ts";
import { type ElementChange, tableName } from "./table.ts";

const ipv4Family = 2;
const nftablesSubsystem = 10;
const batchBegin = 0x10;
const batchEnd = 0x11;
const [newElementsType, deleteElementsType] = [12, 14].map((message) => nftablesSubsystem * 256 + message);
const verdicts: Readonly<Record<string, number>> = { drop: 0, jump: -3, goto: -4 };
const protocols: Readonly<Record<string, number>> = { tcp: 6, udp: 17 };
/** The maximum number of elements per message, because a netlink attribute holds at most 64 KiB. */
const elementsPerMessage = 200;

/**
 * The maximum number of elements that the netlink socket accepts in one batch. Larger changes go through the nft tool.
 */
export const maxBatchElements = 1000;

export function encodeElementBatch(
  { removed, added }: Pick<ElementChange, "removed" | "added">,
  serviceCidr: string,
): Uint8Array {
  const table = tableName(serviceCidr);
  const messages: Uint8Array[] = [];
  const lists = [
    ...groupIntoMessages(removed, deleteElementsType ?? 0, 0),
    ...groupIntoMessages(added, newElementsType ?? 0, createFlag),
  ];
  for (const [at, { type, flags, setName, elements }] of lists.entries())
    messages.push(
      netlinkMessage({ type, flags: at === lists.length - 1 ? flags | ackFlag : flags, family: ipv4Family }, [
        [1, cString(table)],
        [2, cString(setName)],
        [3, elements.map((element): Attribute => [1, elementAttributes(element, type === newElementsType)])],
      ]),
    );
  const batchMarker = (type: number) => netlinkMessage({ type, flags: 0, family: 0, resourceId: nftablesSubsystem });
  return concatBytes([batchMarker(batchBegin), ...messages, batchMarker(batchEnd)]);
}

interface ElementList {
  readonly type: number;
  readonly flags: number;
  readonly setName: SetName;
  readonly elements: Element[];
}

function groupIntoMessages(elements: readonly Element[], type: number, flags: number): ElementList[] {
  const lists: ElementList[] = [];
  const currentLists = new Map<SetName, ElementList>();
  for (const element of elements) {
    const { setName } = element;
    let list = currentLists.get(setName);
    if (list === undefined || list.elements.length === elementsPerMessage) {
      list = { type, flags, setName, elements: [] };
      currentLists.set(setName, list);
      lists.push(list);
    }
    list.elements.push(element);
  }
  return lists;
}

function elementAttributes({ setName, key, value }: Element, withValue: boolean): Attribute[] {
  // A key in the "sources" set ends in a CIDR. It is encoded as a range, with one key for the first address and one for
  // the last.
  const network = setName === "sources" ? key.slice(key.lastIndexOf(" ") + 1) : undefined;
  const attributes: Attribute[] = [[1, [[1, keyBytes(key, network && "first", setName === "other_ports_targets")]]]];
  if (network !== undefined) attributes.push([10, [[1, keyBytes(key, "last")]]]);
  if (withValue && value !== "") attributes.push([2, [valueAttribute(value)]]);
  return attributes;
}

/**
 * Encodes a concatenated key, such as "10.43.0.9 . tcp . 80 . 0" (address, protocol, port and endpoint index). Each
 * part takes four bytes.
 * - An address is in network byte order. For a CIDR, `boundary` selects the first or the last address.
 * - The first integer is a port, in network byte order. If `isPortless` is set, the key has no port.
 * - Any other integer is an endpoint index, in host byte order.
 */
function keyBytes(key: string, boundary?: "first" | "last" | "", isPortless = false): Uint8Array {
  const parts = key.split(" . ");
  const bytes = new Uint8Array(parts.length * 4);
  const view = new DataView(bytes.buffer);
  let expectsEndpointIndex = isPortless;
  for (const [at, part] of parts.entries()) {
    const protocol = protocols[part];
    if (protocol !== undefined) bytes[at * 4] = protocol;
    else if (part.includes(".")) view.setUint32(at * 4, boundary ? rangeBoundary(part, boundary) : ipv4ToNumber(part));
    else if (expectsEndpointIndex) view.setUint32(at * 4, Number(part), true);
    else {
      view.setUint16(at * 4, Number(part));
      expectsEndpointIndex = true;
    }
  }
  return bytes;
}

function rangeBoundary(network: string, boundary: "first" | "last"): number {
  const [address = "", bits] = network.split("/");
  const size = bits === undefined ? 1 : 2 ** (32 - Number(bits));
  const first = Math.floor(ipv4ToNumber(address) / size) * size;
  return boundary === "first" ? first : first + size - 1;
}

/** Encodes an element's value: "goto cluster_3", "drop", "10.42.0.5 . 8080" or "40001". */
function valueAttribute(value: string): Attribute {
  const [keyword = "", chain] = value.split(" ");
  const verdict = verdicts[keyword];
  if (verdict !== undefined) {
    const code = new Uint8Array(4);
    new DataView(code.buffer).setInt32(0, verdict);
    return [2, [[1, code], ...(chain === undefined ? [] : [[2, cString(chain)] as const])]];
  }
  if (value.includes(".")) return [1, keyBytes(value)];
  return [1, keyBytes(value).slice(0, 2)];
}

const cString = (value: string) => new TextEncoder().encode(`${value}\0`);

function concatBytes(messages: readonly Uint8Array[]): Uint8Array {
  const bytes = new Uint8Array(messages.reduce((sum, message) => sum + message.length, 0));
  let at = 0;
  for (const message of messages) {
    bytes.set(message, at);
    at += message.length;
  }
  return bytes;
}
