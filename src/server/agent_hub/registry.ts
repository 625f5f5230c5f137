/**
 * Stores and reads the agents' records, the list of agents connected to each server, and the pod CIDR claims. A claim
 * reserves a pod CIDR for one node.
 */
import { z } from "zod";
import { sleep } from "../../env/clock.ts";
import type { Env } from "../../env/env.ts";
import { describeError } from "../../env/log.ts";
import { keyBytes } from "../../store/bytes.ts";
import type { Compare, KeyValue, Store } from "../../store/store.ts";

const prefix = "/wherry/agents/";
const prefixRangeEnd = "/wherry/agents0";
const agentRecordsPrefix = `${prefix}members/`;
const tunnelsPrefix = `${prefix}tunnels/`;
/**
 * The key prefix for the pod CIDR claims of agents. A claim is written in the transaction that adds its agent, so that
 * two agents never get the same CIDR.
 */
const agentClaimsPrefix = `${prefix}cidrs/`;
/**
 * The key prefix for the pod CIDR claims of nodes that are not agents. These claims cannot go under
 * `agentClaimsPrefix`, because 0.6.0 looks for them here.
 */
const nonAgentClaimsPrefix = `${prefix}claims/`;
const retryMs = 1000;

/** The host that an agent runs on. `id` is empty if the agent's release does not send a host ID. */
const AgentHost = z.object({ id: z.string(), address: z.string() });
export type AgentHost = z.infer<typeof AgentHost>;

const AgentRecord = z.looseObject({
  version: z.literal(1),
  name: z.string(),
  /** A random ID that distinguishes this agent from an earlier one of the same name. */
  id: z.string(),
  publicKeyPem: z.string(),
  podCidr: z.string(),
  /** Whether the agent may read the Secrets of Ingresses and Gateways. */
  ingress: z.boolean(),
  joinedAt: z.string(),
  /** The only host that may open tunnels as this agent. */
  host: AgentHost.optional(),
  /**
   * The most recently rejected clone. A clone is a second host that tries to connect as this agent while `host` is
   * still connected.
   */
  clone: AgentHost.extend({ refusedAt: z.string() }).optional(),
});
export type AgentRecord = z.infer<typeof AgentRecord>;

export interface StoredAgent {
  readonly record: AgentRecord;
  readonly modRevision: number;
}

export interface PodCidrClaim {
  readonly podCidr: string;
  readonly name: string;
  /**
   * Whether the node is an agent. An agent's claim is deleted with the agent's record. Any other claim outlives its
   * node, and is replaced when another node claims the CIDR.
   */
  readonly isAgent: boolean;
  readonly modRevision: number;
}

/**
 * The agents that are connected to one server, as a map from agent name to host ID. The ID is undefined if the server's
 * release does not record host IDs.
 */
export type ConnectedAgents = ReadonlyMap<string, string | undefined>;

/** The stored list of the agents that are connected to one server. `hosts[i]` is the host ID of `agents[i]`. */
const Tunnels = z.object({ version: z.literal(1), agents: z.array(z.string()), hosts: z.array(z.string()).optional() });

const decodeText = (bytes: Uint8Array) => new TextDecoder().decode(bytes);
const encodeJson = (value: unknown) => new TextEncoder().encode(JSON.stringify(value));

const nodeNameOf = (kv: KeyValue) => z.string().parse(JSON.parse(decodeText(kv.value)));

/** Reads an agent's record with a linearizable read. */
export async function readAgent(store: Store, name: string): Promise<StoredAgent | undefined> {
  const [kv] = (await store.range({ key: keyBytes(agentRecordsPrefix + name) })).kvs;
  return kv && { record: AgentRecord.parse(JSON.parse(decodeText(kv.value))), modRevision: kv.modRevision };
}

/**
 * Returns transaction conditions that pass if the CIDR is unclaimed, or if its only claim is `staleClaim`, which a
 * removed node left behind.
 */
