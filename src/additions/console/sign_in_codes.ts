import type { Clock } from "../../env/clock.ts";
import type { Random } from "../../env/random.ts";

const lifetimeMs = 120_000;
/** The maximum number of stored codes. It is well above normal use, and each code takes only a few hundred bytes. */
const maxCodes = 1000;

interface IssuedCode {
  readonly token: string;
  readonly expiresAtMs: number;
  /** The random ID of the browser page that redeemed the code. Undefined while the code is unused. */
  readonly page?: string;
}

/**
 * One-time codes that are exchanged for a token, so that no URL contains a token. Each is valid only on this server.
 */
export class SignInCodes {
  readonly #clock: Clock;
  readonly #random: Random;
  /** The issued codes, oldest first. */
  readonly #codes = new Map<string, IssuedCode>();

  constructor(clock: Clock, random: Random) {
    this.#clock = clock;
    this.#random = random;
  }

  create(token: string): string {
    this.#dropExpired();
    const code = this.#random.bytes(16).toHex();
    this.#codes.set(code, { token, expiresAtMs: this.#clock.monotonicMs() + lifetimeMs });
    return code;
  }

  /**
   * Returns the token, or undefined if the code is unknown, used or expired. A retry with the same `pageId` succeeds,
   * because the first response may have been lost.
   */
  redeem(code: string, page?: string): string | undefined {
    this.#dropExpired();
    const issued = this.#codes.get(code);
    if (issued === undefined || (issued.page !== undefined && issued.page !== page)) return undefined;
    if (page === undefined) this.#codes.delete(code);
    else this.#codes.set(code, { ...issued, page });
    return issued.token;
  }

  #dropExpired(): void {
    const nowMs = this.#clock.monotonicMs();
    for (const [code, { expiresAtMs }] of this.#codes) {
      if (expiresAtMs > nowMs && this.#codes.size < maxCodes) break;
      this.#codes.delete(code);
    }
  }
}
