import { type Clock, sleep } from "../env/clock.ts";
import { type ClusterRecords, hostServers } from "./cluster_records.ts";
import { ClusterZone, type ZoneAnswer } from "./cluster_zone.ts";
import { CustomRules, type RuleResult } from "./custom_rules.ts";
import { unqualified } from "./domain_name.ts";
import { type Forwarder, questionKey, type ServerAddress } from "./forwarder.ts";
import {
  addressQuery,
  type Query,
  queryFor,
  type Reply,
  readQuery,
  recordType,
  responseCode,
  writeErrorReply,
  writeReply,
} from "./message.ts";
import { PacketCache } from "./packet_cache.ts";
import { ReplyCache } from "./reply_cache.ts";
import { ShortNames } from "./short_names.ts";
import { StaticZone } from "./static_zone.ts";
import { decodeUpstreamReply, type UpstreamReply, writeForwarded } from "./upstream_reply.ts";

export interface ResolverOptions {
  readonly clock: Clock;
  readonly forwarder: Forwarder;
  /** Returns the host's current DNS servers. */
  readonly servers: () => readonly ServerAddress[];
}

/** The maximum message size over TCP, which has a two-byte length prefix. */
const maxTcpBytes = 65_535;
/** The longest CNAME chain that is followed. */
const maxCnameDepth = 8;
/**
 * A new Compose pod can send a query before its IP address is in the records. Such an "early" query is held until the
 * address appears, so that the pod's first lookup succeeds. These are the poll interval, the maximum wait, and the
 * maximum number of held queries.
 */
const [earlyPollMs, earlyWaitMs, maxEarlyQueries] = [100, 2000, 64];
const shortNameTtl = 5;

/** Resolves cluster names from the latest records, and forwards all other queries. */
export class Resolver {
  readonly #options: ResolverOptions;
  readonly #cache = new ReplyCache();
  /** Caches encoded replies. Used only for UDP, which carries nearly all queries. */
  readonly #packetCache = new PacketCache();
  #zone: ClusterZone | undefined;
  #static: StaticZone | undefined;
  #short: ShortNames | undefined;
  #earlyQueries = 0;
  #forwards = "";
  #rules = new CustomRules([]);
  /** The JSON that `#rules` was compiled from. The rules are recompiled only if it changes. */
  #rulesSource = "";
  /** This server's own addresses. */
  #own: ReadonlySet<ServerAddress> = new Set();

  constructor(options: ResolverOptions) {
    this.#options = options;
  }

