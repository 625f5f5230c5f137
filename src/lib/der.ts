/** The subset of ASN.1 DER (X.690) that certificate requests need. Only single-byte tags are supported. */

export const derTags = {
  boolean: 0x01,
  integer: 0x02,
  bitString: 0x03,
  null: 0x05,
  oid: 0x06,
  sequence: 0x30,
  context0: 0xa0,
} as const;

export interface DerElement {
  readonly tag: number;
  readonly content: Uint8Array;
  /** The tag, the length and the content. */
  readonly encoded: Uint8Array;
}

/** Splits `bytes` into consecutive elements. Returns undefined if an element is truncated or has an invalid length. */
export function readDer(bytes: Uint8Array): DerElement[] | undefined {
  const elements: DerElement[] = [];
  for (let at = 0; at < bytes.length;) {
    const tag = bytes[at];
    const lengthByte = bytes[at + 1];
    if (tag === undefined || lengthByte === undefined || lengthByte === 0x80 || lengthByte > 0x84) return undefined;
    const start = at + 2 + (lengthByte < 0x80 ? 0 : lengthByte - 0x80);
    const length =
      lengthByte < 0x80 ? lengthByte : bytes.subarray(at + 2, start).reduce((sum, byte) => sum * 256 + byte, 0);
    const end = start + length;
    if (end > bytes.length) return undefined;
    elements.push({ tag, content: bytes.subarray(start, end), encoded: bytes.subarray(at, end) });
    at = end;
  }
  return elements;
}

/** Parses `bytes` as exactly one SEQUENCE and returns its members. Returns undefined for any other input. */
export function readDerSequence(bytes: Uint8Array): DerElement[] | undefined {
  const [element, ...more] = readDer(bytes) ?? [];
  return element?.tag === derTags.sequence && more.length === 0 ? readDer(element.content) : undefined;
}

export function writeDer(tag: number, ...parts: readonly Iterable<number>[]): Uint8Array {
  const content = parts.flatMap((part) => [...part]);
  const length: number[] = [];
  for (let rest = content.length; rest > 0; rest >>>= 8) length.unshift(rest & 0xff);
  const header = content.length < 0x80 ? [tag, content.length] : [tag, 0x80 + length.length, ...length];
  return Uint8Array.from([...header, ...content]);
}
