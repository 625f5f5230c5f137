/** Registers an account's passkeys, and signs in with them (WebAuthn). Only public keys are stored. */
import "../lib/polyfills/reflect_metadata.ts";
import {
  generateAuthenticationOptions,
  generateRegistrationOptions,
  verifyAuthenticationResponse,
  verifyRegistrationResponse,
} from "@simplewebauthn/server";
import { z } from "zod";
import type { Account, Passkey } from "../cluster/access/account.ts";
import type { Accounts } from "../cluster/access/accounts.ts";
import { describeError, type Log } from "../env/log.ts";
import { StatusError } from "../kinds/meta/status_error.ts";
import { allowsPasskeys, deviceLabel } from "./app/model/passkeys.ts";
import { type CookieKeyOptions, EncryptedCookie } from "./encrypted_cookie.ts";
import { jsonResponse, readJson } from "./requests.ts";
import type { PasskeyAssertion } from "./sign_in_request.ts";

export interface PasskeysOptions extends CookieKeyOptions {
  readonly accounts: Accounts;
  readonly log: Log;
}

const challengeLifetimeSeconds = 300;
const maxPasskeys = 20;
/** Enough to outlast a challenge, because only a successful sign-in adds one. */
const rememberedChallenges = 10;

/** `accountId` is set in a challenge for a registration. */
const Challenge = z.object({ challenge: z.string(), accountId: z.string().optional() });

const Registration = z.object({
  label: z.string().trim().min(1).max(60),
  passkey: z.object({
    id: z.string().max(1400),
    rawId: z.string(),
    type: z.literal("public-key"),
    response: z.object({ clientDataJSON: z.string(), attestationObject: z.string() }),
  }),
});

const unknownPasskey = "This passkey was removed, or its access was revoked. Ask for a new invitation.";
const refusal = (message: string) => new StatusError(401, "Unauthorized", message);

/** The caller must have checked that a request's Origin header names the console itself. */
const originOf = (request: Request) => new URL(request.headers.get("origin") ?? "");

export class Passkeys {
  readonly #options: PasskeysOptions;
  /** A challenge is kept in the browser, so that any server can check the answer. */
  readonly #challengeCookie: EncryptedCookie<z.infer<typeof Challenge>>;

