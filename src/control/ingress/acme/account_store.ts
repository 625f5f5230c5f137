/**
 * Stores the ACME account key and the back-off state of failed certificate orders. Both are in a Secret, so they
 * survive restarts and leader changes.
 */
import { z } from "zod";
import type { Client } from "../../../client/client.ts";
import type { Clock } from "../../../env/clock.ts";
import type { Pki } from "../../../env/pki.ts";
import { backoffDelayMs } from "../../../lib/backoff.ts";
import { tryParseJsonAs } from "../../../lib/json/try_parse.ts";
import { mergeIntoSecret, readSecret, secretText } from "../secret_data.ts";

const Backoff = z.object({
  /** "refused": the CA rejected the request, which counts against its rate limits. "failed": anything else. */
  kind: z.enum(["refused", "failed"]),
  message: z.string(),
  // The number of consecutive failures of this kind.
  count: z.number(),
  notBeforeMs: z.number(),
  /**
   * The retry requests that have already been acted on. A user requests a retry by changing the value of an Ingress's
   * retry annotation, and each value gives a different token. A token that is not in this list allows one attempt
   * despite the back-off.
   */
  retryTokens: z.array(z.string()),
});
export type Backoff = z.infer<typeof Backoff>;
export type Backoffs = Readonly<Record<string, Backoff>>;

export interface Failure extends Pick<Backoff, "kind" | "message"> {
  readonly retryAfterMs?: number | undefined;
}

const minuteMs = 60_000;
const dayMs = 86_400_000;
/**
 * The back-off delays for each kind of failure. The "refused" delay is long because Let's Encrypt allows only five
 * failed validations per host per hour.
 */
const delays = {
  refused: { firstMs: 15 * minuteMs, maxMs: dayMs },
  failed: { firstMs: 15_000, maxMs: 15 * minuteMs },
};
const maxRetryAfterMs = 7 * dayMs;

export function nextBackoff(
  before: Backoff | undefined,
  failure: Failure,
  retryTokens: readonly string[],
  nowMs: number,
): Backoff {
  const { kind, message, retryAfterMs = 0 } = failure;
  const count = before?.kind === kind ? before.count + 1 : 1;
  const { firstMs, maxMs } = delays[kind];
  const delayMs = Math.max(backoffDelayMs(count - 1, firstMs, maxMs), Math.min(retryAfterMs, maxRetryAfterMs));
  // Also remember up to 20 used tokens that are not in `retryTokens`. They may belong to other Ingresses with the same
  // hostname, and would allow another attempt if they were forgotten.
  const otherTokens = (before?.retryTokens ?? []).filter((token) => !retryTokens.includes(token)).slice(-20);
  return { kind, message, count, notBeforeMs: nowMs + delayMs, retryTokens: [...otherTokens, ...retryTokens] };
}

/**
 * Whether the back-off still applies. It ends when its delay has passed, or if `retryTokens` contains an unused token.
 * One that would last longer than any delay was stored by a clock that was ahead.
 */
export function isBackoffActive(backoff: Backoff, retryTokens: readonly string[], nowMs: number): boolean {
  const remainingMs = backoff.notBeforeMs - nowMs;
  if (remainingMs <= 0 || remainingMs > maxRetryAfterMs) return false;
  return retryTokens.every((token) => backoff.retryTokens.includes(token));
}

const accountSecret = { namespace: "kube-system", name: "wherry-acme-account" };

export class AccountStore {
  readonly #client: Client;
  readonly #clock: Clock;
  #lastWrite: Promise<unknown> = Promise.resolve();

  constructor(client: Client, clock: Clock) {
    this.#client = client;
    this.#clock = clock;
  }

  /** Returns the account's private key, creating it on first use. */
  keyPem(pki: Pick<Pki, "createPeerIdentity">): Promise<string> {
    return this.#runExclusively(async () => {
      const stored = secretText(await readSecret(this.#client, accountSecret), "key");
      if (stored !== undefined) return stored;
      const { privateKeyPem: key } = await pki.createPeerIdentity("ACME account");
      await mergeIntoSecret(this.#client, accountSecret, { key });
      return key;
    });
  }

  /** Returns the stored back-offs, or an empty record if they cannot be parsed. */
  async backoffs(): Promise<Backoffs> {
    const text = secretText(await readSecret(this.#client, accountSecret), "backoff");
    return tryParseJsonAs(z.record(z.string(), Backoff), text) ?? {};
  }

  /**
   * Merges the entries returned by `change` into the stored back-offs. A value of undefined removes the entry. Also
   * drops entries that expired more than two days ago.
   */
  updateBackoffs(change: (before: Backoffs) => Readonly<Record<string, Backoff | undefined>>): Promise<void> {
    return this.#runExclusively(async () => {
      const before = await this.backoffs();
      const entries = Object.entries({ ...before, ...change(before) }).filter(
        ([, backoff]) => backoff !== undefined && backoff.notBeforeMs > this.#clock.now() - 2 * dayMs,
      );
      const backoff = JSON.stringify(Object.fromEntries(entries));
      if (backoff !== JSON.stringify(before)) await mergeIntoSecret(this.#client, accountSecret, { backoff });
    });
  }

  #runExclusively<T>(write: () => Promise<T>): Promise<T> {
    const result = this.#lastWrite.then(write);
    this.#lastWrite = result.catch(() => undefined);
    return result;
  }
}
