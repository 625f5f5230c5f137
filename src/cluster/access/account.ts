/** The stored record of a person or a job, and what follows from it. This module does no I/O. */
import { hash } from "node:crypto";
import { z } from "zod";
import { tryParseJsonAs } from "../../lib/json/try_parse.ts";
import { fieldOf } from "../../lib/record.ts";
import { accountsGroup } from "../../wherry_api/access/names.ts";
import { type AccountSummary, accessRoles } from "../../wherry_api/access/routes.ts";

export const accountSecretType = "wherry.io/account";

export const AccountName = z
  .string()
  .regex(
    /^[A-Za-z0-9][\w.@+-]{0,62}$/,
    "a name has up to 63 letters, digits and the characters . _ @ + -, and starts with a letter or a digit",
  );

// The objects are loose, so that a server keeps the fields of a later release when it rewrites a record.
const Grant = z.looseObject({
  /** Random, so that a binding from a backup never matches a later grant. */
  id: z.string(),
  role: z.enum(accessRoles),
  app: z.string().optional(),
  namespace: z.string().optional(),
});
export type Grant = z.infer<typeof Grant>;

const Link = z.looseObject({
  sha256: z.string(),
  createdAt: z.string().optional(),
  expiresAt: z.string(),
  used: z.looseObject({ at: z.string(), retrySha256: z.string().optional() }).optional(),
});
export type Link = z.infer<typeof Link>;

const Token = z.looseObject({
  sha256: z.string(),
  kind: z.enum(["session", "login", "job"]),
  device: z.string().optional(),
  createdAt: z.string().optional(),
  lastUsedAt: z.string().optional(),
  expiresAt: z.string().optional(),
});
export type Token = z.infer<typeof Token>;

const Passkey = z.looseObject({
  id: z.string(),
  publicKey: z.string(),
  counter: z.number(),
  origin: z.string(),
  label: z.string(),
  createdAt: z.string(),
  lastUsedAt: z.string().optional(),
  usedChallenges: z.array(z.string()),
});
export type Passkey = z.infer<typeof Passkey>;

const Account = z.looseObject({
  version: z.literal(1),
  /** The name's key followed by random digits, so it finds the record and is never used twice. */
  id: z.string(),
  name: AccountName,
  isJob: z.boolean(),
  isOwner: z.boolean().optional(),
  invitedBy: z.string(),
  createdAt: z.string(),
  lastUsedAt: z.string().optional(),
  grants: z.array(Grant),
  links: z.array(Link),
  tokens: z.array(Token),
  passkeys: z.array(Passkey),
});
export type Account = z.infer<typeof Account>;

export const keyLength = 16;
export const sha256Of = (text: string): string => hash("sha256", text, "hex");

/** Names that differ only in case are one account. */
export const keyOfName = (name: string): string => sha256Of(name.toLowerCase()).slice(0, keyLength);
export const keyOfId = (id: string): string => id.slice(0, keyLength);

export const secretOfKey = (key: string) => ({ namespace: "kube-system", name: `wherry-account-${key}` });

export const secretDataOf = (account: Account) => ({ account: Buffer.from(JSON.stringify(account)).toBase64() });

/** Returns undefined for another kind of Secret, and for a damaged record, which therefore lets nobody in. */
export function parseAccount(secret: unknown): Account | undefined {
  if (fieldOf(secret, "type") !== accountSecretType) return undefined;
  return tryParseJsonAs(Account, Buffer.from(String(fieldOf(secret, "data", "account")), "base64").toString());
}

/** The group that a grant's binding names. */
export const groupOfGrant = ({ name }: Pick<Account, "name">, { id }: Grant): string =>
  `system:wherry:account:${name}:${id}`;

export interface AccountUser {
  readonly name: string;
  readonly uid: string;
  readonly groups: readonly string[];
  readonly extra?: Readonly<Record<string, readonly string[]>>;
}

export const userOf = (account: Account): AccountUser => ({
  name: account.name,
  uid: account.id,
  groups: [accountsGroup, ...account.grants.map((grant) => groupOfGrant(account, grant))],
});

export const isUnexpired = ({ expiresAt }: Token | Link, nowMs: number): boolean =>
  expiresAt === undefined || Date.parse(expiresAt) > nowMs;

export function summaryOf(account: Account, nowMs: number, isGone?: (grant: Grant) => boolean): AccountSummary {
  const { name, isJob, isOwner, invitedBy, createdAt, lastUsedAt, grants, links, tokens, passkeys } = account;
  return {
    name,
    isJob,
    isOwner,
    invitedBy,
    createdAt,
    lastUsedAt,
    access: grants.map((grant) => {
      const { role, app, namespace } = grant;
      return { role, app, namespace, isGone: isGone?.(grant) || undefined };
    }),
    linkExpiresAt: links.findLast((link) => link.used === undefined && isUnexpired(link, nowMs))?.expiresAt,
    passkeys: passkeys.length,
    tokens: tokens.filter((token) => isUnexpired(token, nowMs)).length,
  };
}