  use(names: ClusterRecords, networks: readonly string[]): void {
    this.#packetCache.clear();
    const forwards = JSON.stringify(names.forwards ?? []);
    // The upstream servers have changed, and may give different answers.
    if (forwards !== this.#forwards) this.#cache.clear();
    this.#forwards = forwards;
    const rulesSource = JSON.stringify([names.rules, names.aliases]);
    if (rulesSource !== this.#rulesSource) this.#rules = new CustomRules(names.rules ?? [], names.aliases);
    this.#rulesSource = rulesSource;
    this.#static = new StaticZone(names);
    this.#short = new ShortNames(names);
    this.#own = new Set(names.addresses.map((address) => `${address}:53`));
    this.#zone = new ClusterZone(names, { networks, serial: Math.floor(this.#options.clock.now() / 1000) });
  }

  /**
   * Responds to a query, synchronously if possible. Returns undefined if the message is not a query. Send a synchronous
   * result before the next call, which may modify its buffer. The caller may reuse `message`.
   */
  answer(message: Uint8Array, over: "udp" | "tcp", client?: string): Uint8Array | Promise<Uint8Array> | undefined {
    // Replies for Compose short names depend on the client, so they must bypass the cache.
    const short = client === undefined || this.#short?.isEmpty ? undefined : this.#answerShort(message, client);
    if (short !== undefined) return short;
    const nowMs = this.#options.clock.monotonicMs();
    const cached = over === "udp" ? this.#packetCache.get(message, nowMs) : undefined;
    if (cached !== undefined) return cached;
    const query = readQuery(new Uint8Array(message));
    if (query === undefined) return undefined;
    if ("code" in query) return writeErrorReply(message, query.code);
    const maxBytes = over === "udp" ? query.udpBytes : maxTcpBytes;
    const ruled = this.#rules.apply(query.name, query.type);
    const own = ruled === undefined ? this.#known(query.name, query.type) : undefined;
    const isFinal = own !== undefined && !("alias" in own);
    let reply: Eventually<Uint8Array>;
    if (isFinal) reply = writeReply(query, own, maxBytes);
    else if (own === undefined && ruled === undefined) reply = this.#forward(query, maxBytes);
    else reply = after(this.#resolve(query, query.name, ruled, 0), (found) => writeReply(query, found, maxBytes));
    // Cache other replies for only a second, because they may contain upstream records, whose TTL counts down.
    if (over === "udp" && !(reply instanceof Promise))
      this.#packetCache.put(query.bytes, query.questionEnd, reply, isFinal ? undefined : nowMs + 1000);
    return reply;
  }

  /** Answers a query for a short name in one of the client's Compose networks. Returns undefined for other queries. */
  #answerShort(message: Uint8Array, client: string): Eventually<Uint8Array> | undefined {
    const query = readQuery(new Uint8Array(message));
    if (query === undefined || "code" in query) return undefined;
    const { name, type, udpBytes } = query;
    const isEarly = () => this.#short?.isEarly(name, client) === true;
    const found = (): Reply | undefined => {
      const addresses = this.#short?.find(name, client) ?? [];
      const answers = addresses.map((address) => ({ name, ttl: shortNameTtl, type: "A" as const, address }));
      if (answers.length === 0) return undefined;
      return { code: responseCode.NOERROR, answers: type === recordType.A ? answers : [] };
    };
    const reply = found();
    if (reply === undefined && !(isEarly() && this.#earlyQueries < maxEarlyQueries)) return undefined;
    const own = this.#local(name, type);
    if (own !== undefined && ("alias" in own || own.code !== responseCode.NXDOMAIN)) return undefined;
    if (reply !== undefined) return writeReply(query, reply, udpBytes);
    const later = async () => {
      this.#earlyQueries++;
      for (let waitedMs = 0; waitedMs < earlyWaitMs && isEarly(); waitedMs += earlyPollMs)
        await sleep(this.#options.clock, earlyPollMs);
      this.#earlyQueries--;
      return writeReply(
        query,
        found() ?? (await this.#resolve(query, name, this.#rules.apply(name, type), 0)),
        udpBytes,
      );
    };
    return later();
  }

  /**
   * The IPv4 addresses that a pod would get for the name, and the lowest TTL in the CNAME chain. If the name does not
   * exist or cannot be resolved, there are no addresses and the TTL is 0.
   */
  async lookup(name: string): Promise<{ addresses: string[]; ttlSeconds: number }> {
    const query = addressQuery(unqualified(name));
    const reply = query && (await this.#resolve(query, query.name, this.#rules.apply(query.name, query.type), 0));
    const answers = reply?.code === responseCode.NOERROR ? (reply.answers ?? []) : [];
    const addresses = answers.flatMap((record) => {
      if (record.type === "A") return record.address;
      const isAddress = record.type === "other" && record.code === recordType.A && record.before.length === 4;
      return isAddress ? Array.from(record.before).join(".") : [];
    });
    return { addresses, ttlSeconds: addresses.length === 0 ? 0 : Math.min(...answers.map(({ ttl }) => ttl)) };
  }

  /** Answers from local records. Returns undefined if the query must be forwarded. */
  #known(name: string, type: number): ZoneAnswer | undefined {
    const own = this.#local(name, type);
    if (own !== undefined || this.#static?.serversOf(name)?.length !== 0) return own;
    return { code: this.#rules.defines(name) ? responseCode.NOERROR : responseCode.NXDOMAIN };
  }

  #local(name: string, type: number): ZoneAnswer | undefined {
    return this.#static?.answer(name, type) ?? this.#zone?.answer(name, type);
  }

  /** Forwards the query, and relays the upstream response without decoding its records. */
  #forward(query: Query, maxBytes: number): Eventually<Uint8Array> {
    return after(this.#lookUp(query), (found) =>
      found === undefined
        ? writeReply(query, { code: responseCode.SERVFAIL, isForwarded: true }, maxBytes)
        : writeForwarded(query, found.reply, found.ageSeconds, maxBytes),
    );
  }

  /** Looks in the cache, then queries upstream. `servers` overrides the servers of the name's zone. */
  #lookUp(query: Query, servers?: readonly ServerAddress[]): Eventually<Aged | undefined> {
    const { clock, forwarder } = this.#options;
    const key = servers === undefined ? questionKey(query) : `${servers.join()} ${questionKey(query)}`;
    const cached = this.#cache.get(key, clock.monotonicMs());
    if (cached !== undefined) return cached;
    const upstreams = servers ?? this.#upstreams(this.#static?.serversOf(query.name) ?? [hostServers]);
    return forwarder.ask(key, query, upstreams).then((reply) => {
      if (reply !== undefined) this.#cache.put(key, reply, clock.monotonicMs());
      return reply && { reply, ageSeconds: 0 };
    });
  }

  /**
   * Expands `servers` to a list of addresses. Omits this server's own addresses, which the host's resolv.conf or a
   * `forward` directive may list.
   */
  #upstreams(servers: readonly ServerAddress[]): ServerAddress[] {
    return servers
      .flatMap((server) => (server === hostServers ? this.#options.servers() : server))
      .filter((server) => !this.#own.has(server));
  }

  /** Resolves `name` with the query's type, through rules and CNAME records. `depth` counts the CNAMEs so far. */
  #resolve(query: Query, name: string, ruled: RuleResult | undefined, depth: number): Eventually<Reply> {
    if (ruled === undefined) return this.#records(query, name, undefined, depth);
    if (ruled.reply !== undefined) return after(this.#follow(query, ruled.reply, depth), ruled.restore);
    // As in CoreDNS, a rewritten query stays in its server block and goes to that block's upstream servers.
    const servers = this.#static?.zoneOf(name) === "." ? [] : this.#upstreams(this.#static?.serversOf(name) ?? []);
    return after(this.#records(query, ruled.name, servers.length > 0 ? servers : undefined, depth), ruled.restore);
  }

  #records(
    query: Query,
    name: string,
    servers: readonly ServerAddress[] | undefined,
    depth: number,
  ): Eventually<Reply> {
    const own = servers === undefined ? this.#known(name, query.type) : this.#local(name, query.type);
    if (own !== undefined)
      return "alias" in own ? this.#follow(query, { code: responseCode.NOERROR, answers: [own.alias] }, depth) : own;
    const onward = queryFor(name, query);
    if (onward === undefined) return { code: responseCode.SERVFAIL };
    return after(this.#lookUp(onward, servers), (found) =>
      found === undefined ? { code: responseCode.SERVFAIL } : decodeUpstreamReply(found.reply, found.ageSeconds),
    );
  }

  /** If the reply ends with a CNAME record, adds the records of its target, so that clients need only one query. */
  #follow(query: Query, reply: Reply, depth: number): Eventually<Reply> {
    const { answers = [] } = reply;
    const last = answers.at(-1);
    if (last?.type !== "CNAME" || query.type === recordType.CNAME) return reply;
    if (depth >= maxCnameDepth) return { code: responseCode.SERVFAIL };
    const rest = this.#resolve(query, last.target, this.#rules.apply(last.target, query.type), depth + 1);
    return after(rest, (found) =>
      found.code === responseCode.SERVFAIL
        ? found
        : { ...found, isForwarded: false, answers: [...answers, ...(found.answers ?? [])] },
    );
  }
}

interface Aged {
  readonly reply: UpstreamReply;
  readonly ageSeconds: number;
}

/** A value that is a promise only if it is not available yet. Only synchronous replies go into the packet cache. */
type Eventually<T> = T | Promise<T>;

function after<T, U>(value: Eventually<T>, next: (value: T) => U): Eventually<U> {
  return value instanceof Promise ? value.then(next) : next(value);
}
