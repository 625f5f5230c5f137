/**
 * The text of links and tokens: KEY.SECRET, and for a link or a job's secret also .CA.ADDRESSES. The account stores a
 * hash of the whole text, so a change to any part makes it invalid. An owner's token is ID.SECRET, with the account's
 * whole ID, by which `wherry connect` finds the account again.
 */

import type { Random } from "../../env/random.ts";
import { accountTokenPrefix, ownerTokenPrefix } from "../../wherry_api/access/names.ts";
import { keyLength, keyOfId, sha256Of } from "./account.ts";

/** Where the API is, and what proves that it is the right one. */
export interface ApiLocation {
  /** HOST:PORT, the most promising first. */
  readonly addresses: readonly string[];
  readonly caFingerprint: string;
}

const linkMarker = "/console/#invite=";
const codePattern = new RegExp(String.raw`^([0-9a-f]{${keyLength}})\.[\w-]{32}(?:\.([0-9a-f]{40})\.([\w-]{1,2000}))?$`);
const ownerTokenPattern = new RegExp(String.raw`^${ownerTokenPrefix}([0-9a-f]{48})\.[\w-]{32}$`);
const toBase64Url = (bytes: Uint8Array) => bytes.toBase64({ alphabet: "base64url", omitPadding: true });

/** The first 160 bits of the certificate's hash. A longer one would only lengthen the link. */
export const caFingerprintOf = (pem: string): string => sha256Of(pem.trim()).slice(0, 40);

export function newCode(random: Random, accountId: string, location?: ApiLocation): string {
  const where = location ? [location.caFingerprint, toBase64Url(Buffer.from(location.addresses.join()))] : [];
  return [keyOfId(accountId), toBase64Url(random.bytes(24)), ...where].join(".");
}

export function parseCode(code: string): { readonly key: string; readonly location?: ApiLocation } | undefined {
  const [, key, caFingerprint, addresses = ""] = codePattern.exec(code) ?? [];
  if (key === undefined) return undefined;
  if (caFingerprint === undefined) return { key };
  return { key, location: { caFingerprint, addresses: Buffer.from(addresses, "base64url").toString().split(",") } };
}

export const tokenOfCode = (code: string): string => accountTokenPrefix + code;
export const codeOfToken = (token: string): string | undefined =>
  token.startsWith(accountTokenPrefix) && codePattern.test(token.slice(accountTokenPrefix.length))
    ? token.slice(accountTokenPrefix.length)
    : undefined;

export const newOwnerToken = (random: Random, accountId: string): string =>
  `${ownerTokenPrefix}${accountId}.${toBase64Url(random.bytes(24))}`;

export const accountIdOfOwnerToken = (token: string): string | undefined => ownerTokenPattern.exec(token)?.[1];

/** The key of the account that a bearer token claims to belong to. Undefined for any other kind of token. */
export function keyOfToken(token: string): string | undefined {
  const ownerId = accountIdOfOwnerToken(token);
  return ownerId === undefined ? parseCode(codeOfToken(token) ?? "")?.key : keyOfId(ownerId);
}

/** The code is in the fragment, which a browser or a chat's preview never sends. */
export const linkOfCode = (host: string, code: string): string => `https://${host}${linkMarker}${code}`;
export const codeOfLink = (link: string): string | undefined => link.split(linkMarker)[1];
