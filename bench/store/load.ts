/** A closed-loop load generator: each client sends its next operation when the previous one completes. */
import { Histogram } from "../histogram.ts";

export const operationNames = ["put", "get", "range", "txn", "watch"] as const;
export type OperationName = (typeof operationNames)[number];

export const valueBytes = 512;
/** How many keys one range reads. */
export const rangeKeys = 100;
/** The key prefix of the watch load. */
export const watchPrefix = "/registry/events/";

export interface LoadRequest {
  readonly operation: OperationName;
  /** The number of clients or watchers in this process. */
  readonly clients: number;
  /** The number of connections that this process spreads its clients over. */
  readonly connections: number;
  /** The index of this process. In the txn load, each process updates a separate range of keys. */
  readonly process: number;
  readonly processes: number;
  /** The total number of keys. */
  readonly keys: number;
}

export interface LoadResult {
  /** The number of completed operations, or of delivered events in the watch load. */
  readonly done: number;
  readonly seconds: number;
  readonly times: readonly number[];
  /** The CPU time of the process that generated the load. */
  readonly cpuSeconds: number;
}

/** The store operations under test. `client` is a zero-based index. Each method rejects on failure. */
export interface Target {
  put(client: number, key: Uint8Array, value: Uint8Array): Promise<void>;
  get(client: number, key: Uint8Array): Promise<void>;
  /** Reads `rangeKeys` keys, starting at `key`. */
  range(client: number, key: Uint8Array, end: Uint8Array): Promise<void>;
  /**
   * Writes the key if its mod revision is `revision` (0 if the key must not exist). Returns the new revision, or the
   * negated current revision if the comparison fails.
   */
  update(client: number, key: Uint8Array, value: Uint8Array, revision: number): Promise<number>;
  /** Resolves once the watch is established. */
  watch(client: number, prefix: Uint8Array, end: Uint8Array, event: (value: Uint8Array) => void): Promise<void>;
  /** Closes all watches and connections. */
  close(): void;
}

const encoder = new TextEncoder();

/** A key in the format that Kubernetes uses. */
export function keyOf(at: number): Uint8Array {
  return encoder.encode(`/registry/pods/default/pod-${String(at).padStart(8, "0")}`);
}

/** Writes `count` keys once, a hundred at a time. */
export async function fillKeys(target: Target, count: number, keyAt = keyOf): Promise<void> {
  const value = crypto.getRandomValues(new Uint8Array(valueBytes));
  for (let from = 0; from < count; from += 100)
    await Promise.all(Array.from({ length: 100 }, (_, at) => target.put(at, keyAt(from + at), value)));
}

/** The exclusive end of the range of keys that start with `prefix`. */
export function endOfPrefix(prefix: Uint8Array): Uint8Array {
  const end = prefix.slice();
  end[end.length - 1] = (end[end.length - 1] ?? 0) + 1;
  return end;
}

/** Runs for `seconds`, and rejects with the first error. */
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
  const keysPerClient = Math.floor(keyCount / processes / clients);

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
        // Each client has separate keys, so only its first comparison on a key fails.
        const at = (self * clients + client) * keysPerClient + Math.floor(Math.random() * keysPerClient);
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

/** One writer and many watchers of the same key. Each write starts once all watchers have received the previous one. */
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
      const current = ++number;
      new DataView(value.buffer).setUint32(0, current);
      let missing = watchers;
      const start = performance.now();
      const allReceived = new Promise<void>((resolve) => {
        seen = (which) => {
          if (which !== current) return;
          times.add(performance.now() - start);
          done++;
          if (--missing === 0) resolve();
        };
      });
      await target.put(0, key, value);
      await allReceived;
    }
    return { done, seconds: (performance.now() - from) / 1000, times: times.toJSON() };
  };
}
