/**
 * Join tokens: Secrets of type bootstrap.kubernetes.io/token in kube-system, and the string that a user copies to the
 * new server. The string also contains the hash of the cluster CA, so the new server can verify the cluster before it
 * sends anything.
 */
import { createHash, timingSafeEqual } from "node:crypto";
import type { DeepReadonly } from "../schema.ts";
import type { Secret } from "./secret.ts";

export const bootstrapTokenType = "bootstrap.kubernetes.io/token";
export const bootstrapTokenNamespace = "kube-system";
const namePrefix = "bootstrap-token-";
/** Set on a token that admits every role. */
const joinUsage = "usage-bootstrap-wherry-join";
export const joinRoles = ["server", "witness", "agent"] as const;
export type JoinRole = (typeof joinRoles)[number];
/** A bound token lacks `joinUsage`, so a server of an earlier release rejects it rather than ignores its role. */
const usageOf = (role: JoinRole | undefined) => (role === undefined ? joinUsage : `${joinUsage}-${role}`);
/** "w1", hash of the authority, id, secret. */
const tokenText = /^w1\.([0-9a-f]{64})\.([a-z0-9]{6})\.([a-z0-9]{16})$/;

export interface JoinToken {
  /** SHA-256 of the authority's certificate, PEM as the server has it, hexadecimal. */
  readonly caSha256: string;
  /** Six characters, public. */
  readonly id: string;
  /** Sixteen characters. */
  readonly secret: string;
}

export function caHash(certificatePem: string): string {
  return createHash("sha256").update(certificatePem.trim()).digest("hex");
}

export function formatJoinToken({ caSha256, id, secret }: JoinToken): string {
  return `w1.${caSha256}.${id}.${secret}`;
}

/** Also true if the token is quoted or cut short, so that a damaged one is not mistaken for another kind of token. */
export function isJoinToken(text: string): boolean {
  return /w1\.[0-9a-f]{13}/.test(text);
}

/** undefined: it is no join token. */
export function parseJoinToken(text: string): JoinToken | undefined {
  const [, caSha256, id, secret] = tokenText.exec(text.trim()) ?? [];
  if (caSha256 === undefined || id === undefined || secret === undefined) return undefined;
  return { caSha256, id, secret };
}

const alphabet = "abcdefghijklmnopqrstuvwxyz0123456789";

/** `length` characters out of as many random bytes, each of the alphabet equally often. */
export function tokenCharacters(length: number, random: (count: number) => Uint8Array): string {
  let text = "";
  // 252 is the largest multiple of 36 that a byte reaches.
  while (text.length < length) for (const byte of random(length)) if (byte < 252) text += alphabet[byte % 36] ?? "";
  return text.slice(0, length);
}

export function bootstrapTokenName(id: string): string {
  return namePrefix + id;
}

/** The Secret that makes the token valid until `expiresAt` (RFC 3339). */
export function bootstrapTokenSecret(
  id: string,
  secret: string,
  expiresAt: string,
  description: string,
  role?: JoinRole,
): Secret {
  return {
    metadata: { name: bootstrapTokenName(id), namespace: bootstrapTokenNamespace },
    type: bootstrapTokenType,
    stringData: {
      "token-id": id,
      "token-secret": secret,
      expiration: expiresAt,
      description,
      [usageOf(role)]: "true",
    },
  };
}

/** A field of a token's Secret; "" if it is absent. */
export function tokenField(stored: DeepReadonly<Secret> | undefined, key: string): string {
  return Buffer.from(stored?.data?.[key] ?? "", "base64").toString();
}

/** The roles that a token admits. Empty if it is not a join token. */
export function joinRolesOf(stored: DeepReadonly<Secret> | undefined): JoinRole[] {
  return joinRoles.filter((role) => [joinUsage, usageOf(role)].some((usage) => tokenField(stored, usage) === "true"));
}

/** undefined: the token lets its bearer join; else why not. */
export function joinTokenProblem(
  stored: DeepReadonly<Secret> | undefined,
  presented: string,
  nowMs: number,
): string | undefined {
  const text = (key: string) => tokenField(stored, key);
  const hash = (secret: string) => createHash("sha256").update(secret).digest();
  if (!timingSafeEqual(hash(text("token-secret")), hash(presented)) || stored?.type !== bootstrapTokenType)
    return "the token is unknown: it was mistyped, has expired, was revoked, or belongs to another cluster";
  const expires = Date.parse(text("expiration"));
  if (text("expiration") !== "" && !(expires > nowMs)) return "the token has expired";
  if (joinRolesOf(stored).length === 0) return "the token is not a join token";
  return undefined;
}

/** In the data directory, if the node did not use `--token` at its last start. It contains the reason. */
export const tokenWarningFile = "pki/token-warning";