function unclaimedConditions(podCidr: string, staleClaim: PodCidrClaim | undefined): Compare[] {
  return [
    { key: keyBytes(agentClaimsPrefix + podCidr), target: "create", result: "=", operand: 0 },
    {
      key: keyBytes(nonAgentClaimsPrefix + podCidr),
      target: "mod",
      result: "=",
      operand: staleClaim?.modRevision ?? 0,
    },
  ];
}

/**
 * Reads and writes the agent data in the store. The synchronous methods use an in-memory copy, which may lag behind the
 * store. The asynchronous methods access the store itself, and can throw StoreError.
 */
export class AgentRegistry {
  readonly #store: Store;
  readonly #env: Pick<Env, "clock" | "log">;
  readonly #agents = new Map<string, AgentRecord>();
  /** The connected agents, by server name. */
  readonly #tunnels = new Map<string, ConnectedAgents>();
  /** Maps each pod CIDR that a non-agent node has claimed to that node's name. */
  readonly #nonAgentClaims = new Map<string, string>();
  readonly #listeners = new Set<() => void>();
  #revision = 0;

  constructor(store: Store, env: Pick<Env, "clock" | "log">) {
    this.#store = store;
    this.#env = env;
  }

  get(name: string): AgentRecord | undefined {
    return this.#agents.get(name);
  }

  /** Returns all agents, sorted by name. */
  list(): AgentRecord[] {
    return [...this.#agents.values()].sort((a, b) => (a.name < b.name ? -1 : 1));
  }

  /** Returns the servers that, according to the store, have a tunnel to the agent. These servers may be down by now. */
  serversOf(name: string): string[] {
    return [...this.#tunnels].flatMap(([server, agents]) => (agents.has(name) ? [server] : []));
  }

  agentsConnectedTo(server: string): ConnectedAgents {
    return this.#tunnels.get(server) ?? new Map();
  }

  /** Returns the pod CIDR that a node other than an agent has claimed. */
  claimedPodCidr(name: string): string | undefined {
    for (const [podCidr, owner] of this.#nonAgentClaims) if (owner === name) return podCidr;
    return undefined;
  }

  /** Calls `listener` after every change. Returns a function that stops the calls. */
  onChange(listener: () => void): () => void {
    this.#listeners.add(listener);
    return () => this.#listeners.delete(listener);
  }

  /** Reads an agent's record with a linearizable read. */
  read(name: string): Promise<StoredAgent | undefined> {
    return readAgent(this.#store, name);
  }

  /** Reads the pod CIDR claims of all nodes with linearizable reads. */
  async readPodCidrClaims(): Promise<PodCidrClaim[]> {
    const readClaimsUnder = async (keyPrefix: string) => {
      const { kvs } = await this.#store.range({
        key: keyBytes(keyPrefix),
        end: keyBytes(`${keyPrefix.slice(0, -1)}0`),
      });
      return kvs.map((kv) => ({
        podCidr: decodeText(kv.key).slice(keyPrefix.length),
        name: nodeNameOf(kv),
        isAgent: keyPrefix === agentClaimsPrefix,
        modRevision: kv.modRevision,
      }));
    };
    return (await Promise.all([readClaimsUnder(agentClaimsPrefix), readClaimsUnder(nonAgentClaimsPrefix)])).flat();
  }

  /** Claims a pod CIDR for a node that is not an agent. Resolves with false if the CIDR is taken. */
  async claimPodCidr(name: string, podCidr: string, staleClaim: PodCidrClaim | undefined): Promise<boolean> {
    const { succeeded } = await this.#store.txn({
      compare: unclaimedConditions(podCidr, staleClaim),
      success: [{ type: "put", key: keyBytes(nonAgentClaimsPrefix + podCidr), value: encodeJson(name) }],
      failure: [],
    });
    return succeeded;
  }

