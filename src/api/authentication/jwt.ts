/**
 * The JSON Web Tokens that the cluster itself issues (RFC 7519), which are always signed with ES256. Other issuers'
 * tokens are verified by jose; docs/ARCHITECTURE.md says why these are not.
 */
import { type KeyObject, sign, verify } from "node:crypto";
import { isRecord } from "../../lib/record.ts";
import type { Fields } from "../registry/object.ts";

/** The maximum token length, well above that of any legitimate token. Longer input is rejected without parsing. */
export const maxTokenLength = 16 * 1024;

export interface Jwt {
  readonly header: Readonly<Fields>;
  readonly claims: Readonly<Fields>;
  /** The signing input: the encoded header and claims. */
  readonly signingInput: string;
  readonly signature: Uint8Array;
}

const base64url = { alphabet: "base64url", omitPadding: true } as const;
const encoder = new TextEncoder();
const decoder = new TextDecoder("utf-8", { fatal: true });

/**
 * Parses a JWT without verifying it. Returns undefined if the token is not a JWT. Do not trust the result before
 * calling `isSignedBy`.
 */
export function parseJwt(token: string): Jwt | undefined {
  if (token.length > maxTokenLength) return undefined;
  const [header = "", claims = "", signature = "", extraPart] = token.split(".");
  if (signature === "" || extraPart !== undefined) return undefined;
  try {
    const decodePart = (part: string): unknown =>
      JSON.parse(decoder.decode(Uint8Array.fromBase64(part, { alphabet: "base64url" })));
    const [decodedHeader, decodedClaims] = [decodePart(header), decodePart(claims)];
    if (!isRecord(decodedHeader) || !isRecord(decodedClaims)) return undefined;
    // Reject a token with a `crit` header, because no critical extensions are supported (RFC 7515, 4.1.11).
    if (decodedHeader.crit !== undefined) return undefined;
    const bytes = Uint8Array.fromBase64(signature, { alphabet: "base64url" });
    return { header: decodedHeader, claims: decodedClaims, signingInput: `${header}.${claims}`, signature: bytes };
  } catch {
    return undefined;
  }
}

/** `key` must be a P-256 key. The token's `alg` header never selects the algorithm. */
export function isSignedBy({ header, signingInput, signature }: Jwt, key: KeyObject): boolean {
  if (header.alg !== "ES256") return false;
  try {
    return verify("sha256", encoder.encode(signingInput), { key, dsaEncoding: "ieee-p1363" }, signature);
  } catch {
    return false;
  }
}

/** Signs with ES256. `keyId` becomes the `kid` header. */
export function signJwt(claims: Readonly<Fields>, key: KeyObject, keyId: string): string {
  const encodePart = (value: unknown) => encoder.encode(JSON.stringify(value)).toBase64(base64url);
  const signingInput = `${encodePart({ alg: "ES256", kid: keyId })}.${encodePart(claims)}`;
  const signature = sign("sha256", encoder.encode(signingInput), { key, dsaEncoding: "ieee-p1363" });
  return `${signingInput}.${new Uint8Array(signature).toBase64(base64url)}`;
}

/** Returns an error message if the token is expired or not yet valid. `leewayMs` allows for clock skew. */
export function validityPeriodError({ claims }: Jwt, nowMs: number, leewayMs: number): string | undefined {
  const { exp, nbf } = claims;
  if (exp !== undefined && !(typeof exp === "number" && exp * 1000 > nowMs - leewayMs)) return "token has expired";
  if (nbf !== undefined && !(typeof nbf === "number" && nbf * 1000 <= nowMs + leewayMs))
    return "token is not valid yet";
  return undefined;
}

/** Returns the token's audiences. The `aud` claim can be a string or a list of strings. */
export function audiencesOf({ claims }: Jwt): readonly string[] {
  const list: readonly unknown[] = Array.isArray(claims.aud) ? claims.aud : [claims.aud];
  return list.filter((audience): audience is string => typeof audience === "string");
}
