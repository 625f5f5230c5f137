import { describe, expect, test } from "bun:test";
import * as fc from "fast-check";
import { VirtualClock } from "../sim/clock.ts";
import { SimulatedDisk } from "../sim/devices/disk.ts";
import { SeededRandom } from "../sim/random.ts";
import { openEmbeddedStore } from "./embedded_store.ts";
import { silentLog } from "./log.test_support.ts";
import { type Operation, type Store, StoreError } from "./store.ts";

const bytes = (text: string) => new TextEncoder().encode(text);
const text = (value: Uint8Array) => new TextDecoder().decode(value);

interface Entry {
  readonly value: string;
  readonly create: number;
  readonly mod: number;
  readonly version: number;
}
type State = ReadonlyMap<string, Entry>;

/** A reference model that stores the full state of every revision. */
class Model {
  readonly states: State[] = [new Map(), new Map()];
  readonly events: string[] = [];
  compactRevision = 0;

  get revision(): number {
    return this.states.length - 1;
  }

  currentState(): State {
    return this.states[this.revision] ?? new Map();
  }

  change(steps: readonly Step[]): void {
    const state = new Map(this.currentState());
    const nextRevision = this.revision + 1;
    const events: string[] = [];
    for (const step of steps) {
      if (step.type === "put") {
        const before = state.get(step.key);
        const version = (before?.version ?? 0) + 1;
        state.set(step.key, { value: step.value, create: before?.create ?? nextRevision, mod: nextRevision, version });
        events.push(`${nextRevision} put ${step.key}=${step.value}`);
      } else {
        for (const key of [...state.keys()].filter((key) => key >= step.from && key < step.to).sort()) {
          state.delete(key);
          events.push(`${nextRevision} delete ${key}`);
        }
      }
    }
    if (events.length === 0) return;
    this.states.push(state);
    this.events.push(...events);
  }
}

type Step =
  | { readonly type: "put"; readonly key: string; readonly value: string }
  | { readonly type: "delete"; readonly from: string; readonly to: string };
// `back` is a number of revisions to subtract:
// - "compact" and "read" use the current revision minus `back`.
// - A transaction's `guard` expects the key's mod revision minus `back`, so the guard passes only if `back` is 0.
type Action =
  | {
      readonly type: "txn";
      readonly steps: readonly Step[];
      readonly guard: { readonly key: string; readonly back: number } | null;
    }
  | { readonly type: "compact"; readonly back: number }
  | { readonly type: "read"; readonly back: number; readonly limit: number }
  | { readonly type: "reopen" };

const key = fc.constantFrom("a", "a\u0001", "b", "ba", "c", "d", "é");
const step: fc.Arbitrary<Step> = fc.oneof(
  { weight: 4, arbitrary: fc.record({ type: fc.constant("put" as const), key, value: fc.string({ maxLength: 6 }) }) },
  { weight: 1, arbitrary: fc.record({ type: fc.constant("delete" as const), from: key, to: key }) },
);
const action: fc.Arbitrary<Action> = fc.oneof(
  {
    weight: 8,
    arbitrary: fc.record({
      type: fc.constant("txn" as const),
      steps: fc.array(step, { maxLength: 4 }),
      guard: fc.option(fc.record({ key, back: fc.nat(2) })),
    }),
  },
  { weight: 3, arbitrary: fc.record({ type: fc.constant("read" as const), back: fc.nat(6), limit: fc.nat(3) }) },
  { weight: 1, arbitrary: fc.record({ type: fc.constant("compact" as const), back: fc.nat(4) }) },
  { weight: 1, arbitrary: fc.constant({ type: "reopen" as const }) },
);

const toOperation = (modelStep: Step): Operation =>
  modelStep.type === "put"
    ? { type: "put", key: bytes(modelStep.key), value: bytes(modelStep.value) }
    : { type: "deleteRange", key: bytes(modelStep.from), end: bytes(modelStep.to) };

/**
 * Converts a model state to the rows that a range should return, sorted by key. String order differs from byte order
 * only beyond U+FFFF, which these keys do not use.
 */
