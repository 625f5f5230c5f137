/**
 * Join tokens. The cluster stores each token as a Secret of type bootstrap.kubernetes.io/token in kube-system. The user
 * copies the token to the new node as a string. That string also contains the hash of the cluster CA, so the new node
 * can verify the cluster before it sends anything.
 */
import { createHash, timingSafeEqual } from "node:crypto";
import type { Secret } from "../../kinds/core/secret.ts";
import type { DeepReadonly } from "../../kinds/schema.ts";

export const bootstrapTokenType = "bootstrap.kubernetes.io/token";
export const bootstrapTokenNamespace = "kube-system";
const namePrefix = "bootstrap-token-";
/** The Secret data key that lets a token be used to join in any role. */
const anyRoleUsageKey = "usage-bootstrap-wherry-join";
/** A witness only votes in the cluster store's quorum. An agent is a worker node. */
export const joinRoles = ["server", "witness", "agent"] as const;
export type JoinRole = (typeof joinRoles)[number];
/**
 * Returns the Secret data key that allows a token to join in `role`. A token that is limited to one role must not also
 * have the key `anyRoleUsageKey`, which makes a token valid for every role.
 */
const usageKeyFor = (role: JoinRole | undefined) =>
  role === undefined ? anyRoleUsageKey : `${anyRoleUsageKey}-${role}`;
/** The format is w1.CA_HASH.ID.SECRET. */
const tokenPattern = /^w1\.([0-9a-f]{64})\.([a-z0-9]{6})\.([a-z0-9]{16})$/;

export interface JoinToken {
  /** The hexadecimal SHA-256 of the cluster CA's PEM certificate. */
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

/**
 * Whether the text looks like a join token. The check is lenient, so that a quoted or truncated join token is not
 * mistaken for another kind of token.
 */
export function isJoinToken(text: string): boolean {
  return /w1\.[0-9a-f]{13}/.test(text);
}

/** Returns undefined if the text is not a valid join token. */
export function parseJoinToken(text: string): JoinToken | undefined {
  const [, caSha256, id, secret] = tokenPattern.exec(text.trim()) ?? [];
  if (caSha256 === undefined || id === undefined || secret === undefined) return undefined;
  return { caSha256, id, secret };
}

const alphabet = "abcdefghijklmnopqrstuvwxyz0123456789";

/** Generates `length` random characters, uniformly distributed over the alphabet. */
export function randomTokenCharacters(length: number, random: (count: number) => Uint8Array): string {
  let text = "";
  // Bytes from 252 (7 * 36) up are discarded, to avoid modulo bias.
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
      [usageKeyFor(role)]: "true",
    },
  };
}

/** A field of a token's Secret; "" if it is absent. */
export function tokenField(stored: DeepReadonly<Secret> | undefined, key: string): string {
  return Buffer.from(stored?.data?.[key] ?? "", "base64").toString();
}

/** The roles that a token admits. Empty if it is not a join token. */
export function joinRolesOf(stored: DeepReadonly<Secret> | undefined): JoinRole[] {
  return joinRoles.filter((role) =>
    [anyRoleUsageKey, usageKeyFor(role)].some((usage) => tokenField(stored, usage) === "true"),
  );
}

/** Returns the reason why the token is rejected, or undefined if it is valid. */
export function joinTokenProblem(
  stored: DeepReadonly<Secret> | undefined,
  presentedSecret: string,
  nowMs: number,
): string | undefined {
  const text = (key: string) => tokenField(stored, key);
  const hash = (secret: string) => createHash("sha256").update(secret).digest();
  if (!timingSafeEqual(hash(text("token-secret")), hash(presentedSecret)) || stored?.type !== bootstrapTokenType)
    return "the token is unknown: it was mistyped, has expired, was revoked, or belongs to another cluster";
  const expires = Date.parse(text("expiration"));
  if (text("expiration") !== "" && !(expires > nowMs)) return "the token has expired";
  if (joinRolesOf(stored).length === 0) return "the token is not a join token";
  return undefined;
}

/**
 * If a node ignored `--token` at its last start, it records the reason in this file. Otherwise the file is absent. The
 * path is relative to the data directory.
 */
export const tokenWarningFile = "pki/token-warning";
