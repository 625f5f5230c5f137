/**
 * Parses and formats IP addresses and CIDRs. Octets with leading zeros are rejected, because parsers disagree on their
 * meaning.
 */
export type IpFamily = "IPv4" | "IPv6";

export function ipFamily(text: string): IpFamily | undefined {
  if (/^(0|[1-9]\d?|1\d\d|2[0-4]\d|25[0-5])(\.(0|[1-9]\d?|1\d\d|2[0-4]\d|25[0-5])){3}$/.test(text)) return "IPv4";
  return isIpv6(text) ? "IPv6" : undefined;
}

function isIpv6(text: string): boolean {
  const halves = text.split("::");
  if (halves.length > 2 || !text.includes(":")) return false;
  let groups = 0;
  for (const [halfIndex, halfText] of halves.entries()) {
    if (halfText === "") continue;
    const parts = halfText.split(":");
    for (const [at, part] of parts.entries()) {
      const isLast = halfIndex === halves.length - 1 && at === parts.length - 1;
      if (isLast && part.includes(".")) {
        if (ipFamily(part) !== "IPv4") return false;
        groups += 2;
      } else if (/^[0-9a-fA-F]{1,4}$/.test(part)) groups++;
      else return false;
    }
  }
  return halves.length === 2 ? groups < 8 : groups === 8;
}

export function ipProblems(text: string): string[] {
  return ipFamily(text) === undefined ? ["must be a valid IP address, (e.g. 10.9.8.7 or 2001:db8::ffff)"] : [];
}

/** An address as a number, for comparison and canonical formatting. */
export interface IpNumber {
  readonly family: IpFamily;
  readonly value: bigint;
}

export function parseIp(text: string): IpNumber | undefined {
  const family = ipFamily(text);
  if (family === undefined) return undefined;
  if (family === "IPv4") return { family, value: packBits(text.split(".").map(Number), 8n) };
  // The last 32 bits may be written as an IPv4 address.
  const hex = text.replace(/[\d.]+$/, (tail) => {
    const low = tail.includes(".") ? parseIp(tail)?.value : undefined;
    return low === undefined ? tail : `${(low >> 16n).toString(16)}:${(low & 0xffffn).toString(16)}`;
  });
  const [head = "", tail] = hex.split("::");
  const groups = (part: string) =>
    part.split(":").flatMap((group) => (group === "" ? [] : [Number.parseInt(group, 16)]));
  const before = groups(head);
  const after = groups(tail ?? "");
  const zeros = new Array<number>(8 - before.length - after.length).fill(0);
  return { family, value: packBits([...before, ...zeros, ...after], 16n) };
}

function packBits(parts: readonly number[], bits: bigint): bigint {
  return parts.reduce((value, part) => (value << bits) | BigInt(part), 0n);
}

/**
 * Formats an address. IPv6 follows RFC 5952: lower case, no leading zeros, and "::" for the longest run of two or more
 * zero groups.
 */
export function formatIp({ family, value }: IpNumber): string {
  const part = (index: number, bits: number) => Number((value >> BigInt(index * bits)) & ((1n << BigInt(bits)) - 1n));
  if (family === "IPv4") return [3, 2, 1, 0].map((index) => part(index, 8)).join(".");
  const groups = [7, 6, 5, 4, 3, 2, 1, 0].map((index) => part(index, 16).toString(16)).join(":");
  const runs = groups.match(/\b0(:0)+\b/g) ?? [];
  const longest = runs.reduce((best, run) => (run.length > best.length ? run : best), "");
  return longest === "" ? groups : groups.replace(new RegExp(`(^|:)${longest}(:|$)`), "::");
}

export interface Network extends IpNumber {
  /** The first address. */
  readonly value: bigint;
  /** The prefix length in bits. */
  readonly length: number;
  /** The address as written, which may have host bits set. */
  readonly address: IpNumber;
}

export function parseCidr(text: string): Network | undefined {
  if (cidrFamily(text) === undefined) return undefined;
  const [address = "", length = ""] = text.split("/");
  const parsed = parseIp(address);
  if (parsed === undefined) return undefined;
  const hostBits = BigInt((parsed.family === "IPv4" ? 32 : 128) - Number(length));
  return { ...parsed, value: (parsed.value >> hostBits) << hostBits, length: Number(length), address: parsed };
}

