/** Checks a certificate's names against the name constraints of a CA (RFC 5280, section 4.2.1.10). */

import type { DerElement } from "../../../../lib/der.ts";
import {
  attributesOf,
  type CertificateFields,
  childrenOf,
  comparableName,
  isSelfIssued,
  oids,
  textOf,
} from "./x509_fields.ts";

/** The tags of a GeneralName. */
const nameTags = { email: 0x81, dns: 0x82, directory: 0xa4, uri: 0x86, ip: 0x87 } as const;
const subtreeTags = { permitted: 0xa0, excluded: 0xa1 } as const;

/** A decoded X.509 GeneralName. Names are decoded in advance, so that the work is not repeated for every comparison. */
interface GeneralName {
  readonly tag: number;
  readonly bytes: Uint8Array;
  readonly text: string;
  /** The host of a DNS name, an email address or a URI. Undefined if it is malformed. */
  readonly host: string | undefined;
}

/** The maximum number of name comparisons for one certificate chain. OpenSSL has a similar limit. */
const maxComparisons = 1 << 16;
const ipv6Bytes = 16;

/**
 * Checks each certificate in a chain against the constraints of the CAs above it. The chain starts with the leaf. The
 * check also fails if a CA constrains an unsupported type of name, and a certificate below it has a name of that type.
 */
export function satisfiesNameConstraints(chain: readonly CertificateFields[]): boolean {
  if (!chain.some(({ extensions }) => extensions.has(oids.nameConstraints))) return true;
  let names: readonly GeneralName[] = [];
  let comparisons = 0;
  return chain.every((certificate, at) => {
    const subordinateNames = names;
    // A self-issued CA certificate, which a CA uses to roll over its key, is exempt.
    if (at === 0 || !isSelfIssued(certificate))
      names = [...subordinateNames, ...namesOf(certificate, at === 0).map(decode)];
    const constraints = childrenOf(certificate.extensions.get(oids.nameConstraints)?.value);
    const [permitted = [], excluded = []] = [subtreeTags.permitted, subtreeTags.excluded].map((kind) =>
      childrenOf(constraints.find(({ tag }) => tag === kind)).flatMap((subtree) => childrenOf(subtree).slice(0, 1)),
    );
    comparisons += subordinateNames.length * (permitted.length + excluded.length);
    return comparisons <= maxComparisons && areAllowed(subordinateNames, permitted.map(decode), excluded.map(decode));
  });
}

function areAllowed(
  names: readonly GeneralName[],
  permitted: readonly GeneralName[],
  excluded: readonly GeneralName[],
): boolean {
  return names.every((name) => {
    const permittedOfType = permitted.filter(({ tag }) => tag === name.tag);
    const isPermitted =
      permittedOfType.length === 0 || permittedOfType.some((constraint) => isWithin(name, constraint) === true);
    return (
      isPermitted && excluded.every((constraint) => constraint.tag !== name.tag || isWithin(name, constraint) === false)
    );
  });
}

function decode(name: DerElement): GeneralName {
  const { tag, content: bytes } = name;
  const text = tag === nameTags.directory ? comparableName(childrenOf(name)[0]) : textOf(name).toLowerCase();
  if (tag === nameTags.email) return { tag, bytes, text, host: /^[^@]+@([^@]+)$/.exec(text)?.[1] };
  if (tag === nameTags.uri) return { tag, bytes, text, host: /^[^:]+:\/\/([\w.-]+)(:\d*)?([/?#]|$)/.exec(text)?.[1] };
  return { tag, bytes, text, host: text };
}

/**
 * Returns the names of a certificate that constraints apply to. As in OpenSSL, a leaf's common name counts as a DNS
 * name if it looks like a hostname and the leaf has no DNS subjectAltName.
 */
function namesOf({ subject, extensions }: CertificateFields, isLeaf: boolean): DerElement[] {
  const names = childrenOf(extensions.get(oids.subjectAltName)?.value);
  const add = (tag: number, content: Uint8Array) => names.push({ tag, content, encoded: content });
  const usesCommonName = isLeaf && !names.some(({ tag }) => tag === nameTags.dns);
  if (subject.content.length > 0) add(nameTags.directory, subject.encoded);
  for (const { oid, text } of attributesOf(subject).flat()) {
    if (oid === oids.emailAddress) add(nameTags.email, new TextEncoder().encode(text));
    if (oid === oids.commonName && usesCommonName && /^[\w-]+(\.[\w-]+)+$/.test(text))
      add(nameTags.dns, new TextEncoder().encode(text));
  }
  return names;
}

/**
 * Whether a name matches a constraint. Returns undefined if the name is malformed or its type is not
 * supported.
 */
function isWithin({ tag, bytes, text, host }: GeneralName, constraint: GeneralName): boolean | undefined {
  const constraintText = constraint.text;
  const matchesHost =
    host === undefined
      ? undefined
      : constraintText.startsWith(".")
        ? host.endsWith(constraintText)
        : host === constraintText;
  switch (tag) {
    case nameTags.dns:
      return (
        constraintText === "" ||
        matchesHost ||
        (text.endsWith(constraintText) && text.at(-constraintText.length - 1) === ".")
      );
    case nameTags.email:
      return constraintText.includes("@") ? text === constraintText : matchesHost;
    case nameTags.uri:
      return matchesHost;
    case nameTags.directory:
      return text.startsWith(constraintText);
    case nameTags.ip: {
      // The constraint is an address followed by its mask.
      const { length } = bytes;
      const matches = (byte: number, at: number) =>
        ((byte ^ (constraint.bytes[at] ?? 0)) & (constraint.bytes[length + at] ?? 0)) === 0;
      return length > ipv6Bytes ? undefined : constraint.bytes.length === 2 * length && bytes.every(matches);
    }
    default:
      return undefined;
  }
}
