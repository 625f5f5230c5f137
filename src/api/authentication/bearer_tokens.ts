import { hash as hashOf, timingSafeEqual } from "node:crypto";
import type { Clock } from "../../env/clock.ts";
import type { Identity } from "../core.ts";

/** A static bearer token. Only its hash is kept, so that a heap dump does not reveal it. */
export interface StaticToken {
  readonly sha256: Uint8Array;
  readonly identity: Identity;
}

export function staticToken(token: string, identity: Identity): StaticToken {
  return { sha256: digest(token), identity };
}

/** Hashes a token with the native SHA-256, which takes about a microsecond. */
function digest(token: string): Buffer {
  return hashOf("sha256", token, "buffer");
}

/** The result of verifying a token. */
export interface VerifiedToken {
  readonly identity: Identity;
  /** The requested audiences that the token is valid for. If absent, the token is valid only for this API server. */
  readonly audiences?: readonly string[];
  /** True if the token must be verified for each request, so that it stops working as soon as it is revoked. */
  readonly isUncached?: boolean;
}

/** Thrown if a verifier recognizes the token's type but the token is not valid. */
export class InvalidToken extends Error {
  override readonly name = "InvalidToken";
}

/** Verifies one type of token. */
export interface TokenVerifier {
  /**
   * Verifies a token. Returns undefined if this verifier does not handle the token's type. Throws InvalidToken if the
   * token is invalid, or is not meant for any of `audiences`.
   */
  verify(token: string, audiences: readonly string[]): VerifiedToken | undefined | Promise<VerifiedToken | undefined>;
}

/**
 * How long a verified token is cached. A token can stay valid for this long after its ServiceAccount or pod is deleted.
 */
const cacheTtlMs = 10_000;
const maxCachedTokens = 4096;

export interface BearerTokensOptions {
  /** Static tokens, such as the administrator's. */
  readonly staticTokens: () => readonly StaticToken[];
  readonly verifiers: readonly TokenVerifier[];
  /** The audiences of this API server. */
  readonly audiences: readonly string[];
  readonly clock: Clock;
}

/** Authenticates all types of bearer tokens. Recently verified tokens are looked up synchronously by their hash. */
export class BearerTokens {
  readonly #options: BearerTokensOptions;
  readonly #cache = new Map<string, { readonly identity: Identity; readonly expiresAtMs: number }>();

  constructor(options: BearerTokensOptions) {
    this.#options = options;
  }

  get audiences(): readonly string[] {
    return this.#options.audiences;
  }

  /** Authenticates a token for this API server. Returns undefined for an invalid token instead of throwing. */
  identityOf(token: string): Identity | undefined | Promise<Identity | undefined> {
    const hash = digest(token);
    const staticIdentity = this.#findStaticToken(hash);
    if (staticIdentity) return staticIdentity;
    const key = hash.toString("base64");
    const cached = this.#cache.get(key);
    if (cached && cached.expiresAtMs > this.#options.clock.monotonicMs()) return cached.identity;
    return this.#verify(token, this.#options.audiences).then(
      (verified) => (verified && !verified.isUncached ? this.#addToCache(key, verified.identity) : verified?.identity),
      (error: unknown) => {
        if (error instanceof InvalidToken) return undefined;
        throw error;
      },
    );
  }

  /** Verifies a token for a TokenReview. Throws InvalidToken if a verifier finds the token invalid. */
  async review(
    token: string,
    audiences: readonly string[],
  ): Promise<Required<Omit<VerifiedToken, "isUncached">> | undefined> {
    const requestedAudiences = audiences.length === 0 ? this.#options.audiences : audiences;
    const staticIdentity = this.#findStaticToken(digest(token));
    const verified =
      staticIdentity === undefined ? await this.#verify(token, requestedAudiences) : { identity: staticIdentity };
    if (verified === undefined) return undefined;
    const matchingAudiences =
      verified.audiences ?? requestedAudiences.filter((audience) => this.#options.audiences.includes(audience));
    return matchingAudiences.length === 0 ? undefined : { identity: verified.identity, audiences: matchingAudiences };
  }

  #findStaticToken(hash: Uint8Array): Identity | undefined {
    let found: Identity | undefined;
    for (const candidate of this.#options.staticTokens())
      if (timingSafeEqual(hash, candidate.sha256)) found = candidate.identity;
    return found && withAuthenticatedGroup(found);
  }

  async #verify(token: string, audiences: readonly string[]): Promise<VerifiedToken | undefined> {
    for (const verifier of this.#options.verifiers) {
      const verified = await verifier.verify(token, audiences);
      if (verified) return { ...verified, identity: withAuthenticatedGroup(verified.identity) };
    }
    return undefined;
  }

  #addToCache(key: string, identity: Identity): Identity {
    this.#cache.delete(key);
    this.#cache.set(key, { identity, expiresAtMs: this.#options.clock.monotonicMs() + cacheTtlMs });
    if (this.#cache.size > maxCachedTokens)
      for (const oldest of this.#cache.keys()) {
        this.#cache.delete(oldest);
        break;
      }
    return identity;
  }
}

const authenticatedGroup = "system:authenticated";

/** Adds the group system:authenticated. */
export function withAuthenticatedGroup(identity: Identity): Identity {
  if (identity.groups.includes(authenticatedGroup)) return identity;
  return { ...identity, groups: [...identity.groups, authenticatedGroup] };
}
