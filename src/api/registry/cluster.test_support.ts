import type { Clock, Timer } from "../../env/clock.ts";
import type { Log } from "../../env/log.ts";
import type { Random } from "../../env/random.ts";
import { allKinds } from "../../kinds/all.ts";
import { StatusError } from "../../kinds/meta/status_error.ts";
import { KindRegistry } from "../../kinds/registry.ts";
import { isRecord } from "../../lib/record.ts";
import type { CoreEvent, CoreRequest, CoreWatchRequest, Identity } from "../core.ts";
import { type ApiCoreOptions, createApiCore, type RunningApiCore } from "./api_core.ts";
import type { Fields } from "./object.ts";
import { MemoryStore } from "./storage/memory_store.test_support.ts";

export const admin: Identity = { name: "admin", groups: ["system:masters", "system:authenticated"] };

/** A clock that advances only when a test calls `advance`. */
export class ManualClock implements Clock {
  time = Date.parse("2026-01-02T03:04:05Z");
  #timers: { at: number; callback: () => void }[] = [];

  now(): number {
    return this.time;
  }
  monotonicMs(): number {
    return this.time;
  }
  schedule(delayMs: number, callback: () => void): Timer {
    const timer = { at: this.time + delayMs, callback };
    this.#timers.push(timer);
    return {
      cancel: () => {
        this.#timers = this.#timers.filter((other) => other !== timer);
      },
    };
  }
  advance(milliseconds: number): void {
    const until = this.time + milliseconds;
    for (;;) {
      const next = this.#timers.filter(({ at }) => at <= until).sort((a, b) => a.at - b.at)[0];
      if (next === undefined) break;
      this.#timers = this.#timers.filter((timer) => timer !== next);
      this.time = next.at;
      next.callback();
    }
    this.time = until;
  }
  get pendingTimerCount(): number {
    return this.#timers.length;
  }
}

/** A deterministic pseudo-random source. */
export class DeterministicRandom implements Random {
  #seed = 1;
  bytes(length: number): Uint8Array {
    return Uint8Array.from({ length }, () => this.#next() & 0xff);
  }
  fraction(): number {
    return this.#next() / 0x80000000;
  }
  #next(): number {
    this.#seed = (Math.imul(this.#seed, 1103515245) + 12345) & 0x7fffffff;
    return this.#seed >>> 0;
  }
}

export const silentLog: Log = {
  debug() {},
  info() {},
  warn() {},
  error() {},
  with: () => silentLog,
};

type RequestOptions = Partial<Omit<CoreRequest, "verb" | "body">>;

/**
 * The API server's core on an in-memory store, with helpers that send requests. The helpers take a plural resource
 * name, such as "pods", and look up its API group and version.
 */
export class TestCluster {
  readonly store = new MemoryStore();
  readonly clock = new ManualClock();
  readonly core: RunningApiCore;
  readonly kinds = new KindRegistry(allKinds);

  constructor(options: Partial<ApiCoreOptions> = {}) {
    this.core = createApiCore({
      store: this.store,
      kinds: this.kinds,
      clock: this.clock,
      random: new DeterministicRandom(),
      log: silentLog,
      serviceCidr: "10.43.0.0/16",
      nodePortRange: { first: 30000, last: 32767 },
      ...options,
    });
  }

  /** A cluster with the namespace "default". */
  static async started(options: Partial<ApiCoreOptions> = {}): Promise<TestCluster> {
    const cluster = new TestCluster(options);
    await cluster.create("namespaces", { metadata: { name: "default" } }, { namespace: undefined });
    return cluster;
  }

  buildRequest(verb: CoreRequest["verb"], plural: string, options: RequestOptions = {}, body?: unknown): CoreRequest {
    const kind = this.kinds.kinds.find((each) => each.plural === plural);
    if (kind === undefined) throw new Error(`no kind has the plural ${plural}`);
    const { group, version } = kind;
    return {
      verb,
      identity: admin,
      query: {},
      ...(kind.namespaced ? { namespace: "default" } : {}),
      ...options,
      resource: { group, version, plural },
      body: structuredClone(body),
    };
  }

