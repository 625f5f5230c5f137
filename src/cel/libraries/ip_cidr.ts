import { ipFamily } from "../../lib/ip.ts";
import { type CostRule, costs, exactly, traversalCost } from "../cost.ts";
import { Library } from "../functions.ts";
import { CelError, compareBytes, ObjectValue, type Value } from "../values.ts";

/** An IP address (`net.IP`). */
export class IpValue extends ObjectValue {
  readonly typeName = "net.IP";
  /** 4 bytes for IPv4, or 16 for IPv6. */
  readonly octets: Uint8Array;
  constructor(octets: Uint8Array) {
    super();
    this.octets = octets;
  }
  equals(other: ObjectValue): boolean {
    return other instanceof IpValue && sameOctets(this.octets, other.octets);
  }
  /** Formats the address. IPv6 addresses use the canonical form of RFC 5952. */
  override toString(): string {
    return this.octets.length === 4 ? this.octets.join(".") : ipv6Text(this.octets);
  }
}

export class CidrValue extends ObjectValue {
  readonly typeName = "net.CIDR";
  readonly address: IpValue;
  /** The prefix length in bits. */
  readonly prefixLength: number;
  constructor(address: IpValue, length: number) {
    super();
    this.address = address;
    this.prefixLength = length;
  }
  equals(other: ObjectValue): boolean {
    return other instanceof CidrValue && other.prefixLength === this.prefixLength && this.address.equals(other.address);
  }
  override toString(): string {
    return `${this.address}/${this.prefixLength}`;
  }
}

const sameOctets = (a: Uint8Array, b: Uint8Array) => a.length === b.length && compareBytes(a, b) === 0;

function ipv6Text(octets: Uint8Array): string {
  const groups = Array.from({ length: 8 }, (_, at) => ((octets[2 * at] ?? 0) << 8) | (octets[2 * at + 1] ?? 0));
  const text = groups.map((group) => group.toString(16)).join(":");
  // The longest run of two or more zero groups becomes "::". The first run wins a tie.
  const runs = [...text.matchAll(/(?<![^:])0(?::0)+(?![^:])/g)];
  const longest = runs.reduce<string | undefined>(
    (best, [run]) => (run.length > (best?.length ?? 0) ? run : best),
    undefined,
  );
  const run = runs.find(([found]) => found === longest);
  if (run === undefined) return text;
  return `${text.slice(0, run.index).replace(/:$/, "")}::${text.slice(run.index + run[0].length).replace(/^:/, "")}`;
}

/**
 * Parses an IP address. Returns undefined for an invalid address, and also for an IPv4-mapped IPv6 address, because
 * Kubernetes rejects those.
 */
function parseOctets(text: string): Uint8Array | undefined {
  const family = text.length > 50 ? undefined : ipFamily(text);
  if (family === undefined) return undefined;
  if (family === "IPv4") return Uint8Array.from(text.split("."), Number);
  const withoutDottedQuad = text.replace(/\d+(\.\d+){3}$/, (tail) => {
    const [a = 0, b = 0, c = 0, d = 0] = tail.split(".").map(Number);
    return `${((a << 8) | b).toString(16)}:${((c << 8) | d).toString(16)}`;
  });
  const [head = "", tail] = withoutDottedQuad.split("::");
  const groupsOf = (part: string) => (part === "" ? [] : part.split(":").map((group) => Number.parseInt(group, 16)));
  const before = groupsOf(head);
  const after = groupsOf(tail ?? "");
  const groups = [...before, ...new Array<number>(8 - before.length - after.length).fill(0), ...after];
  const octets = Uint8Array.from(groups.flatMap((group) => [group >> 8, group & 255]));
  const isIpv4Mapped = groups.slice(0, 5).every((group) => group === 0) && groups[5] === 0xffff;
  return isIpv4Mapped ? undefined : octets;
}

function ipOf(text: string): IpValue | CelError {
  const octets = parseOctets(text);
  if (octets !== undefined) return new IpValue(octets);
  return new CelError(
    `IP Address ${JSON.stringify(text)} parse error during conversion from string: ParseAddr(${JSON.stringify(text)}): unable to parse IP`,
  );
}

function cidrOf(text: string): CidrValue | CelError {
  const [address = "", length = "", ...extraParts] = text.split("/");
  const octets = parseOctets(address);
  if (
    octets !== undefined &&
    extraParts.length === 0 &&
    /^(0|[1-9]\d{0,2})$/.test(length) &&
    Number(length) <= octets.length * 8
  )
    return new CidrValue(new IpValue(octets), Number(length));
  return new CelError(
    `network address parse error during conversion from string: netip.ParsePrefix(${JSON.stringify(text)}): no valid prefix`,
  );
}

function masked({ octets }: IpValue, length: number): Uint8Array {
  return octets.map((octet, at) => octet & (0xff00 >> Math.min(8, Math.max(0, length - at * 8))));
}

function containsIp({ address, prefixLength }: CidrValue, ip: IpValue | CelError): Value {
  return ip instanceof CelError ? ip : sameOctets(masked(address, prefixLength), masked(ip, prefixLength));
}

