import type { Clock } from "../../env/clock.ts";
import { InvalidToken, type TokenVerifier, type VerifiedToken } from "./bearer_tokens.ts";
import { isSignedBy, parseJwt, validityPeriodError } from "./jwt.ts";
import type { SigningKeys } from "./signing_keys.ts";

const issuer = "wherry/server";
const leewayMs = 60_000;

/**
 * Verifies legacy server-to-server tokens, which only earlier Wherry releases send. Such a token grants the ClusterRole
 * wherry:servers. A token is accepted only while the server in its `sub` claim still runs an earlier release. Once all
 * servers are upgraded, all of these tokens are rejected.
 */
export class LegacyServerTokenVerifier implements TokenVerifier {
  readonly #keys: SigningKeys;
  readonly #clock: Clock;
  readonly #runsEarlierRelease: (name: string) => Promise<boolean>;

  constructor(keys: SigningKeys, clock: Clock, runsEarlierRelease: (name: string) => Promise<boolean>) {
    this.#keys = keys;
    this.#clock = clock;
    this.#runsEarlierRelease = runsEarlierRelease;
  }

  async verify(token: string): Promise<VerifiedToken | undefined> {
    const jwt = parseJwt(token);
    if (jwt?.claims.iss !== issuer) return undefined;
    await this.#keys.load();
    const { kid } = jwt.header;
    const key = typeof kid === "string" ? this.#keys.find(kid) : undefined;
    const { sub, exp } = jwt.claims;
    if (key === undefined || !isSignedBy(jwt, key.publicKey) || typeof sub !== "string" || exp === undefined)
      throw new InvalidToken("the token was not issued by a server of this cluster");
    const problem = validityPeriodError(jwt, this.#clock.now(), leewayMs);
    if (problem !== undefined) throw new InvalidToken(problem);
    if (!(await this.#runsEarlierRelease(sub)))
      throw new InvalidToken(`"${sub}" is not a server of a release that uses such tokens`);
    return { identity: { name: `system:wherry:server:${sub}`, groups: ["system:wherry:servers"] } };
  }
}
