/** Sends the same random requests to the embedded store and to a real etcd, and compares the responses. */
import { afterAll, afterEach, expect, setDefaultTimeout, test } from "bun:test";
import { realClock } from "../../env/real/clock.ts";
import { SimulatedDisk } from "../../sim/devices/disk.ts";
import { SeededRandom } from "../../sim/random.ts";
import { openEmbeddedStore } from "../embedded_store.ts";
import {
  type Compare,
  type KeyRange,
  type Operation,
  type RangeRequest,
  type Store,
  StoreError,
  type TxnRequest,
} from "../store.ts";
import { openEtcdStore } from "./client/store.ts";
import { EtcdPool, realDependencies } from "./etcd.test_support.ts";

setDefaultTimeout(30_000);

const etcdPool = new EtcdPool();
afterAll(() => etcdPool.dispose());
const cleanups: (() => Promise<void>)[] = [];
afterEach(async () => {
  for (const cleanup of cleanups.splice(0).reverse()) await cleanup();
});

const bytes = (text: string) => new TextEncoder().encode(text);
const everyKey = { key: Uint8Array.of(0), end: Uint8Array.of(0) };

/** Generates random requests over a few keys, so that they conflict. */
class RequestGenerator {
  readonly #random: SeededRandom;
  /** The stores' approximate current revision. */
  revision = 1;

  constructor(seed: number) {
    this.#random = new SeededRandom(seed);
  }