function containsCidr(outer: CidrValue, inner: CidrValue | CelError): Value {
  if (inner instanceof CelError) return inner;
  return inner.prefixLength >= outer.prefixLength && containsIp(outer, inner.address);
}

const isZero = (octets: Uint8Array) => octets.every((octet) => octet === 0);
const firstOctet = ({ octets }: IpValue) => octets[0] ?? 0;
const secondOctet = ({ octets }: IpValue) => octets[1] ?? 0;
const isV4 = ({ octets }: IpValue) => octets.length === 4;

const isLoopback = (ip: IpValue) => (isV4(ip) ? firstOctet(ip) === 127 : ip.toString() === "::1");
const isLinkLocalUnicast = (ip: IpValue) =>
  isV4(ip)
    ? firstOctet(ip) === 169 && secondOctet(ip) === 254
    : firstOctet(ip) === 0xfe && (secondOctet(ip) & 0xc0) === 0x80;
const isLinkLocalMulticast = (ip: IpValue) =>
  isV4(ip)
    ? firstOctet(ip) === 224 && secondOctet(ip) === 0 && ip.octets[2] === 0
    : firstOctet(ip) === 0xff && (secondOctet(ip) & 0x0f) === 2;
const isMulticast = (ip: IpValue) => (isV4(ip) ? (firstOctet(ip) & 0xf0) === 0xe0 : firstOctet(ip) === 0xff);
const isGlobalUnicast = (ip: IpValue) =>
  !isZero(ip.octets) &&
  ip.toString() !== "255.255.255.255" &&
  !isLoopback(ip) &&
  !isMulticast(ip) &&
  !isLinkLocalUnicast(ip);

/**
 * Returns Kubernetes' cost rule for containsIP and containsCIDR. The base cost covers reading two addresses of at most
 * 16 bytes each. `maskCount` is the number of extra netmask operations: 1 for containsCIDR and 0 for containsIP. A
 * string argument adds the cost of parsing it.
 */
function containmentCost(maskCount: number, isStringArgument: boolean): CostRule {
  return {
    estimate: ([, text = exactly(0)]) => ({
      cost: {
        min: 1 + maskCount,
        max: 4 + maskCount * 3 + (isStringArgument ? Math.ceil(text.max * costs.perCharacter) : 0),
      },
    }),
    actual: ([, text]) =>
      1 + maskCount * 2 + (typeof text === "string" ? Math.ceil(text.length * costs.perCharacter) : 0),
  };
}

export const addressLibrary = new Library()
  .add("ip(string) -> net.IP", ipOf, traversalCost())
  .add("isIP(string) -> bool", (text: string) => parseOctets(text) !== undefined, traversalCost())
  .add(
    "global ip.isCanonical(string) -> bool",
    (text: string) => {
      const ip = ipOf(text);
      return ip instanceof CelError ? ip : ip.toString() === text;
    },
    traversalCost(0, 2 * costs.perCharacter),
  )
  .add("string(net.IP) -> string", String)
  .add("net.IP.family() -> int", (ip: IpValue) => (isV4(ip) ? 4n : 6n))
  .add("net.IP.isUnspecified() -> bool", ({ octets }: IpValue) => isZero(octets))
  .add("net.IP.isLoopback() -> bool", isLoopback)
  .add("net.IP.isLinkLocalMulticast() -> bool", isLinkLocalMulticast)
  .add("net.IP.isLinkLocalUnicast() -> bool", isLinkLocalUnicast)
  .add("net.IP.isGlobalUnicast() -> bool", isGlobalUnicast)
  .add("cidr(string) -> net.CIDR", cidrOf, traversalCost())
  .add("isCIDR(string) -> bool", (text: string) => cidrOf(text) instanceof CidrValue, traversalCost())
  .add("string(net.CIDR) -> string", String)
  .add("net.CIDR.ip() -> net.IP", ({ address }: CidrValue) => address)
  .add("net.CIDR.prefixLength() -> int", ({ prefixLength }: CidrValue) => BigInt(prefixLength))
  .add(
    "net.CIDR.masked() -> net.CIDR",
    ({ address, prefixLength }: CidrValue) => new CidrValue(new IpValue(masked(address, prefixLength)), prefixLength),
  )
  .add("net.CIDR.containsIP(net.IP) -> bool", containsIp, containmentCost(0, /* isStringArgument */ false))
  .add(
    "net.CIDR.containsIP(string) -> bool",
    (cidr: CidrValue, text: string) => containsIp(cidr, ipOf(text)),
    containmentCost(0, /* isStringArgument */ true),
  )
  .add("net.CIDR.containsCIDR(net.CIDR) -> bool", containsCidr, containmentCost(1, /* isStringArgument */ false))
  .add(
    "net.CIDR.containsCIDR(string) -> bool",
    (cidr: CidrValue, text: string) => containsCidr(cidr, cidrOf(text)),
    containmentCost(1, /* isStringArgument */ true),
  );
