/**
 * Checks that the observations of clients and watchers are strictly serialisable.
 *
 * General checkers such as Knossos and Porcupine must search for a valid order of the writes. Here the order is already
 * known, because every response has a revision, and the store's history lists the changes of each revision. So this
 * module only checks that:
 * - every client saw the writes in that order
 * - the order is consistent with real time
 * - no acknowledged write is missing
 */
import { throwViolation } from "../../violation.ts";

/** A change of one key. `value` is undefined for a delete. */
export interface Change {
  readonly key: string;
  readonly value: string | undefined;
}

/** A key as a reader saw it. */
export interface ObservedValue {
  readonly value: string;
  readonly modRevision: number;
}

export type Action =
  /** All changes are in one transaction. Values are never reused. */
  | { readonly type: "write"; readonly changes: readonly Change[] }
  /** Applies `changes` only if the key's mod revision equals `expected`. An absent key has mod revision 0. */
  | {
      readonly type: "compareAndSwap";
      readonly key: string;
      readonly expected: number;
      readonly changes: readonly Change[];
    }
  | { readonly type: "read"; readonly keys: readonly string[] };

export interface Operation {
  readonly client: string;
  readonly action: Action;
  readonly invokedMs: number;
  /** Undefined if the client got no response, or if the response did not show whether the operation took effect. */
  outcome: Outcome | undefined;
}

export type Outcome =
  | { readonly type: "refused"; readonly returnedMs: number }
  | {
      readonly type: "done";
      readonly returnedMs: number;
      readonly revision: number;
      /** Set for a compareAndSwap. */
      readonly succeeded?: boolean;
      /** The keys that a read returned. */
      readonly seen?: ReadonlyMap<string, ObservedValue>;
    };

/** The events that one watcher received, from revision `from` on. */
export interface WatchRecord {
  readonly watcher: string;
  readonly from: number;
  readonly events: { readonly revision: number; readonly changes: readonly Change[] }[];
}

/** Consecutive revisions. They start at 2, because an empty store is at revision 1. */
export type History = readonly { readonly revision: number; readonly changes: readonly Change[] }[];

const show = (value: unknown) => JSON.stringify(value);

/** Throws a Violation if any observation contradicts the history. `leasedKeys` lists the keys that may expire. */
export function checkHistory(
  history: History,
  operations: readonly Operation[],
  watchRecords: readonly WatchRecord[],
  leasedKeys: ReadonlySet<string>,
): void {
  history.forEach(({ revision }, index) => {
    if (revision !== index + 2) throwViolation(`the history has revision ${revision} where ${index + 2} belongs`);
  });
  checkWrites(history, operations, leasedKeys);
  checkRealTimeOrder(operations);
  checkResponses(history, operations);
  for (const each of watchRecords) checkWatch(history, each);
}

/**
 * Checks that every change was requested and happened once, that acknowledged writes are present, and that rejected
 * writes are not.
 */
function checkWrites(history: History, operations: readonly Operation[], leasedKeys: ReadonlySet<string>): void {
  const writers = new Map<string, Operation>();
  const deletedKeys = new Set<string>();
  for (const operation of operations) {
    if (operation.action.type === "read") continue;
    for (const { key, value } of operation.action.changes) {
      if (value === undefined) deletedKeys.add(key);
      else writers.set(value, operation);
    }
  }
  const revisionByValue = new Map<string, number>();
  for (const { revision, changes } of history)
    for (const { key, value } of changes) {
      if (value === undefined) {
        if (!deletedKeys.has(key) && !leasedKeys.has(key))
          throwViolation(`revision ${revision} deleted ${key}, but no client requested that`);
        continue;
      }
      const writer = writers.get(value);
      if (writer === undefined) throwViolation(`revision ${revision} has ${key}=${value}, which no client wrote`);
      if (revisionByValue.has(value))
        throwViolation(
          `${key}=${value} was written at revision ${revisionByValue.get(value)} and again at ${revision}`,
        );
      revisionByValue.set(value, revision);
      if (writer?.outcome?.type === "refused")
        throwViolation(`${key}=${value} was rejected, but exists at revision ${revision}`);
    }
  for (const { action, outcome } of operations) {
    if (outcome?.type !== "done" || action.type === "read" || outcome.succeeded === false) continue;
    const entry = history[outcome.revision - 2];
    for (const { key, value } of action.changes) {
      const found = entry?.changes.some((change) => change.key === key && change.value === value);
      // Deleting an absent key changes nothing.
      if (found !== true && value !== undefined)
        throwViolation(
          `${key}=${value} was acknowledged at revision ${outcome.revision}, which has ${show(entry?.changes)}`,
        );
    }
  }
}

