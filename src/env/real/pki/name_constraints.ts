/** Encodes the name constraints extension (RFC 5280, 4.2.1.10), for which the x509 library has no class. */

export const nameConstraintsOid = "2.5.29.30";

const tags = { sequence: 0x30, permitted: 0xa0, excluded: 0xa1, dnsName: 0x82, ipAddress: 0x87 };

function der(tag: number, ...parts: readonly Uint8Array[]): Uint8Array<ArrayBuffer> {
  const content = Buffer.concat(parts);
  const lengthBytes = [];
  for (let rest = content.length; rest > 0; rest >>= 8) lengthBytes.unshift(rest & 0xff);
  const length = content.length < 0x80 ? [content.length] : [0x80 | lengthBytes.length, ...lengthBytes];
  return new Uint8Array(Buffer.concat([Uint8Array.of(tag, ...length), content]));
}

/** Permits the domains with their subdomains. A type of name without a constraint is allowed, so IPs are excluded. */
export function nameConstraints(domains: readonly string[]): Uint8Array<ArrayBuffer> {
  const permitted = domains.map((domain) => der(tags.sequence, der(tags.dnsName, Buffer.from(domain))));
  // An address and a mask of zeros: 0.0.0.0/0 and ::/0.
  const excluded = [8, 32].map((bytes) => der(tags.sequence, der(tags.ipAddress, new Uint8Array(bytes))));
  return der(tags.sequence, der(tags.permitted, ...permitted), der(tags.excluded, ...excluded));
}