  constructor(options: PasskeysOptions) {
    this.#options = options;
    const spec = {
      purpose: "wherry console passkey 1",
      maxAgeSeconds: challengeLifetimeSeconds,
      contentSchema: Challenge,
    };
    this.#challengeCookie = new EncryptedCookie(
      { ...spec, name: "__Host-wherry-passkey", sameSite: "Strict" },
      options,
    );
  }

  async beginSignIn(request: Request): Promise<Response> {
    const options = await generateAuthenticationOptions({
      ...this.#newChallenge(request),
      userVerification: "required",
    });
    return jsonResponse(options, this.#challengeCookie.creationHeader({ challenge: options.challenge }));
  }

  /** Returns the bearer token of a new session. Throws StatusError 401. */
  async signIn(request: Request, assertion: PasskeyAssertion): Promise<string> {
    const { accounts, clock, log } = this.#options;
    const challenge = this.#challengeOf(request, undefined);
    const account = await accounts.byId(Buffer.from(assertion.response.userHandle, "base64url").toString());
    if (account === undefined) throw refusal(unknownPasskey);
    const passkeyIn = (current: Account): Passkey => {
      const passkey = current.passkeys.find(({ id }) => id === assertion.id);
      if (passkey === undefined) throw refusal(unknownPasskey);
      if (passkey.usedChallenges.includes(challenge)) throw refusal("This sign-in was already used. Sign in again.");
      return passkey;
    };
    const { id, origin, publicKey, counter } = passkeyIn(account);
    // The origin is the stored one. The request's own could be that of an app which has passed an answer on.
    const { authenticationInfo } = await this.#verified(
      verifyAuthenticationResponse({
        response: { ...assertion, clientExtensionResults: {} },
        credential: { id, counter, publicKey: Uint8Array.fromBase64(publicKey) },
        ...expectations(challenge, new URL(origin)),
      }),
    );
    await accounts.update(account.id, (current) => {
      const passkey = passkeyIn(current);
      const used = {
        ...passkey,
        counter: authenticationInfo.newCounter,
        lastUsedAt: new Date(clock.now()).toISOString(),
        usedChallenges: [...passkey.usedChallenges, challenge].slice(-rememberedChallenges),
      };
      return { ...current, passkeys: current.passkeys.map((one) => (one === passkey ? used : one)) };
    });
    log.info("signed in with a passkey", { user: account.name });
    return accounts.startSession(account.id, deviceLabel(request.headers.get("user-agent") ?? ""));
  }

  async beginRegistration(request: Request, { id, name, passkeys }: Account): Promise<Response> {
    const options = await generateRegistrationOptions({
      ...this.#newChallenge(request),
      rpName: "Wherry",
      userID: new TextEncoder().encode(id),
      userName: name,
      userDisplayName: name,
      excludeCredentials: passkeys.map(({ id }) => ({ id })),
      // The passkey is the only factor, and it names its account, so the sign-in page asks for no name.
      authenticatorSelection: { residentKey: "required", userVerification: "required" },
    });
    return jsonResponse(options, this.#challengeCookie.creationHeader({ challenge: options.challenge, accountId: id }));
  }

  async register(request: Request, account: Account): Promise<Response> {
    const { accounts, clock, log } = this.#options;
    const { label, passkey } = await readJson(request, Registration, "Registering requires a passkey and a label.");
    const origin = originOf(request);
    const { registrationInfo } = await this.#verified(
      verifyRegistrationResponse({
        response: { ...passkey, clientExtensionResults: {} },
        ...expectations(this.#challengeOf(request, account.id), origin),
      }),
    );
    const { id, publicKey, counter } = registrationInfo.credential;
    const createdAt = new Date(clock.now()).toISOString();
    const added = { id, publicKey: publicKey.toBase64(), counter, origin: origin.origin, label, createdAt };
    await accounts.update(account.id, (current) => {
      // The page repeats a request whose response was lost.
      if (current.passkeys.some((one) => one.id === id)) return current;
      if (current.passkeys.length >= maxPasskeys)
        throw new StatusError(409, "Conflict", `You already have ${maxPasskeys} passkeys. Remove one first.`);
      return { ...current, passkeys: [...current.passkeys, { ...added, usedChallenges: [] }] };
    });
    log.info("a passkey was registered", { user: account.name });
    return jsonResponse({ message: "Registered." });
  }

  #newChallenge(request: Request) {
    const { hostname } = originOf(request);
    if (!allowsPasskeys(hostname))
      throw new StatusError(400, "BadRequest", `Passkeys need a domain, not the address ${hostname}.`);
    const challenge = new Uint8Array(this.#options.random.bytes(32));
    return { rpID: hostname, challenge, timeout: challengeLifetimeSeconds * 1000 };
  }

  #challengeOf(request: Request, accountId: string | undefined): string {
    const issued = this.#challengeCookie.read(request);
    if (issued === undefined || issued.accountId !== accountId)
      throw refusal("This was started in another browser, or more than five minutes ago. Try again.");
    return issued.challenge;
  }

  async #verified<T extends { readonly verified: boolean }>(verification: Promise<T>) {
    try {
      const result = await verification;
      if (!result.verified) throw new Error("the signature is invalid");
      return result as T & { readonly verified: true };
    } catch (error) {
      this.#options.log.warn("a passkey was refused", { error: describeError(error).slice(0, 300) });
      throw refusal(
        "This passkey was refused. It must be for this site, and be unlocked by a fingerprint, a face or a PIN.",
      );
    }
  }
}

const expectations = (challenge: string, { origin, hostname }: URL) => ({
  expectedChallenge: challenge,
  expectedOrigin: origin,
  expectedRPID: hostname,
  requireUserVerification: true,
});
