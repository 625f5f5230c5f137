import type { Clock } from "../../env/clock.ts";
import { InvalidToken, type TokenVerifier, type VerifiedToken } from "./bearer_tokens.ts";
import { isSignedBy, readJwt, signJwt, timeProblem } from "./jwt.ts";
import type { SigningKeys } from "./signing_keys.ts";

const issuer = "wherry/server";
const validMs = 600_000;
const leewayMs = 60_000;

/**
 * How the servers of a cluster know each other at their APIs: by tokens of ten minutes, signed with the keys that lie in the store. What a
 * server may ask of another one is the ClusterRole wherry:servers.
 */
export class ServerTokens implements TokenVerifier {
  readonly #keys: SigningKeys;
  readonly #clock: Clock;
  #own: { readonly token: string; readonly untilMs: number } | undefined;

  constructor(keys: SigningKeys, clock: Clock) {
    this.#keys = keys;
    this.#clock = clock;
  }

  /** For the server on the node `name`, which is this one. */
  async issue(name: string): Promise<string> {
    const now = this.#clock.now();
    if (this.#own && this.#own.untilMs > now) return this.#own.token;
    await this.#keys.load();
    const { privateKey, id } = this.#keys.current();
    const seconds = Math.floor(now / 1000);
    const token = signJwt({ iss: issuer, sub: name, nbf: seconds, exp: seconds + validMs / 1000 }, privateKey, id);
    this.#own = { token, untilMs: now + validMs / 2 };
    return token;
  }

  async verify(token: string): Promise<VerifiedToken | undefined> {
    const jwt = readJwt(token);
    if (jwt?.claims.iss !== issuer) return undefined;
    await this.#keys.load();
    const { kid } = jwt.header;
    const key = typeof kid === "string" ? this.#keys.find(kid) : undefined;
    const { sub, exp } = jwt.claims;
    if (key === undefined || !isSignedBy(jwt, key.publicKey) || typeof sub !== "string" || exp === undefined)
      throw new InvalidToken("the token was not issued by a server of this cluster");
    const problem = timeProblem(jwt, this.#clock.now(), leewayMs);
    if (problem !== undefined) throw new InvalidToken(problem);
    return { identity: { name: `system:wherry:server:${sub}`, groups: ["system:wherry:servers"] } };
  }
}
