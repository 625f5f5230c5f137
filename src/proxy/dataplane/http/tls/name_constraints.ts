/** Checks a certificate's names against the name constraints of a CA (RFC 5280, section 4.2.1.10). */

import type { DerElement } from "../../../../lib/der.ts";
import { attributesOf, type CertificateFields, childrenOf, comparableName, oids, textOf } from "./x509_fields.ts";

/** The tags of a GeneralName. */
const nameTags = { email: 0x81, dns: 0x82, directory: 0xa4, uri: 0x86, ip: 0x87 } as const;
const subtreeTags = { permitted: 0xa0, excluded: 0xa1 } as const;

/** A name of a type that cannot be compared violates every constraint of that type. */
export function satisfiesNameConstraints(ca: CertificateFields, subject: CertificateFields, isLeaf: boolean): boolean {
  const constraints = childrenOf(ca.extensions.get(oids.nameConstraints)?.value);
  if (constraints.length === 0) return true;
  const basesOf = (kind: number, name: DerElement) =>
    childrenOf(constraints.find(({ tag }) => tag === kind))
      .flatMap((subtree) => childrenOf(subtree).slice(0, 1))
      .filter(({ tag }) => tag === name.tag);
  return namesOf(subject, isLeaf).every((name) => {
    const permitted = basesOf(subtreeTags.permitted, name);
    const isPermitted = permitted.length === 0 || permitted.some((base) => isWithin(name, base) === true);
    return isPermitted && basesOf(subtreeTags.excluded, name).every((base) => isWithin(name, base) === false);
  });
}

/** As in OpenSSL, a leaf's common name counts as a DNS name if it looks like one and the leaf has no other. */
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

/** Undefined if the name is malformed or its type is not supported. */
function isWithin(name: DerElement, base: DerElement): boolean | undefined {
  const [text, suffix] = [textOf(name).toLowerCase(), textOf(base).toLowerCase()];
  const matchesHost = (host: string | undefined) =>
    host === undefined ? undefined : suffix.startsWith(".") ? host.endsWith(suffix) : host === suffix;
  switch (name.tag) {
    case nameTags.dns:
      return suffix === "" || matchesHost(text) || text.endsWith(`.${suffix}`);
    case nameTags.email:
      return suffix.includes("@") ? text === suffix : matchesHost(/^[^@]+@([^@]+)$/.exec(text)?.[1]);
    case nameTags.uri:
      return matchesHost(/^[^:]+:\/\/([\w.-]+)(:\d*)?([/?#]|$)/.exec(text)?.[1]);
    case nameTags.directory:
      return comparableName(childrenOf(name)[0]).startsWith(comparableName(childrenOf(base)[0]));
    case nameTags.ip: {
      // The constraint is an address followed by its mask.
      const { length } = name.content;
      const matches = (byte: number, at: number) =>
        ((byte ^ (base.content[at] ?? 0)) & (base.content[length + at] ?? 0)) === 0;
      return base.content.length === 2 * length && name.content.every(matches);
    }
    default:
      return undefined;
  }
}
