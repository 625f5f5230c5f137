/** The agents of the cluster, and the servers that each is connected to. Both are keys in the store. */
import { z } from "zod";
import { sleep } from "../../env/clock.ts";
import type { Env } from "../../env/env.ts";
import { describeError } from "../../env/log.ts";
import { keyBytes } from "../../store/bytes.ts";
import type { KeyValue, Store } from "../../store/store.ts";

const prefix = "/wherry/agents/";
const afterPrefix = "/wherry/agents0";
const membersPrefix = `${prefix}members/`;
const tunnelsPrefix = `${prefix}tunnels/`;
/** Claimed in the transaction that adds an agent, so that two agents never get the same pod CIDR. */
const cidrsPrefix = `${prefix}cidrs/`;
const retryMs = 1000;

const AgentRecord = z.looseObject({
  version: z.literal(1),
  name: z.string(),
  /** Random. It tells this agent from an earlier one of the same name. */
  id: z.string(),
  publicKeyPem: z.string(),
  podCidr: z.string(),
  /** Whether it may read the Secrets of Ingresses and Gateways. */
  ingress: z.boolean(),
  joinedAt: z.string(),
});
export type AgentRecord = z.infer<typeof AgentRecord>;

export interface StoredAgent {
  readonly record: AgentRecord;
  readonly modRevision: number;
}

const Tunnels = z.object({ version: z.literal(1), agents: z.array(z.string()) });

const text = (bytes: Uint8Array) => new TextDecoder().decode(bytes);
const json = (value: unknown) => new TextEncoder().encode(JSON.stringify(value));

/** Reads come from memory and may lag behind the store, except for `read`. Methods reject with StoreError. */
export class AgentRegistry {
  readonly #store: Store;
  readonly #env: Pick<Env, "clock" | "log">;
  readonly #agents = new Map<string, AgentRecord>();
  /** The names of the connected agents, by server. */
  readonly #tunnels = new Map<string, ReadonlySet<string>>();
  readonly #listeners = new Set<() => void>();
  #revision = 0;

  constructor(store: Store, env: Pick<Env, "clock" | "log">) {
    this.#store = store;
    this.#env = env;
  }

  get(name: string): AgentRecord | undefined {
    return this.#agents.get(name);
  }

  /** Sorted by name. */
  list(): AgentRecord[] {
    return [...this.#agents.values()].sort((a, b) => (a.name < b.name ? -1 : 1));
  }

  /** The servers that last published a tunnel to the agent. They may be down by now. */
  serversOf(name: string): string[] {
    return [...this.#tunnels].flatMap(([server, agents]) => (agents.has(name) ? [server] : []));
  }

  tunnelsOf(server: string): ReadonlySet<string> {
    return this.#tunnels.get(server) ?? new Set();
  }

  /** Calls `listener` after every change. Returns a function that stops the calls. */
  onChange(listener: () => void): () => void {
    this.#listeners.add(listener);
    return () => this.#listeners.delete(listener);
  }

  /** Linearizable. */
  async read(name: string): Promise<StoredAgent | undefined> {
    const [kv] = (await this.#store.range({ key: keyBytes(membersPrefix + name) })).kvs;
    return kv && { record: AgentRecord.parse(JSON.parse(text(kv.value))), modRevision: kv.modRevision };
  }

  /** Resolves with false if the name or the pod CIDR is taken. */
  async add(record: AgentRecord): Promise<boolean> {
    const [member, cidr] = [keyBytes(membersPrefix + record.name), keyBytes(cidrsPrefix + record.podCidr)];
    const { succeeded } = await this.#store.txn({
      compare: [member, cidr].map((key) => ({ key, target: "create", result: "=", operand: 0 })),
      success: [
        { type: "put", key: member, value: json(record) },
        { type: "put", key: cidr, value: json(record.name) },
      ],
      failure: [],
    });
    return succeeded;
  }

  /** Replaces the record, or removes the agent if `next` is undefined. Resolves with false if it has changed. */
  async replace({ record, modRevision }: StoredAgent, next: AgentRecord | undefined): Promise<boolean> {
    const key = keyBytes(membersPrefix + record.name);
    const { succeeded } = await this.#store.txn({
      compare: [{ key, target: "mod", result: "=", operand: modRevision }],
      success:
        next === undefined
          ? [key, keyBytes(cidrsPrefix + record.podCidr)].map((one) => ({ type: "deleteRange", key: one }))
          : [{ type: "put", key, value: json(next) }],
      failure: [],
    });
    return succeeded;
  }

  async publishTunnels(server: string, agents: readonly string[]): Promise<void> {
    const key = keyBytes(tunnelsPrefix + server);
    const value = json({ version: 1, agents });
    await this.#store.txn({
      compare: [],
      success: [agents.length === 0 ? { type: "deleteRange", key } : { type: "put", key, value }],
      failure: [],
    });
  }

  /** Reads everything from this server's copy of the store. */
  async load(): Promise<void> {
    const range = { key: keyBytes(prefix), end: keyBytes(afterPrefix), serializable: true };
    const { kvs, revision } = await this.#store.range(range);
    this.#agents.clear();
    this.#tunnels.clear();
    for (const kv of kvs) this.#apply("put", kv);
    this.#revision = revision;
    this.#notify();
  }

  /** Follows the store from the state that `load` has read, until `signal` is aborted. */
  async run(signal: AbortSignal): Promise<void> {
    const { clock, log } = this.#env;
    for (let isLoaded = true; !signal.aborted; isLoaded = false)
      try {
        if (!isLoaded) await this.load();
        await this.#watch(signal);
      } catch (error) {
        if (!signal.aborted) log.debug("cannot watch the agents; retrying", { error: describeError(error) });
        await sleep(clock, retryMs, signal);
      }
  }

  async #watch(signal: AbortSignal): Promise<void> {
    const over = Promise.withResolvers<void>();
    const range = { key: keyBytes(prefix), end: keyBytes(afterPrefix), startRevision: this.#revision + 1 };
    const watch = this.#store.watch(range, {
      events: (_revision, events) => {
        for (const { type, kv } of events) this.#apply(type, kv);
        if (events.length > 0) this.#notify();
      },
      ended: over.reject,
    });
    const stop = () => over.resolve();
    signal.addEventListener("abort", stop);
    if (signal.aborted) stop();
    await over.promise.finally(() => {
      signal.removeEventListener("abort", stop);
      watch.cancel();
    });
  }

  #apply(type: string, kv: KeyValue): void {
    const key = text(kv.key);
    const name = key.slice(key.lastIndexOf("/") + 1);
    try {
      if (key.startsWith(membersPrefix)) {
        this.#agents.delete(name);
        if (type === "put") this.#agents.set(name, AgentRecord.parse(JSON.parse(text(kv.value))));
      } else if (key.startsWith(tunnelsPrefix)) {
        this.#tunnels.delete(name);
        if (type === "put") this.#tunnels.set(name, new Set(Tunnels.parse(JSON.parse(text(kv.value))).agents));
      }
    } catch (error) {
      this.#env.log.warn("cannot read a record of an agent; ignoring it", { key, error: describeError(error) });
    }
  }

  #notify(): void {
    for (const listener of [...this.#listeners]) listener();
  }
}
