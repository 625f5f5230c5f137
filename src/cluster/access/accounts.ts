/** Stores accounts, and checks their links and tokens. Each change is one write, on any server. */
import type { Client } from "../../client/client.ts";
import { retryOnConflict } from "../../client/retry_on_conflict.ts";
import type { Clock } from "../../env/clock.ts";
import { describeError, type Log } from "../../env/log.ts";
import type { Random } from "../../env/random.ts";
import { secretKind } from "../../kinds/core/secret.ts";
import { ignoreNotFound, StatusError } from "../../kinds/meta/status_error.ts";
import { accountsGroup, loginIdKey } from "../../wherry_api/access/names.ts";
import {
  type Account,
  type AccountUser,
  accountSecretType,
  isUnexpired,
  keyOfId,
  keyOfName,
  parseAccount,
  secretDataOf,
  secretOfKey,
  sha256Of,
  type Token,
  userOf,
} from "./account.ts";
import { keyOfToken, newCode, newOwnerToken, parseCode, tokenOfCode } from "./codes.ts";
import { loginIdOf } from "./logins.ts";

export interface AccountsOptions {
  /** A client that may write Secrets in kube-system. */
  readonly client: Client;
  readonly clock: Clock;
  readonly random: Random;
  readonly log: Log;
}

export interface Redemption {
  /** "session" for a browser, and "login" for a command line. */
  readonly kind: "session" | "login";
  /** What the client calls itself, for the list of logins. */
  readonly device?: string | undefined;
  /** A secret that the client has chosen. With it, a client that has lost the response can redeem the link again. */
  readonly retryId?: string | undefined;
}

export const sessionLifetimeMs = 30 * 86_400_000;
const retryWindowMs = 120_000;
const lastUseAccuracyMs = 60_000;
const maxLinks = 10;
const maxSessions = 50;

const linkProblems = {
  LinkUnknown: "This link is not valid. It is incomplete, was replaced by a newer one, or was revoked",
  LinkUsed: "This link was already used",
  LinkExpired: "This link has expired",
} as const;

const linkError = (reason: keyof typeof linkProblems) =>
  new StatusError(401, reason, `${linkProblems[reason]}. Ask for a new one.`);

export class Accounts {
  readonly #options: AccountsOptions;
  /** When this server last began to store a token's time of use, by the token's hash. */
  readonly #notedAtMs = new Map<string, number>();

  constructor(options: AccountsOptions) {
    this.#options = options;
  }

  async list(): Promise<Account[]> {
    const selector = { namespace: "kube-system", fieldSelector: `type=${accountSecretType}` };
    const { items } = await this.#options.client.listAll(secretKind, selector);
    return items.flatMap((item) => parseAccount(item) ?? []).sort((a, b) => a.name.localeCompare(b.name));
  }

