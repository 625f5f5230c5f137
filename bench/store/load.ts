/** A closed-loop load generator: each client sends its next operation when the previous one completes. */
import { Histogram } from "../histogram.ts";

export const operationNames = ["put", "get", "range", "txn", "watch"] as const;
export type OperationName = (typeof operationNames)[number];

export const valueBytes = 512;
/** How many keys one range reads. */
export const rangeKeys = 100;
/** What a watcher looks at, and what is written for it. */
export const watchPrefix = "/registry/events/";

export interface LoadRequest {
  readonly operation: OperationName;
  /** Of this process: closed loops, or watchers. */
  readonly clients: number;
  /** Of this process, over which the clients are spread. */
  readonly connections: number;
  /** Names this process apart from others: who updates, updates keys of its own. */
  readonly process: number;
  readonly processes: number;
  /** How many keys there are. */
  readonly keys: number;
}

export interface LoadResult {
  /** Operations; of watch: events that arrived. */
  readonly done: number;
  readonly seconds: number;
  readonly times: readonly number[];
  /** Of the process that made the load. */
  readonly cpuSeconds: number;
}

/** What a client of a store does. `client` counts from 0, `turn` from 0 for each client. Rejects when it goes wrong. */
export interface Target {
  put(client: number, key: Uint8Array, value: Uint8Array): Promise<void>;
  get(client: number, key: Uint8Array): Promise<void>;
  /** `rangeKeys` keys from `key` on. */
  range(client: number, key: Uint8Array, end: Uint8Array): Promise<void>;
  /** Writes when the key was last changed at `revision`, 0: when it is not there; the new revision, or the present one negated. */
  update(client: number, key: Uint8Array, value: Uint8Array, revision: number): Promise<number>;
  /** Resolves when the watch stands. */
  watch(client: number, prefix: Uint8Array, end: Uint8Array, event: (value: Uint8Array) => void): Promise<void>;
  /** Ends watches and connections. */
  close(): void;
}

const encoder = new TextEncoder();

/** As Kubernetes names them. */
export function keyOf(at: number): Uint8Array {
  return encoder.encode(`/registry/pods/default/pod-${String(at).padStart(8, "0")}`);
}

/** Writes `count` keys once, a hundred at a time. */
export async function fillKeys(target: Target, count: number, keyAt = keyOf): Promise<void> {
  const value = crypto.getRandomValues(new Uint8Array(valueBytes));
  for (let from = 0; from < count; from += 100)
    await Promise.all(Array.from({ length: 100 }, (_, at) => target.put(at, keyAt(from + at), value)));
}

/** Where a range that begins with `prefix` ends. */
export function endOfPrefix(prefix: Uint8Array): Uint8Array {
  const end = prefix.slice();
  end[end.length - 1] = (end[end.length - 1] ?? 0) + 1;
  return end;
}

/** Runs for `seconds`; rejects with the first thing that went wrong. */
export type Load = (seconds: number) => Promise<Omit<LoadResult, "cpuSeconds">>;

/** Connects, and opens what the load needs. */
export async function prepareLoad(target: Target, request: LoadRequest): Promise<Load> {
  return request.operation === "watch" ? prepareFanOut(target, request) : closedLoops(target, request);
}

function closedLoops(target: Target, request: LoadRequest): Load {
  const { clients, process: self, processes, keys: keyCount } = request;
  const value = crypto.getRandomValues(new Uint8Array(valueBytes));
  const keys = Array.from({ length: keyCount }, (_, at) => keyOf(at));
  const anyKey = () => Math.floor(Math.random() * keyCount);
  const key = (at: number) => keys[at] ?? keyOf(at);
  const revisions = new Map<number, number>();
  const own = Math.floor(keyCount / processes / clients);

  const once = async (client: number): Promise<void> => {
    switch (request.operation) {
      case "put":
        return target.put(client, key(anyKey()), value);
      case "get":
        return target.get(client, key(anyKey()));
      case "range": {
        const from = Math.floor(Math.random() * (keyCount - rangeKeys));
        return target.range(client, key(from), key(from + rangeKeys));
      }
      default: {
        // Keys of its own, so that each compare holds but the first.
        const at = (self * clients + client) * own + Math.floor(Math.random() * own);
        const known = revisions.get(at) ?? 0;
        const revision = await target.update(client, key(at), value, known);
        revisions.set(at, Math.abs(revision));
      }
    }
  };

  return async (seconds) => {
    const times = new Histogram();
    let done = 0;
    let failed = false;
    const from = performance.now();
    const until = from + seconds * 1000;
    const loop = async (client: number) => {
      let start = performance.now();
      while (start < until && !failed) {
        await once(client);
        const end = performance.now();
        times.add(end - start);
        done++;
        start = end;
      }
    };
    try {
      await Promise.all(Array.from({ length: clients }, (_, client) => loop(client)));
    } finally {
      failed = true;
    }
    return { done, seconds: (performance.now() - from) / 1000, times: times.toJSON() };
  };
}

/** One writer, and watchers who all see what it writes: the next write comes when the last of them has seen the one before. */
async function prepareFanOut(target: Target, request: LoadRequest): Promise<Load> {
  const { clients: watchers } = request;
  const prefix = encoder.encode(`${watchPrefix}${request.process}/`);
  let seen = (_number: number) => {};
  for (let watcher = 0; watcher < watchers; watcher++)
    await target.watch(watcher, prefix, endOfPrefix(prefix), (value) =>
      seen(new DataView(value.buffer, value.byteOffset).getUint32(0)),
    );
  const key = encoder.encode(`${watchPrefix}${request.process}/a`);
  const value = crypto.getRandomValues(new Uint8Array(valueBytes));
  let number = 0;
  return async (seconds) => {
    const times = new Histogram();
    let done = 0;
    const from = performance.now();
    while (performance.now() - from < seconds * 1000) {
      const present = ++number;
      new DataView(value.buffer).setUint32(0, present);
      let missing = watchers;
      const start = performance.now();
      const everybody = new Promise<void>((resolve) => {
        seen = (which) => {
          if (which !== present) return;
          times.add(performance.now() - start);
          done++;
          if (--missing === 0) resolve();
        };
      });
      await target.put(0, key, value);
      await everybody;
    }
    return { done, seconds: (performance.now() - from) / 1000, times: times.toJSON() };
  };
}