const expectedRows = (state: State) =>
  [...state].sort(([a], [b]) => (a < b ? -1 : 1)).map(([name, e]) => [name, e.value, e.create, e.mod, e.version]);

describe("Keys, transactions, compaction and watches", () => {
  test("match a reference model for any sequence of operations and restarts", async () => {
    await fc.assert(
      fc.asyncProperty(fc.array(action, { maxLength: 40 }), async (actions) => {
        const disk = new SimulatedDisk({ random: new SeededRandom(1) });
        const open = () =>
          openEmbeddedStore({
            disk,
            clock: new VirtualClock(),
            random: new SeededRandom(2),
            log: silentLog,
            directory: "/data",
            segmentBytes: 8192,
            snapshotBytes: 600,
            compaction: "off",
          });
        let store: Store = await open();
        const model = new Model();
        const watchedEvents: string[] = [];
        const watchFrom = (startRevision: number) =>
          store.watch(
            { key: Uint8Array.of(0), end: Uint8Array.of(0), startRevision },
            {
              events: (revision, events) => {
                for (const { type, kv } of events)
                  watchedEvents.push(
                    `${revision} ${type} ${text(kv.key)}${type === "put" ? `=${text(kv.value)}` : ""}`,
                  );
              },
              ended: () => {},
            },
          );
        watchFrom(1);
        for (const nextAction of actions) {
          if (nextAction.type === "reopen") {
            await store.close();
            store = await open();
            watchFrom(model.revision + 1);
          } else if (nextAction.type === "compact") {
            const to = Math.max(1, model.revision - nextAction.back);
            const rejected = to <= model.compactRevision;
            const error = await store.compact(to).then(
              () => undefined,
              (thrown: unknown) => thrown,
            );
            expect(error instanceof StoreError ? error.code : error).toBe(rejected ? "Compacted" : undefined);
            if (!rejected) model.compactRevision = to;
          } else if (nextAction.type === "txn") {
            const putKeys = nextAction.steps.flatMap((s) => (s.type === "put" ? [s.key] : []));
            const hasDuplicateKey =
              new Set(putKeys).size < putKeys.length ||
              nextAction.steps.some(
                (s) => s.type === "delete" && putKeys.some((name) => name >= s.from && name < s.to),
              );
            const guard = nextAction.guard;
            const operand = guard === null ? 0 : (model.currentState().get(guard.key)?.mod ?? 0) - guard.back;
            const guardPasses = guard === null || guard.back === 0;
            if (operand < 0) continue;
            const result = await store
              .txn({
                compare: guard === null ? [] : [{ key: bytes(guard.key), target: "mod", result: "=", operand }],
                success: nextAction.steps.map(toOperation),
                failure: [],
              })
              .catch((error: StoreError) => error);
            if (result instanceof Error) {
              expect([result.code, hasDuplicateKey]).toEqual(["DuplicateKey", true]);
              continue;
            }
            expect([result.succeeded, hasDuplicateKey]).toEqual([guardPasses, false]);
            if (guardPasses) model.change(nextAction.steps);
            expect(result.revision).toBe(model.revision);
          } else {
            const revision = Math.max(1, model.revision - nextAction.back);
            const result = await store
              .range({ key: Uint8Array.of(0), end: Uint8Array.of(0), revision, limit: nextAction.limit })
              .catch((error: StoreError) => error);
            if (result instanceof Error) {
              expect([result.code, revision < model.compactRevision]).toEqual(["Compacted", true]);
              continue;
            }
            expect(revision).toBeGreaterThanOrEqual(model.compactRevision);
            const all = expectedRows(model.states[revision] ?? new Map());
            const limited = nextAction.limit > 0 ? all.slice(0, nextAction.limit) : all;
            expect(result.count).toBe(all.length);
            expect(result.more).toBe(limited.length < all.length);
            expect(
              result.kvs.map((kv) => [text(kv.key), text(kv.value), kv.createRevision, kv.modRevision, kv.version]),
            ).toEqual(limited);
          }
        }
        expect(watchedEvents).toEqual(model.events);
        await store.close();
      }),
      { numRuns: 150 },
    );
  }, 120_000);
});