  async byName(name: string): Promise<Account | undefined> {
    return parseAccount(await this.#readSecret(keyOfName(name)));
  }

  async byId(id: string): Promise<Account | undefined> {
    return /^[0-9a-f]{48}$/.test(id) ? this.#find(keyOfId(id), (account) => account.id === id) : undefined;
  }

  /** Undefined for a user who has signed in otherwise, even under an account's name. */
  async ofUser({ uid = "", groups }: Omit<AccountUser, "uid"> & { readonly uid?: string }) {
    return groups.includes(accountsGroup) ? this.byId(uid) : undefined;
  }

  /** Creates or changes an account. `change` runs again after a concurrent write. */
  save(name: string, change: (current: Account | undefined) => Account): Promise<Account> {
    return this.#write(keyOfName(name), change);
  }

  /** Changes an account. Throws StatusError 401 if it has been revoked. */
  update(id: string, change: (current: Account) => Account): Promise<Account> {
    return this.#write(keyOfId(id), (current) => {
      if (current?.id !== id) throw new StatusError(401, "Unauthorized", "This access has been revoked.");
      return change(current);
    });
  }

  async delete({ id }: Account): Promise<void> {
    await this.#options.client.delete(secretKind, secretOfKey(keyOfId(id))).catch(ignoreNotFound);
  }

  /** Returns a link's account, and uses nothing up. Throws StatusError 401 with a sentence for the person. */
  async peek(code: string, retryId?: string): Promise<Account> {
    const key = parseCode(code)?.key;
    const account = key === undefined ? undefined : parseAccount(await this.#readSecret(key));
    if (account === undefined) throw linkError("LinkUnknown");
    this.#requireUsableLink(account, code, retryId);
    return account;
  }

  /** Uses a link up, and returns a bearer token. Of two concurrent calls, one throws as `peek` does. */
  async redeem(code: string, { kind, device, retryId }: Redemption): Promise<{ account: Account; token: string }> {
    const { clock, log } = this.#options;
    const { id } = await this.peek(code, retryId);
    const { token, stored } = this.newToken({ id }, kind, device);
    const used = { at: new Date(clock.now()).toISOString(), retrySha256: retryId ? sha256Of(retryId) : undefined };
    const account = await this.update(id, (current) => {
      const link = this.#requireUsableLink(current, code, retryId);
      return {
        ...current,
        links: current.links.map((one) => (one === link ? { ...link, used: link.used ?? used } : one)),
        tokens: [...current.tokens, stored],
      };
    });
    log.info("an invitation was accepted", { user: account.name, kind });
    return { account, token };
  }

  /** Returns a bearer token that lasts for `sessionLifetimeMs`. */
  async startSession(id: string, device?: string): Promise<string> {
    const { token, stored } = this.newToken({ id }, "session", device);
    await this.update(id, (current) => ({ ...current, tokens: [...current.tokens, stored] }));
    return token;
  }

  /** Deletes a session's token. Returns false for any other token, which stays valid: the browser only borrowed it. */
  async endSession(token: string): Promise<boolean> {
    const account = await this.#accountOfToken(token);
    const isEnded = ({ kind, sha256 }: Token) => kind === "session" && sha256 === sha256Of(token);
    if (!account?.tokens.some(isEnded)) return false;
    await this.update(account.id, (current) => ({ ...current, tokens: current.tokens.filter((t) => !isEnded(t)) }));
    return true;
  }

  /** Returns the user of a token that is valid now, and notes the use. */
  async authenticate(token: string): Promise<AccountUser | undefined> {
    const account = await this.#accountOfToken(token);
    if (account === undefined) return undefined;
    const sha256 = sha256Of(token);
    this.#noteUse(account, sha256);
    return { ...userOf(account), extra: { [loginIdKey]: [loginIdOf({ sha256 })] } };
  }

  /** Returns a bearer token, and the entry of `tokens` that makes it valid once it is saved. */
  newToken(
    { id, isOwner }: Pick<Account, "id" | "isOwner">,
    kind: Redemption["kind"],
    device: string | undefined,
  ): { token: string; stored: Token } {
    const { clock, random } = this.#options;
    const token = isOwner ? newOwnerToken(random, id) : tokenOfCode(newCode(random, id));
    const createdAt = new Date(clock.now()).toISOString();
    const expiresAt = kind === "session" ? new Date(clock.now() + sessionLifetimeMs).toISOString() : undefined;
    return { token, stored: { sha256: sha256Of(token), kind, device, createdAt, expiresAt } };
  }

  /** Like `authenticate`, for the check of an open stream, which does not count as a use. */
  async groupsOfToken(token: string): Promise<readonly string[] | undefined> {
    const account = await this.#accountOfToken(token);
    return account && userOf(account).groups;
  }

  async #accountOfToken(token: string): Promise<Account | undefined> {
    const key = keyOfToken(token);
    if (key === undefined) return undefined;
    const sha256 = sha256Of(token);
    const isValid = (one: Token) => one.sha256 === sha256 && isUnexpired(one, this.#options.clock.now());
    return this.#find(key, ({ tokens }) => tokens.some(isValid));
  }

  #noteUse({ id, name, tokens }: Account, sha256: string): void {
    const { clock, log } = this.#options;
    const nowMs = clock.now();
    const isRecent = (atMs: number | undefined) => atMs !== undefined && Math.abs(nowMs - atMs) < lastUseAccuracyMs;
    const storedMs = Date.parse(tokens.find((token) => token.sha256 === sha256)?.lastUsedAt ?? "");
    if (isRecent(storedMs) || isRecent(this.#notedAtMs.get(sha256))) return;
    for (const [key, atMs] of this.#notedAtMs) if (!isRecent(atMs)) this.#notedAtMs.delete(key);
    this.#notedAtMs.set(sha256, nowMs);
    const lastUsedAt = new Date(nowMs).toISOString();
    const withUse = (token: Token) => (token.sha256 === sha256 ? { ...token, lastUsedAt } : token);
    this.update(id, (current) => ({ ...current, lastUsedAt, tokens: current.tokens.map(withUse) })).catch(
      (error: unknown) =>
        log.debug("cannot store when an account was used", { user: name, error: describeError(error) }),
    );
  }

  #requireUsableLink({ links }: Account, code: string, retryId: string | undefined) {
    const nowMs = this.#options.clock.now();
    const link = links.find(({ sha256 }) => sha256 === sha256Of(code));
    if (link === undefined) throw linkError("LinkUnknown");
    const { used } = link;
    if (used === undefined && !isUnexpired(link, nowMs)) throw linkError("LinkExpired");
    if (used && !(retryId && used.retrySha256 === sha256Of(retryId) && nowMs - Date.parse(used.at) < retryWindowMs))
      throw linkError("LinkUsed");
    return link;
  }

  /** Reads this server's copy, which needs no quorum. If that does not match, it may lack another server's write. */
  async #find(key: string, matches: (account: Account) => boolean): Promise<Account | undefined> {
    const { namespace, name } = secretOfKey(key);
    const selector = { namespace, fieldSelector: `metadata.name=${name}`, resourceVersion: "0" };
    const local = parseAccount((await this.#options.client.list(secretKind, selector)).items[0]);
    if (local !== undefined && matches(local)) return local;
    const latest = parseAccount(await this.#readSecret(key));
    return latest !== undefined && matches(latest) ? latest : undefined;
  }

  #readSecret(key: string) {
    return this.#options.client.get(secretKind, secretOfKey(key)).catch(ignoreNotFound);
  }

  #write(key: string, change: (current: Account | undefined) => Account): Promise<Account> {
    const { client, clock } = this.#options;
    return retryOnConflict(async () => {
      const existing = await this.#readSecret(key);
      const account = withoutOldEntries(change(parseAccount(existing)), clock.now());
      const metadata = { ...secretOfKey(key), ...(existing && { resourceVersion: existing.metadata.resourceVersion }) };
      const secret = { metadata, type: accountSecretType, data: secretDataOf(account) };
      await (existing ? client.update(secretKind, secret) : client.create(secretKind, secret));
      return account;
    }, 10);
  }
}

/** Spent links stay for a while, so that their refusal can say why. */
function withoutOldEntries(account: Account, nowMs: number): Account {
  const oldSessions = account.tokens.filter(({ kind }) => kind === "session").slice(0, -maxSessions);
  const tokens = account.tokens.filter((token) => isUnexpired(token, nowMs) && !oldSessions.includes(token));
  return { ...account, tokens, links: account.links.slice(-maxLinks) };
}