  /** Adds an agent and claims its pod CIDR. Returns false if the name or the pod CIDR is taken. */
  async add(record: AgentRecord, staleClaim: PodCidrClaim | undefined): Promise<boolean> {
    const { name, podCidr } = record;
    const key = keyBytes(agentRecordsPrefix + name);
    const { succeeded } = await this.#store.txn({
      compare: [{ key, target: "create", result: "=", operand: 0 }, ...unclaimedConditions(podCidr, staleClaim)],
      success: [
        { type: "put", key, value: encodeJson(record) },
        { type: "put", key: keyBytes(agentClaimsPrefix + podCidr), value: encodeJson(name) },
        { type: "deleteRange", key: keyBytes(nonAgentClaimsPrefix + podCidr) },
      ],
      failure: [],
    });
    return succeeded;
  }

  /**
   * Replaces the record, or removes the agent if `next` is undefined. Returns false if the stored record has changed
   * since it was read.
   */
  async replace({ record, modRevision }: StoredAgent, next: AgentRecord | undefined): Promise<boolean> {
    const key = keyBytes(agentRecordsPrefix + record.name);
    const { succeeded } = await this.#store.txn({
      compare: [{ key, target: "mod", result: "=", operand: modRevision }],
      success:
        next === undefined
          ? [key, keyBytes(agentClaimsPrefix + record.podCidr)].map((deletedKey) => ({
              type: "deleteRange",
              key: deletedKey,
            }))
          : [{ type: "put", key, value: encodeJson(next) }],
      failure: [],
    });
    return succeeded;
  }

  async publishTunnels(server: string, agents: ReadonlyMap<string, string>): Promise<void> {
    const key = keyBytes(tunnelsPrefix + server);
    const value = encodeJson({ version: 1, agents: [...agents.keys()], hosts: [...agents.values()] });
    await this.#store.txn({
      compare: [],
      success: [agents.size === 0 ? { type: "deleteRange", key } : { type: "put", key, value }],
      failure: [],
    });
  }

  /** Reads everything from this server's copy of the store. */
  async load(): Promise<void> {
    const range = { key: keyBytes(prefix), end: keyBytes(prefixRangeEnd), serializable: true };
    const { kvs, revision } = await this.#store.range(range);
    this.#agents.clear();
    this.#tunnels.clear();
    this.#nonAgentClaims.clear();
    for (const kv of kvs) this.#apply("put", kv);
    this.#revision = revision;
    this.#notify();
  }

  /** Watches the store for changes after the revision that `load` has read, until `signal` is aborted. */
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
    const finished = Promise.withResolvers<void>();
    const range = { key: keyBytes(prefix), end: keyBytes(prefixRangeEnd), startRevision: this.#revision + 1 };
    const watch = this.#store.watch(range, {
      events: (_revision, events) => {
        for (const { type, kv } of events) this.#apply(type, kv);
        if (events.length > 0) this.#notify();
      },
      ended: finished.reject,
    });
    const stop = () => finished.resolve();
    signal.addEventListener("abort", stop);
    if (signal.aborted) stop();
    await finished.promise.finally(() => {
      signal.removeEventListener("abort", stop);
      watch.cancel();
    });
  }

  #apply(type: string, kv: KeyValue): void {
    const key = decodeText(kv.key);
    const name = key.slice(key.lastIndexOf("/") + 1);
    try {
      if (key.startsWith(agentRecordsPrefix)) {
        this.#agents.delete(name);
        if (type === "put") this.#agents.set(name, AgentRecord.parse(JSON.parse(decodeText(kv.value))));
      } else if (key.startsWith(tunnelsPrefix)) {
        this.#tunnels.delete(name);
        if (type !== "put") return;
        const { agents, hosts } = Tunnels.parse(JSON.parse(decodeText(kv.value)));
        this.#tunnels.set(name, new Map(agents.map((agent, index) => [agent, hosts?.[index]])));
      } else if (key.startsWith(nonAgentClaimsPrefix)) {
        const podCidr = key.slice(nonAgentClaimsPrefix.length);
        if (type === "put") this.#nonAgentClaims.set(podCidr, nodeNameOf(kv));
        else this.#nonAgentClaims.delete(podCidr);
      }
    } catch (error) {
      this.#env.log.warn("cannot read a record of an agent; ignoring it", { key, error: describeError(error) });
    }
  }

  #notify(): void {
    for (const listener of [...this.#listeners]) listener();
  }
}
