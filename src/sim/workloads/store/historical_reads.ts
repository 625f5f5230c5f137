/** Generates and checks reads at old revisions while the history is being compacted. */
import { type KeyValue, type RangeRequest, StoreError } from "../../../store/store.ts";
import type { SeededRandom } from "../../random.ts";
import { broken } from "../../violation.ts";
import { everything, textOf } from "./client.ts";
import type { Change, History } from "./history.ts";

/** A key as it was at some revision. */
interface PastKey {
  readonly key: string;
  readonly value: string;
  readonly create: number;
  readonly mod: number;
  readonly version: number;
}

/** The history as the first of all watchers was told of it; all others are compared with it in the end. */
export class KnownHistory {
  readonly #revisions: { readonly revision: number; readonly changes: readonly Change[] }[] = [];

  get revisions(): History {
    return this.#revisions;
  }

  /** The newest revision up to which all is known; 1: nothing is. */
  get newest(): number {
    return this.#revisions.length + 1;
  }

  /** What a watcher was told. */
  learn(revision: number, changes: readonly Change[]): void {
    if (revision === this.newest + 1) this.#revisions.push({ revision, changes });
  }

  /** The keys of a revision that is known, in order. */
  at(revision: number): PastKey[] {
    const keys = new Map<string, PastKey>();
    for (const { revision: mod, changes } of this.#revisions.slice(0, revision - 1))
      for (const { key, value } of changes) {
        const before = keys.get(key);
        if (value === undefined) keys.delete(key);
        else keys.set(key, { key, value, create: before?.create ?? mod, mod, version: (before?.version ?? 0) + 1 });
      }
    return [...keys.values()].sort((a, b) => (a.key < b.key ? -1 : 1));
  }
}

/** A range of the past: the revision, mostly an order, sometimes a limit; now and then without asking the quorum. */
export function chooseHistoricalRead(
  random: SeededRandom,
  newest: number,
): RangeRequest & { readonly revision: number } {
  const by = random.pick(["key", "version", "create", "mod", "value"] as const);
  return {
    ...everything,
    revision: Math.max(1, newest - random.below(60)),
    sort: { by, order: random.pick(["ascend", "descend"] as const) },
    limit: random.pick([0, 0, 1, 3]),
    serializable: random.chance(0.3),
  };
}

/** What the answer to such a range must be, one line a key. */
export function expectedHistoricalRead(known: KnownHistory, { revision = 0, sort, limit = 0 }: RangeRequest): string[] {
  const keys = known.at(revision);
  const sign = sort?.order === "descend" ? -1 : 1;
  const by = sort?.by ?? "key";
  keys.sort((a, b) => sign * (a[by] < b[by] ? -1 : a[by] > b[by] ? 1 : 0));
  return (limit > 0 ? keys.slice(0, limit) : keys).map(lineOf);
}

/** An answered key as `expectedHistoricalRead` has it. */
export function lineOfKey({ key, value, createRevision, modRevision, version }: KeyValue): string {
  return lineOf({ key: textOf(key), value: textOf(value), create: createRevision, mod: modRevision, version });
}

function lineOf({ key, value, create, mod, version }: PastKey): string {
  return `${key}=${value} created ${create} changed ${mod} version ${version}`;
}

/**
 * A read of the past was refused. `compacted`: the newest revision to which anybody has asked to compact so far. Throws Violation when what
 * it asked for must be there.
 */
export function checkRejectedRead(error: unknown, request: RangeRequest, compacted: number): void {
  if (!(error instanceof StoreError)) throw error;
  const { revision = 0, serializable = false } = request;
  if (error.code === "FutureRevision" && !serializable)
    broken(`revision ${revision} was delivered to a watcher, but was rejected as a future revision`);
  if (error.code !== "Compacted") return;
  const { compactRevision = 0 } = error;
  if (compactRevision <= revision || compactRevision > compacted)
    broken(
      `revision ${revision} was rejected as compacted to ${compactRevision}, but the highest requested compaction is ${compacted}`,
    );
}