  randomBelow(limit: number): number {
    return Math.floor(this.#random.fraction() * limit);
  }

  pick<T>(...from: readonly T[]): T {
    const chosen = from[this.randomBelow(from.length)];
    if (chosen === undefined) throw new Error("nothing to choose from");
    return chosen;
  }

  listOf<T>(max: number, make: () => T): T[] {
    return Array.from({ length: this.randomBelow(max + 1) }, make);
  }

  key(): Uint8Array {
    return bytes(this.pick("a", "b", "c", "d", "da", "db"));
  }

  range(): KeyRange {
    if (this.randomBelow(2) === 0) return { key: this.key() };
    return { key: this.key(), end: this.key() };
  }

  wideRange(): KeyRange {
    return this.pick<KeyRange>(this.range(), everyKey, { key: this.key(), end: Uint8Array.of(0) });
  }

  recentRevision(): number {
    // Occasionally a future revision.
    return Math.max(0, this.revision - this.randomBelow(8) + (this.randomBelow(12) === 0 ? 2 : 0));
  }

  lease(): bigint {
    return BigInt(1 + this.randomBelow(3));
  }

  rangeRequest(): RangeRequest {
    const oneIn = (chance: number) => this.randomBelow(chance) === 0;
    return {
      ...this.wideRange(),
      ...(oneIn(4) && { revision: this.recentRevision() }),
      ...(oneIn(3) && { limit: this.randomBelow(4) }),
      ...(oneIn(6) && { keysOnly: true }),
      ...(oneIn(6) && { countOnly: true }),
      ...(oneIn(3) && {
        sort: {
          by: this.pick("key", "version", "create", "mod", "value"),
          order: this.pick("ascend", "descend"),
        },
      }),
      ...(oneIn(5) && { minModRevision: this.recentRevision() }),
      ...(oneIn(5) && { maxModRevision: this.recentRevision() }),
      ...(oneIn(5) && { minCreateRevision: this.recentRevision() }),
      ...(oneIn(5) && { maxCreateRevision: this.recentRevision() }),
    };
  }

  compare(): Compare {
    const common = { ...this.wideRange(), result: this.pick("=", "!=", "<", ">") } as const;
    return this.pick<() => Compare>(
      () => ({ ...common, target: "version", operand: this.randomBelow(3) }),
      () => ({ ...common, target: "create", operand: this.recentRevision() }),
      () => ({ ...common, target: "mod", operand: this.recentRevision() }),
      () => ({ ...common, target: "value", operand: bytes(String(this.randomBelow(3))) }),
      () => ({ ...common, target: "lease", operand: BigInt(this.randomBelow(3)) }),
    )();
  }

  operation(depth: number): Operation {
    return this.pick<() => Operation>(
      () => ({ type: "range", request: this.rangeRequest() }),
      () => ({
        type: "put",
        key: this.key(),
        value: bytes(String(this.randomBelow(4))),
        previous: this.randomBelow(2) === 0,
      }),
      () => ({ type: "put", key: this.key(), value: bytes(String(this.randomBelow(4))) }),
      () => ({ type: "put", key: this.key(), value: bytes("leased"), lease: this.lease() }),
      () => ({
        type: "put",
        key: this.key(),
        value: bytes(""),
        ...this.pick<object>({ ignoreValue: true }, { ignoreLease: true }, { ignoreValue: true, ignoreLease: true }),
      }),
      () => ({ type: "deleteRange", ...this.range(), previous: this.randomBelow(2) === 0 }),
      () => (depth > 2 ? { type: "deleteRange", key: this.key() } : { type: "txn", request: this.txn(depth + 1) }),
    )();
  }

  txn(depth = 0): TxnRequest {
    return {
      compare: this.listOf(2, () => this.compare()),
      success: this.listOf(3, () => this.operation(depth)),
      failure: this.listOf(3, () => this.operation(depth)),
    };
  }
}

/** Awaits a request, and returns its response or error code in a form that can be compared. */
async function outcomeOf(work: Promise<unknown>): Promise<unknown> {
  try {
    return normalize(await work);
  } catch (error) {
    if (error instanceof StoreError) return `refused: ${error.code}`;
    throw error;
  }
}

function normalize(value: unknown): unknown {
  if (value instanceof Uint8Array) return Buffer.from(value).toString("latin1");
  if (typeof value === "bigint") return `${value}n`;
  if (Array.isArray(value)) return value.map(normalize);
  if (typeof value !== "object" || value === null) return value;
  const entries = Object.entries(value).filter(([name, field]) => {
    // Ignore a transaction response's revision, which is redundant in nested transactions.
    if (name === "revision" && "succeeded" in value) return false;
    return field !== undefined;
  });
  // Compare only the public fields, because the embedded store's key-value objects also have internal ones.
  if (value.constructor !== Object && "key" in value && "modRevision" in value) {
    const kv = Object.fromEntries(
      ["key", "value", "createRevision", "modRevision", "version", "lease"].map((name) => [
        name,
        Reflect.get(value, name),
      ]),
    );
    return normalize(kv);
  }
  return Object.fromEntries(entries.map(([name, field]) => [name, normalize(field)]));
}

async function watchHistory(store: Store, startRevision: number, upTo: number): Promise<unknown[]> {
  const batches: unknown[] = [];
  await new Promise<void>((resolve, reject) => {
    const watch = store.watch(
      { ...everyKey, startRevision, previous: true },
      {
        events: (revision, events) => {
          batches.push(normalize({ revision, events }));
          if (revision < upTo) return;
          watch.cancel();
          resolve();
        },
        ended: reject,
      },
    );
  });
  return batches;
}

for (const seed of [1, 2, 3])
  test.skipIf(Bun.which("etcd") === null)(
    `random requests get the same responses as from etcd, seed ${seed} (needs etcd)`,
    async () => {
      const etcd = await etcdPool.take();
      cleanups.push(() => etcd.dispose());
      const random = new SeededRandom(seed);
      const disk = new SimulatedDisk({ random });
      const etcdStore = await openEtcdStore({
        ...realDependencies,
        endpoints: [etcd.url],
        name: "test",
        compaction: "off",
      });
      cleanups.push(() => etcdStore.close());
      const embeddedStore = await openEmbeddedStore({
        ...realDependencies,
        clock: realClock,
        disk,
        directory: "/data",
        compaction: "off",
      });
      cleanups.push(() => embeddedStore.close());
      const requests = new RequestGenerator(seed);
      let compactRevision = 0;
      let rejectedCount = 0;
      const runOnBoth = async (context: unknown, work: (store: Store) => Promise<unknown>) => {
        const etcdOutcome = await outcomeOf(work(etcdStore));
        const embeddedOutcome = await outcomeOf(work(embeddedStore));
        expect({ context, outcome: embeddedOutcome }).toEqual({ context, outcome: etcdOutcome });
        if (typeof etcdOutcome === "string") rejectedCount++;
        requests.revision = embeddedStore.status().revision;
        expect(etcdStore.status().revision).toBeLessThanOrEqual(requests.revision);
        return etcdOutcome;
      };
      for (let step = 0; step < 600; step++) {
        const roll = requests.randomBelow(20);
        if (roll < 12) {
          const request = requests.txn();
          await runOnBoth({ step, txn: normalize(request) }, (store) => store.txn(request));
        } else if (roll < 16) {
          const request = requests.rangeRequest();
          await runOnBoth({ step, range: normalize(request) }, (store) => store.range(request));
        } else if (roll === 16) {
          const id = requests.lease();
          await runOnBoth({ step, grant: `${id}` }, (store) => store.leaseGrant(3600, id));
        } else if (roll === 17) {
          const id = requests.lease();
          await runOnBoth({ step, revoke: `${id}` }, (store) => store.leaseRevoke(id));
        } else if (roll === 18) {
          const id = requests.lease();
          await runOnBoth({ step, lease: `${id}` }, async (store) => {
            const { keys, grantedSeconds } = await store.leaseTimeToLive(id);
            return { grantedSeconds, keys: keys.map((key) => Buffer.from(key).toString()).sort() };
          });
          await runOnBoth({ step, leases: true }, (store) => store.leaseList());
        } else if (requests.randomBelow(4) === 0) {
          const revision = Math.max(1, requests.recentRevision() - 3);
          if ((await runOnBoth({ step, compact: revision }, (store) => store.compact(revision))) === undefined)
            compactRevision = Math.max(compactRevision, revision);
        }
      }
      // Check that the generator produced enough failures and enough successful writes.
      expect(rejectedCount).toBeGreaterThan(30);
      expect(requests.revision).toBeGreaterThan(80);
      const from = compactRevision + 1;
      const finalTxn = {
        ...new RequestGenerator(0).txn(),
        compare: [],
        success: [{ type: "put", key: bytes("z"), value: bytes("") }],
      } as const;
      const { revision } = await etcdStore.txn(finalTxn);
      await embeddedStore.txn(finalTxn);
      expect(await watchHistory(embeddedStore, from, revision)).toEqual(await watchHistory(etcdStore, from, revision));
    },
  );
