import type { Clock } from "../env/clock.ts";
import type { Random } from "../env/random.ts";

const lifetimeMs = 120_000;
/** The maximum number of stored codes. It is well above normal use, and each code takes only a few hundred bytes. */
const maxCodes = 1000;

interface IssuedCode {
  readonly token: string;
  readonly expiresAtMs: number;
  /** The random ID of the browser page that redeemed the code. Undefined while the code is unused. */
  readonly pageId?: string;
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
    this.#dropExpiredAndExcess();
    const code = this.#random.bytes(16).toHex();
    this.#codes.set(code, { token, expiresAtMs: this.#clock.monotonicMs() + lifetimeMs });
    return code;
  }

  /**
   * Returns the token, or undefined if the code is unknown, used or expired. A retry with the same `pageId` succeeds,
   * because the first response may have been lost.
   */
  redeem(code: string, pageId?: string): string | undefined {
    this.#dropExpiredAndExcess();
    const issued = this.#codes.get(code);
    if (issued === undefined || (issued.pageId !== undefined && issued.pageId !== pageId)) return undefined;
    if (pageId === undefined) this.#codes.delete(code);
    else this.#codes.set(code, { ...issued, pageId });
    return issued.token;
  }

  #dropExpiredAndExcess(): void {
    const nowMs = this.#clock.monotonicMs();
    for (const [code, { expiresAtMs }] of this.#codes) {
      if (expiresAtMs > nowMs && this.#codes.size < maxCodes) break;
      this.#codes.delete(code);
    }
  }
}
