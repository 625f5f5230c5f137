import type { Clock } from "../env/clock.ts";
import type { Random } from "../env/random.ts";

const lastsMs = 120_000;
/** A limit well above normal use. Each code takes a few hundred bytes. */
const most = 1000;

interface Given {
  readonly token: string;
  readonly endsMs: number;
  /** The ID of the page that has redeemed the code. */
  readonly page?: string;
}

/** One-time codes that are exchanged for a token, so that no URL contains one. Each is valid only on this server. */
export class SignInCodes {
  readonly #clock: Clock;
  readonly #random: Random;
  /** Oldest first. */
  readonly #tokens = new Map<string, Given>();

  constructor(clock: Clock, random: Random) {
    this.#clock = clock;
    this.#random = random;
  }

  make(token: string): string {
    this.#dropOld();
    const code = this.#random.bytes(16).toHex();
    this.#tokens.set(code, { token, endsMs: this.#clock.monotonicMs() + lastsMs });
    return code;
  }

  /**
   * Returns the token, or undefined if the code is unknown, used or expired. The same `page` may redeem a code again,
   * because the response may have been lost.
   */
  take(code: string, page?: string): string | undefined {
    this.#dropOld();
    const found = this.#tokens.get(code);
    if (found === undefined || (found.page !== undefined && found.page !== page)) return undefined;
    if (page === undefined) this.#tokens.delete(code);
    else this.#tokens.set(code, { ...found, page });
    return found.token;
  }

  #dropOld(): void {
    const nowMs = this.#clock.monotonicMs();
    for (const [code, { endsMs }] of this.#tokens) {
      if (endsMs > nowMs && this.#tokens.size < most) break;
      this.#tokens.delete(code);
    }
  }
}