/** Checks real-time order: an operation sees every operation that completed before it started. */
function checkRealTimeOrder(operations: readonly Operation[]): void {
  const completions = operations
    .flatMap(({ outcome }) =>
      outcome?.type === "done" ? [{ at: outcome.returnedMs, revision: outcome.revision }] : [],
    )
    .sort((a, b) => a.at - b.at);
  const operationsByStart = operations
    .flatMap((operation) => (operation.outcome?.type === "done" ? [operation] : []))
    .sort((a, b) => a.invokedMs - b.invokedMs);
  let next = 0;
  let newestRevision = 0;
  for (const { client, action, invokedMs, outcome } of operationsByStart) {
    for (
      let completion = completions[next];
      completion !== undefined && completion.at < invokedMs;
      completion = completions[++next]
    )
      newestRevision = Math.max(newestRevision, completion.revision);
    if (outcome?.type !== "done") continue;
    if (outcome.revision < newestRevision)
      throwViolation(
        `${client} began ${show(action)} at ${invokedMs} ms, when revision ${newestRevision} had been answered, and was told revision ${outcome.revision}`,
      );
  }
}

/** Checks that each response matches the state at its revision. */
function checkResponses(history: History, operations: readonly Operation[]): void {
  const byRevision = operations
    .filter(({ outcome }) => outcome?.type === "done")
    .sort((a, b) => revisionOf(a) - revisionOf(b));
  const state = new Map<string, ObservedValue>();
  let index = 0;
  const advanceStateTo = (revision: number) => {
    for (let step = history[index]; step !== undefined && step.revision <= revision; step = history[++index])
      for (const { key, value } of step.changes) {
        if (value === undefined) state.delete(key);
        else state.set(key, { value, modRevision: step.revision });
      }
  };
  // Check each response in revision order. A compare-and-swap that succeeded at revision N tested the state at N - 1.
  for (const { action, outcome } of byRevision) {
    if (outcome?.type !== "done") continue;
    if (action.type === "compareAndSwap") {
      const hasSucceeded = outcome.succeeded === true;
      advanceStateTo(hasSucceeded ? outcome.revision - 1 : outcome.revision);
      // Find the mod revision that the compare-and-swap tested. If the swap succeeded, look it up in the history,
      // because `state` may already include the swap's own write. That happens if a read at the same revision was
      // checked first.
      const comparedRevision = hasSucceeded
        ? modRevisionAt(history, action.key, outcome.revision - 1)
        : (state.get(action.key)?.modRevision ?? 0);
      if ((comparedRevision === action.expected) !== hasSucceeded)
        throwViolation(
          `a compare of ${action.key} with revision ${action.expected} ${hasSucceeded ? "held" : "did not hold"} at ${outcome.revision}, where it was ${comparedRevision}`,
        );
    }
    advanceStateTo(outcome.revision);
    for (const key of action.type === "read" ? action.keys : []) {
      const returned = outcome.seen?.get(key);
      const actual = state.get(key);
      if (returned?.value !== actual?.value || returned?.modRevision !== actual?.modRevision)
        throwViolation(
          `a read at revision ${outcome.revision} saw ${key} as ${show(returned)}, it was ${show(actual)}`,
        );
    }
  }
}

function revisionOf({ outcome }: Operation): number {
  return outcome?.type === "done" ? outcome.revision : 0;
}

/** Returns the key's mod revision as of `revision`, or 0 if the key was absent. */
function modRevisionAt(history: History, key: string, revision: number): number {
  for (let index = Math.min(revision - 2, history.length - 1); index >= 0; index--) {
    const change = history[index]?.changes.find((candidate) => candidate.key === key);
    if (change !== undefined) return change.value === undefined ? 0 : index + 2;
  }
  return 0;
}

/**
 * Checks that a watch has no gaps, repeats, reordering or invented events. The watch need not have reached the last
 * revision.
 */
function checkWatch(history: History, { watcher, from, events }: WatchRecord): void {
  events.forEach(({ revision, changes }, index) => {
    if (revision !== from + index)
      throwViolation(`${watcher} received revision ${revision} where ${from + index} belongs`);
    const actualChanges = history[revision - 2]?.changes;
    if (show(changes) !== show(actualChanges))
      throwViolation(
        `${watcher} was told that revision ${revision} was ${show(changes)}, it was ${show(actualChanges)}`,
      );
  });
}
