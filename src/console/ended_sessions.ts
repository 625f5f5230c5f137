/**
 * Ends sessions at sign-out. A session's cookie holds a token that may stay valid, such as the owner's, so the servers
 * must remember the session until its cookie expires.
 */
import type { Client } from "../client/client.ts";
import { retryOnConflict } from "../client/retry_on_conflict.ts";
import type { Accounts } from "../cluster/access/accounts.ts";
import { type Clock, sleep, withinTime } from "../env/clock.ts";
import { describeError, type Log } from "../env/log.ts";
import { configMapKind } from "../kinds/core/config_map.ts";
import { ignoreNotFound } from "../kinds/meta/status_error.ts";
import type { Session } from "./session_cookie.ts";

export interface EndedSessionsOptions {
  /** A client that may write ConfigMaps in kube-system. */
  readonly client: Client;
  readonly accounts: Pick<Accounts, "endSession">;
  readonly clock: Clock;
  readonly log: Log;
  /** Aborted when the server stops. */
  readonly signal: AbortSignal;
}

/** Maps the ID of each ended session to the time at which its cookie expires, in Unix milliseconds. */
const endedSessionsMap = { namespace: "kube-system", name: "wherry-ended-sessions" } as const;
/** With this key, the ConfigMap ends every session that expires no later than the value. */
const allUntilKey = "all-until";
export const maxEndedSessions = 2000;
const storeWaitMs = 3000;
const retryMs = 5000;

type Entries = Readonly<Record<string, string>>;

export class EndedSessions {
  readonly #options: EndedSessionsOptions;
  /** The IDs of the sessions that have ended on this server, and that the store does not know of yet. */
  readonly #unstored = new Set<string>();

  constructor(options: EndedSessionsOptions) {
    this.#options = options;
  }

  /** Ends the session on this server at once. The others follow when the store has it, which needs a quorum. */
  async end(session: Session): Promise<void> {
    this.#unstored.add(session.id);
    await withinTime(this.#options.clock, storeWaitMs, this.#storeEventually(session));
  }

  /** Reads this server's copy of the store, which needs no quorum. */
  async has({ id, endsMs }: Session): Promise<boolean> {
    if (this.#unstored.has(id)) return true;
    const { namespace, name } = endedSessionsMap;
    const selector = { namespace, fieldSelector: `metadata.name=${name}`, resourceVersion: "0" };
    const entries = (await this.#options.client.list(configMapKind, selector)).items[0]?.data ?? {};
    return entries[id] !== undefined || endsMs <= Number(entries[allUntilKey] ?? 0);
  }

  async #storeEventually(session: Session): Promise<void> {
    const { accounts, clock, log, signal } = this.#options;
    while (!signal.aborted && clock.now() < session.endsMs) {
      try {
        if (!(await accounts.endSession(session.token))) await this.#addEntry(session);
        break;
      } catch (error) {
        log.warn("cannot store a sign-out; retrying", { error: describeError(error) });
        await sleep(clock, retryMs, signal);
      }
    }
    this.#unstored.delete(session.id);
  }

  #addEntry(session: Session): Promise<void> {
    const { client, clock } = this.#options;
    return retryOnConflict(async () => {
      const stored = await client.get(configMapKind, endedSessionsMap).catch(ignoreNotFound);
      const data = withEndedSession(stored?.data ?? {}, session, clock.now());
      if (stored === undefined) {
        await client.create(configMapKind, { metadata: { ...endedSessionsMap }, data });
        return;
      }
      const { resourceVersion } = stored.metadata;
      await client.update(configMapKind, { metadata: { ...endedSessionsMap, resourceVersion }, data });
    }, 10);
  }
}

/** If there are too many entries, the oldest become one, which also ends the open sessions that are as old. */
export function withEndedSession(
  entries: Entries,
  { id, endsMs }: Pick<Session, "id" | "endsMs">,
  nowMs: number,
): Entries {
  const { [allUntilKey]: allUntil = "0", ...sessions } = entries;
  const newestFirst = Object.entries({ ...sessions, [id]: String(endsMs) })
    .filter(([, expiry]) => Number(expiry) > nowMs)
    .sort(([, a], [, b]) => Number(b) - Number(a));
  const kept = Object.fromEntries(newestFirst.slice(0, maxEndedSessions));
  const allUntilMs = Math.max(Number(allUntil), Number(newestFirst[maxEndedSessions]?.[1] ?? 0));
  return allUntilMs > nowMs ? { ...kept, [allUntilKey]: String(allUntilMs) } : kept;
}
