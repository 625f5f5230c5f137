/** Generates and runs the random operations of a store test client. Works in both virtual and real time. */
import type { Store, Operation as StoreOperation, WatchEvent } from "../../../store/store.ts";
import { StoreError } from "../../../store/store.ts";
import type { SeededRandom } from "../../random.ts";
import type { Action, Change, ObservedValue, Operation, Outcome } from "./history.ts";

const keys = ["a", "b", "c", "d", "e"] as const;
/** These keys are written with a lease, so they may expire. */
export const leasedKeys = ["x", "y"] as const;

const encoder = new TextEncoder();
const decoder = new TextDecoder();
const bytes = (text: string) => encoder.encode(text);
export const textOf = (value: Uint8Array) => decoder.decode(value);
export const allKeysRange = { key: Uint8Array.of(0), end: Uint8Array.of(0) };

/** Picks a random action. `seenRevisions` has the last mod revision that this client saw for each key. */
export function chooseAction(
  random: SeededRandom,
  seenRevisions: ReadonlyMap<string, number>,
  nextUnusedValue: () => string,
): Action {
  const key = random.pick(keys);
  const change = (changedKey: string): Change => ({ key: changedKey, value: nextUnusedValue() });
  const roll = random.below(10);
  if (roll < 3) return { type: "write", changes: [change(key)] };
  if (roll === 3) return { type: "write", changes: [{ key, value: undefined }] };
  if (roll === 4) return { type: "write", changes: keys.slice(0, 3).map(change) };
  if (roll === 5) return { type: "write", changes: [change(random.pick(leasedKeys))] };
  if (roll < 8) return { type: "compareAndSwap", key, expected: seenRevisions.get(key) ?? 0, changes: [change(key)] };
  return { type: "read", keys: roll === 8 ? [key] : [...keys] };
}

export interface ExecuteOptions {
  readonly nowMs: () => number;
  readonly leaseSeconds: () => number;
}

/** Runs the action against the store. Returns undefined if the outcome is unknown. */
export async function executeAction(
  store: Pick<Store, "range" | "txn" | "leaseGrant">,
  action: Action,
  { nowMs, leaseSeconds }: ExecuteOptions,
): Promise<Outcome | undefined> {
  try {
    if (action.type === "read") {
      const range =
        action.keys.length === 1 && action.keys[0] !== undefined ? { key: bytes(action.keys[0]) } : allKeysRange;
      const { revision, kvs } = await store.range(range);
      const seen = new Map(
        kvs.map((kv): [string, ObservedValue] => [
          textOf(kv.key),
          { value: textOf(kv.value), modRevision: kv.modRevision },
        ]),
      );
      return { type: "done", returnedMs: nowMs(), revision, seen };
    }
    const isLeased = action.changes.some(({ key }) => leasedKeys.some((leased) => leased === key));
    const lease = isLeased ? (await store.leaseGrant(leaseSeconds())).id : 0n;
    const success = action.changes.map(
      ({ key, value }): StoreOperation =>
        value === undefined
          ? { type: "deleteRange", key: bytes(key) }
          : { type: "put", key: bytes(key), value: bytes(value), lease },
    );
    const swap = action.type === "compareAndSwap" ? action : undefined;
    const { revision, succeeded } = await store.txn({
      compare: swap === undefined ? [] : [{ key: bytes(swap.key), target: "mod", result: "=", operand: swap.expected }],
      success,
      failure: [],
    });
    return { type: "done", returnedMs: nowMs(), revision, succeeded };
  } catch (error) {
    if (!(error instanceof StoreError)) throw error;
    return error.code === "Unavailable" ? undefined : { type: "refused", returnedMs: nowMs() };
  }
}

/** Updates the client's known revisions from a response. */
export function updateSeenRevisions(seenRevisions: Map<string, number>, { action, outcome }: Operation): void {
  if (outcome?.type !== "done") return;
  if (action.type === "read")
    for (const key of action.keys) seenRevisions.set(key, outcome.seen?.get(key)?.modRevision ?? 0);
  else if (outcome.succeeded !== false)
    for (const { key, value } of action.changes) seenRevisions.set(key, value === undefined ? 0 : outcome.revision);
}

export function changesOf(events: readonly WatchEvent[]): Change[] {
  return events.map(({ type, kv }) => ({ key: textOf(kv.key), value: type === "put" ? textOf(kv.value) : undefined }));
}
