/** Generates and checks reads at old revisions while the history is being compacted. */
import { type KeyValue, type RangeRequest, StoreError } from "../../../store/store.ts";
import type { SeededRandom } from "../../random.ts";
import { throwViolation } from "../../violation.ts";
import { allKeysRange, textOf } from "./client.ts";
import type { Change, History } from "./history.ts";

/** A key as it was at some revision. `create` and `mod` are its create and mod revisions, as in etcd. */
interface HistoricalKeyValue {
  readonly key: string;
  readonly value: string;
  readonly create: number;
  readonly mod: number;
  readonly version: number;
}

/**
 * The store's history, built from watch events. Several watchers report each revision, and the first report is kept. At
 * the end of the test, each watcher's events are compared with this history.
 */
export class KnownHistory {
  readonly #revisions: { readonly revision: number; readonly changes: readonly Change[] }[] = [];

  get revisions(): History {
    return this.#revisions;
  }

  /** The newest revision up to which the history is complete. It starts at 1, the revision of an empty store. */
  get newestRevision(): number {
    return this.#revisions.length + 1;
  }

  /** Records a watch event, if it is for the next revision. */
  recordEvent(revision: number, changes: readonly Change[]): void {
    if (revision === this.newestRevision + 1) this.#revisions.push({ revision, changes });
  }

  /** Returns the keys at a known revision, sorted. */
  keysAt(revision: number): HistoricalKeyValue[] {
    const keys = new Map<string, HistoricalKeyValue>();
    for (const { revision: mod, changes } of this.#revisions.slice(0, revision - 1))
      for (const { key, value } of changes) {
        const previous = keys.get(key);
        if (value === undefined) keys.delete(key);
        else keys.set(key, { key, value, create: previous?.create ?? mod, mod, version: (previous?.version ?? 0) + 1 });
      }
    return [...keys.values()].sort((a, b) => (a.key < b.key ? -1 : 1));
  }
}

/**
 * Returns a random range request at an old revision, with a sort order. It may have a limit, and may be serializable.
 */
export function chooseHistoricalRead(
  random: SeededRandom,
  newestRevision: number,
): RangeRequest & { readonly revision: number } {
  const by = random.pick(["key", "version", "create", "mod", "value"] as const);
  return {
    ...allKeysRange,
    revision: Math.max(1, newestRevision - random.below(60)),
    sort: { by, order: random.pick(["ascend", "descend"] as const) },
    limit: random.pick([0, 0, 1, 3]),
    serializable: random.chance(0.3),
  };
}

/** Returns the expected response to a range request, with one line per key. */
export function expectedHistoricalRead(known: KnownHistory, { revision = 0, sort, limit = 0 }: RangeRequest): string[] {
  const keys = known.keysAt(revision);
  const sign = sort?.order === "descend" ? -1 : 1;
  const by = sort?.by ?? "key";
  keys.sort((a, b) => sign * (a[by] < b[by] ? -1 : a[by] > b[by] ? 1 : 0));
  return (limit > 0 ? keys.slice(0, limit) : keys).map(formatHistoricalKeyValue);
}

/**
 * Formats a key-value pair from the store's response, so that it can be compared with a line from
 * `expectedHistoricalRead`.
 */
export function formatKeyValue({ key, value, createRevision, modRevision, version }: KeyValue): string {
  return formatHistoricalKeyValue({
    key: textOf(key),
    value: textOf(value),
    create: createRevision,
    mod: modRevision,
    version,
  });
}

function formatHistoricalKeyValue({ key, value, create, mod, version }: HistoricalKeyValue): string {
  return `${key}=${value} created ${create} changed ${mod} version ${version}`;
}

/**
 * Throws a Violation if the store was wrong to reject this read. `maxCompactRevision` is the highest
 * revision to which a compaction has been requested.
 */
export function checkRejectedRead(error: unknown, request: RangeRequest, maxCompactRevision: number): void {
  if (!(error instanceof StoreError)) throw error;
  const { revision = 0, serializable = false } = request;
  if (error.code === "FutureRevision" && !serializable)
    throwViolation(`revision ${revision} was delivered to a watcher, but was rejected as a future revision`);
  if (error.code !== "Compacted") return;
  const { compactRevision = 0 } = error;
  if (compactRevision <= revision || compactRevision > maxCompactRevision)
    throwViolation(
      `revision ${revision} was rejected as compacted to ${compactRevision}, but the highest requested compaction is ${maxCompactRevision}`,
    );
}