function formatCidr(network: Network): string {
  return `${formatIp(network)}/${network.length}`;
}

/** Whether `inner` is contained in `outer` and smaller than it. */
export function isStrictSubnet(inner: Network, outer: Network): boolean {
  const hostBits = BigInt((outer.family === "IPv4" ? 32 : 128) - outer.length);
  return (
    inner.family === outer.family && inner.length > outer.length && inner.value >> hostBits === outer.value >> hostBits
  );
}

function isIpv4Mapped({ family, value }: IpNumber): boolean {
  return family === "IPv6" && value >> 32n === 0xffffn;
}

/**
 * Returns a validation error for an IPv4-mapped IPv6 address. Such an address is ambiguous, because programs interpret
 * it differently.
 */
export function ambiguousIpProblems(text: string): string[] {
  const ip = text.includes(":") ? parseIp(text) : undefined;
  return ip !== undefined && isIpv4Mapped(ip) ? ["must not be an IPv4-mapped IPv6 address"] : [];
}

export function ambiguousCidrProblems(text: string): string[] {
  const network = parseCidr(text);
  if (network === undefined) return [];
  if (isIpv4Mapped(network.address)) return ["must not have an IPv4-mapped IPv6 address"];
  return network.value === network.address.value ? [] : ["must not have bits set beyond the prefix length"];
}

/** Strict validation for newer API fields, such as IPAddress: the text must be canonical. */
export function strictIpProblems(text: string): string[] {
  const ip = parseIp(text);
  if (ip === undefined) return ipProblems(text);
  if (isIpv4Mapped(ip)) return ambiguousIpProblems(text);
  return formatIp(ip) === text ? [] : [`must be in canonical form (${JSON.stringify(formatIp(ip))})`];
}

export function strictCidrProblems(text: string): string[] {
  const network = parseCidr(text);
  if (network === undefined) return cidrProblems(text);
  const ambiguous = ambiguousCidrProblems(text);
  if (ambiguous.length > 0) return ambiguous;
  return formatCidr(network) === text ? [] : [`must be in canonical form (${JSON.stringify(formatCidr(network))})`];
}

/** Validates an interface address with its prefix length, such as "10.9.8.7/24". */
export function interfaceAddressProblems(text: string): string[] {
  const network = parseCidr(text);
  if (network === undefined) return ["must be a valid address in CIDR form, (e.g. 10.9.8.7/24 or 2001:db8::1/64)"];
  const canonical = `${formatIp(network.address)}/${network.length}`;
  return canonical === text ? [] : [`must be in canonical form (${JSON.stringify(canonical)})`];
}

/** The warnings for a CIDR that is accepted although it is not canonical. */
export function cidrWarnings(text: string, path: string): string[] {
  const network = parseCidr(text);
  if (network === undefined) return [];
  const canonical = formatCidr(network);
  const prefix = `${path}: `;
  if (network.value !== network.address.value) {
    const single = `${formatIp(network.address)}/${network.family === "IPv4" ? 32 : 128}`;
    return [`${prefix}CIDR value "${text}" is ambiguous in this context (should be "${canonical}" or "${single}"?)`];
  }
  if (isIpv4Mapped(network.address))
    return [
      `${prefix}non-standard CIDR value "${text}" will be considered invalid in a future Kubernetes release: use "${canonical}"`,
    ];
  return canonical === text
    ? []
    : [`${prefix}IPv6 CIDR value "${text}" should be in RFC 5952 canonical format ("${canonical}")`];
}

export function cidrFamily(text: string): IpFamily | undefined {
  const [address = "", length = "", ...more] = text.split("/");
  const family = ipFamily(address);
  if (family === undefined || more.length > 0 || !/^(0|[1-9]\d{0,2})$/.test(length)) return undefined;
  return Number(length) <= (family === "IPv4" ? 32 : 128) ? family : undefined;
}

export function cidrProblems(text: string): string[] {
  return cidrFamily(text) === undefined ? ["must be a valid CIDR value, (e.g. 10.9.8.0/24 or 2001:db8::/64)"] : [];
}
