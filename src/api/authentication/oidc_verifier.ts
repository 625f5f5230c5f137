import { createPublicKey, type KeyObject } from "node:crypto";
import { z } from "zod";
import type { Clock } from "../../env/clock.ts";
import type { HttpClient } from "../../env/http.ts";
import { describeError, type Log } from "../../env/log.ts";
import { InvalidToken, type TokenVerifier, type VerifiedToken } from "./bearer_tokens.ts";
import { audiencesOf, isSignedBy, type Jwt, parseJwt, validityPeriodError } from "./jwt.ts";

/** The equivalents of kube-apiserver's --oidc-* flags. */
export interface OidcSettings {
  /** The tokens' `iss` claim, such as "https://id.example.com". */
  readonly issuerUrl: string;
  readonly clientId: string;
  readonly usernameClaim: string;
  /**
   * The prefix for usernames, or "-" for no prefix. The default is the issuer URL followed by "#". If `usernameClaim`
   * is "email", the default is no prefix.
   */
  readonly usernamePrefix?: string | undefined;
  readonly groupsClaim?: string | undefined;
  readonly groupsPrefix: string;
  /** The issuer's CA in PEM. If absent, the system's CAs are used. */
  readonly caPem?: string | undefined;
}

export interface OidcOptions {
  readonly settings: OidcSettings;
  readonly httpClient: HttpClient;
  readonly clock: Clock;
  readonly log: Log;
}

const DiscoveryDocument = z.object({ issuer: z.string(), jwks_uri: z.url({ protocol: /^https$/ }) });
const Jwks = z.object({ keys: z.array(z.record(z.string(), z.unknown())).max(100) });
const leewayMs = 10_000;
/**
 * Limits for HTTP requests to the issuer. The timeout is short, because an API request may be waiting for the result.
 */
const limits = { totalMs: 10_000, attempts: 2, maxBytes: 1 << 20 };
/** The minimum interval between fetches, so that tokens with unknown key IDs cannot flood the issuer. */
const minFetchIntervalMs = 10_000;
const keysTtlMs = 3_600_000;

/** Verifies the ID tokens of an OpenID Connect issuer (OpenID Connect Core 1.0, section 2). */
export class OidcVerifier implements TokenVerifier {
  readonly #options: OidcOptions;
  #keys: ReadonlyMap<string, KeyObject> = new Map();
  #keysFetchedAtMs = Number.NEGATIVE_INFINITY;
  #pendingKeyFetch: Promise<void> | undefined;

  constructor(options: OidcOptions) {
    this.#options = options;
  }

  async verify(token: string): Promise<VerifiedToken | undefined> {
    const { settings, clock } = this.#options;
    const jwt = parseJwt(token);
    if (jwt?.claims.iss !== settings.issuerUrl) return undefined;
    if (!audiencesOf(jwt).includes(settings.clientId))
      throw new InvalidToken(`oidc: expected audience ${JSON.stringify(settings.clientId)}`);
    const problem =
      jwt.claims.exp === undefined
        ? "token has no expiry (exp claim)"
        : validityPeriodError(jwt, clock.now(), leewayMs);
    if (problem !== undefined) throw new InvalidToken(`oidc: ${problem}`);
    const key = await this.#keyOf(jwt);
    if (key === undefined || !isSignedBy(jwt, key)) throw new InvalidToken("oidc: failed to verify id token signature");
    return { identity: { name: this.#usernameOf(jwt), groups: this.#groupsOf(jwt) } };
  }

  #usernameOf({ claims }: Jwt): string {
    const { usernameClaim: claim, usernamePrefix, issuerUrl } = this.#options.settings;
    const name = Object.hasOwn(claims, claim) ? claims[claim] : undefined;
    if (typeof name !== "string" || name === "") throw new InvalidToken(`oidc: the token has no claim "${claim}"`);
    if (claim === "email" && claims.email_verified !== undefined && claims.email_verified !== true)
      throw new InvalidToken("oidc: email not verified");
    const prefix = usernamePrefix ?? (claim === "email" ? "-" : `${issuerUrl}#`);
    const username = (prefix === "-" ? "" : prefix) + name;
    if (username.startsWith("system:")) throw new InvalidToken("oidc: usernames that start with system: are reserved");
    return username;
  }

  /**
   * Returns the user's groups from the groups claim, which can be a string or a list of strings. Groups that start with
   * "system:" are reserved and are dropped.
   */
  #groupsOf({ claims }: Jwt): string[] {
    const { groupsClaim: claim, groupsPrefix } = this.#options.settings;
    const claimValue = claim !== undefined && Object.hasOwn(claims, claim) ? claims[claim] : [];
    const list: readonly unknown[] = Array.isArray(claimValue) ? claimValue : [claimValue];
    return list
      .filter((group): group is string => typeof group === "string" && group !== "")
      .map((group) => groupsPrefix + group)
      .filter((group) => !group.startsWith("system:"));
  }

  async #keyOf({ header }: Jwt): Promise<KeyObject | undefined> {
    const findCachedKey = () => {
      const { kid } = header;
      if (typeof kid === "string") return this.#keys.get(kid);
      // A token may omit the key ID if the issuer has only one key.
      return this.#keys.size === 1 ? [...this.#keys.values()][0] : undefined;
    };
    const ageMs = () => this.#options.clock.monotonicMs() - this.#keysFetchedAtMs;
    if (
      ageMs() > keysTtlMs ||
      (findCachedKey() === undefined && (ageMs() > minFetchIntervalMs || this.#pendingKeyFetch !== undefined))
    ) {
      this.#pendingKeyFetch ??= this.#fetchKeys().finally(() => {
        this.#pendingKeyFetch = undefined;
      });
      await this.#pendingKeyFetch;
    }
    return findCachedKey();
  }

  /** Fetches the issuer's signing keys. Never throws: after a failure, the cached keys stay valid. */
  async #fetchKeys(): Promise<void> {
    const { settings, clock, log } = this.#options;
    this.#keysFetchedAtMs = clock.monotonicMs();
    try {
      const { issuer, jwks_uri: keysUrl } = DiscoveryDocument.parse(
        await this.#fetch(`${settings.issuerUrl.replace(/\/$/, "")}/.well-known/openid-configuration`),
      );
      if (issuer !== settings.issuerUrl) throw new Error(`the discovery document names a different issuer: ${issuer}`);
      const { keys } = Jwks.parse(await this.#fetch(keysUrl));
      this.#keys = new Map(
        keys.flatMap((key, index) => {
          const publicKey = importJwk(key);
          return publicKey ? [[typeof key.kid === "string" ? key.kid : `#${index}`, publicKey] as const] : [];
        }),
      );
    } catch (error) {
      log.warn(
        "cannot fetch the OIDC issuer's signing keys; tokens signed with a key that is not cached are rejected",
        {
          issuer: settings.issuerUrl,
          error: describeError(error),
        },
      );
    }
  }

  async #fetch(url: string): Promise<unknown> {
    const { httpClient, settings } = this.#options;
    const tls = settings.caPem === undefined ? {} : { caPem: settings.caPem };
    const response = await httpClient.fetch(url, { tls, isExternal: true, limits });
    if (!response.ok) throw new Error(`${url} responded with HTTP status ${response.status}`);
    return response.json();
  }
}

/** Imports a JWK. Returns undefined if the key is not for signatures or has an unsupported type. */
function importJwk(key: Readonly<Record<string, unknown>>): KeyObject | undefined {
  if (key.use !== undefined && key.use !== "sig") return undefined;
  try {
    return createPublicKey({ key, format: "jwk" });
  } catch {
    return undefined;
  }
}