  async send(
    verb: CoreRequest["verb"],
    plural: string,
    options: RequestOptions = {},
    body?: unknown,
  ): Promise<TestResponse> {
    const response = await this.core.call(this.buildRequest(verb, plural, options, body));
    if (!isRecord(response.object)) throw new Error("the response is not an object");
    return { ...response, object: response.object };
  }

  async create(plural: string, body: unknown, options: RequestOptions = {}): Promise<Fields> {
    return (await this.send("create", plural, options, body)).object;
  }
  async get(plural: string, name: string, options: RequestOptions = {}): Promise<Fields> {
    return (await this.send("get", plural, { name, ...options })).object;
  }
  async update(plural: string, name: string, body: unknown, options: RequestOptions = {}): Promise<Fields> {
    return (await this.send("update", plural, { name, ...options }, body)).object;
  }
  async delete(plural: string, name: string, body?: unknown, options: RequestOptions = {}): Promise<Fields> {
    return (await this.send("delete", plural, { name, ...options }, body)).object;
  }
  async list(plural: string, query: Record<string, string> = {}, options: RequestOptions = {}): Promise<Fields[]> {
    const { object } = await this.send("list", plural, { ...options, query });
    if (!Array.isArray(object.items)) throw new Error("the response is not a list");
    return object.items;
  }
  async patch(
    plural: string,
    name: string,
    patchType: string,
    body: unknown,
    options: RequestOptions = {},
  ): Promise<Fields> {
    return (await this.send("patch", plural, { name, patchType, ...options }, body)).object;
  }

  watch(
    plural: string,
    query: Record<string, string> = {},
    { onDropped, ...options }: RequestOptions & Pick<CoreWatchRequest, "onDropped"> = {},
  ): WatchReader {
    const abort = new AbortController();
    const { resource, namespace, identity } = this.buildRequest("list", plural, options);
    return new WatchReader(
      this.core.watch({ resource, namespace, identity, query, ...(onDropped && { onDropped }) }, abort.signal),
      abort,
    );
  }
}

export interface TestResponse {
  readonly code: number;
  readonly object: Fields;
  readonly warnings: readonly string[];
}

/** Lets a test read a watch one event at a time. */
export class WatchReader {
  readonly #iterator: AsyncIterator<CoreEvent>;
  readonly #abort: AbortController;

  constructor(events: AsyncIterable<CoreEvent>, abort: AbortController) {
    this.#iterator = events[Symbol.asyncIterator]();
    this.#abort = abort;
  }

  /** Returns the next event, or undefined if the watch has ended. */
  async next(): Promise<{ type: string; object: Fields } | undefined> {
    const { value, done } = await this.#iterator.next();
    if (done) return undefined;
    const event: CoreEvent = value;
    if (!isRecord(event.object)) throw new Error("the event has no object");
    return { type: event.type, object: event.object };
  }

  /** The next `count` events, formatted like "ADDED web". After the watch has ended, each entry is "end". */
  async nextSummaries(count: number): Promise<string[]> {
    const texts: string[] = [];
    for (let at = 0; at < count; at++) {
      const event = await this.next();
      texts.push(event ? `${event.type} ${String(valueAt(event.object, "metadata.name"))}` : "end");
    }
    return texts;
  }

  abort(): void {
    this.#abort.abort();
  }
}

/** The value at a dotted path. */
export function valueAt(object: unknown, path: string): unknown {
  let value = object;
  for (const step of path.split("."))
    value = isRecord(value) ? value[step] : Array.isArray(value) ? value[Number(step)] : undefined;
  return value;
}

/** Awaits a promise that is expected to fail, and returns its StatusError. */
export async function rejectionOf(promise: Promise<unknown>): Promise<StatusError> {
  try {
    await promise;
  } catch (error) {
    if (error instanceof StatusError) return error;
    throw error;
  }
  throw new Error("the request was not rejected");
}
