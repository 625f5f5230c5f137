/** The console's routes for accounts: invitations, passkeys and their sessions. */
import { type Account, sha256Of, summaryOf } from "../cluster/access/account.ts";
import { StatusError } from "../kinds/meta/status_error.ts";
import type { PasskeySummary } from "./app/model/passkeys.ts";
import type { Passkeys, PasskeysOptions } from "./passkeys.ts";
import { jsonResponse, sessionKeyOfRequest } from "./requests.ts";
import type { SessionCookie } from "./session_cookie.ts";

export class AccountRoutes {
  readonly #options: PasskeysOptions;
  readonly #cookie: SessionCookie;
  #passkeys: Promise<Passkeys> | undefined;

  constructor(options: PasskeysOptions, cookie: SessionCookie) {
    this.#options = options;
    this.#cookie = cookie;
  }

  /** Loads the WebAuthn library on first use. */
  passkeys(): Promise<Passkeys> {
    this.#passkeys ??= import("../lib/polyfills/reflect_metadata.ts")
      .then(() => import("./passkeys.ts"))
      .then(({ Passkeys }) => new Passkeys(this.#options));
    return this.#passkeys;
  }

  /** Says whom a link invites to what, and uses nothing up. */
  async describeInvitation(code: string, pageId: string | undefined): Promise<Response> {
    const { accounts, clock } = this.#options;
    return jsonResponse(summaryOf(await accounts.peek(code, pageId), clock.now()));
  }

  /** Returns the person whose session the request has. Throws StatusError 401 or 403. */
  async personOf(request: Request): Promise<Account> {
    const { accounts } = this.#options;
    const token = this.#tokenOf(request);
    const user = token === undefined ? undefined : await accounts.authenticate(token);
    const account = user && (await accounts.ofUser(user));
    if (account === undefined)
      throw new StatusError(401, "Unauthorized", "Only a person who is signed in to an account has passkeys.");
    if (account.isJob) throw new StatusError(403, "Forbidden", `${account.name} is a job, and cannot have passkeys.`);
    return account;
  }

  async listPasskeys(request: Request): Promise<Response> {
    const { passkeys } = await this.personOf(request);
    const items = passkeys.map(
      ({ id, label, origin, createdAt, lastUsedAt }): PasskeySummary => ({ id, label, origin, createdAt, lastUsedAt }),
    );
    return jsonResponse({ items });
  }

  /** Also ends the person's other sessions and unused links, because the passkey's device may be lost. */
  async removePasskey(request: Request): Promise<Response> {
    const { accounts, log } = this.#options;
    const { id, name } = await this.personOf(request);
    const passkeyId = new URL(request.url).searchParams.get("id");
    const ownSession = sha256Of(this.#tokenOf(request) ?? "");
    await accounts.update(id, (current) => {
      const passkeys = current.passkeys.filter((passkey) => passkey.id !== passkeyId);
      if (passkeys.length === current.passkeys.length)
        throw new StatusError(404, "NotFound", "This passkey was already removed.");
      const tokens = current.tokens.filter(({ kind, sha256 }) => kind !== "session" || sha256 === ownSession);
      const links = current.links.filter(({ used }) => used !== undefined);
      return { ...current, passkeys, tokens, links };
    });
    log.info("a passkey was removed", { user: name });
    return jsonResponse({ message: "Removed." });
  }

  #tokenOf(request: Request): string | undefined {
    return this.#cookie.tokenOf(request, sessionKeyOfRequest(request));
  }
}
