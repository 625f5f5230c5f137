import { type Clock, sleep } from "../env/clock.ts";
import { type ClusterRecords, hostServersPlaceholder } from "./cluster_records.ts";
import { ClusterZone, type ZoneAnswer } from "./cluster_zone.ts";
import { CustomRules, type RuleResult } from "./custom_rules.ts";
import { normalizeDomainName } from "./domain_name.ts";
import { type Forwarder, questionKey, type ServerAddress } from "./forwarder.ts";
import {
  addressQuery,
  copyQueryWithName,
  type Query,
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
import { decodeUpstreamReply, encodeForwardedReply, type UpstreamReply } from "./upstream_reply.ts";

export interface ResolverOptions {
  readonly clock: Clock;
  readonly forwarder: Forwarder;
  /** Returns the DNS servers that the host uses for a name. None of them forwards to `ownServers`, if that is known. */
  readonly servers: (name: string, ownServers: ReadonlySet<ServerAddress>) => readonly ServerAddress[];
}

/** The maximum message size over TCP, which has a two-byte length prefix. */
const maxTcpBytes = 65_535;
/** The longest CNAME chain that is followed. */
const maxCnameDepth = 8;
/**
 * A Compose service's short name (such as "db") can be resolved only if the records contain the client pod's IP
 * address. A new pod can send a query before its address is there. Such an "early" query is held until the address
 * appears, so that the pod's first lookup succeeds. These constants are the poll interval, the maximum wait, and the
 * maximum number of held queries.
 */
const earlyPollMs = 100;
const earlyWaitMs = 2000;
const maxEarlyQueries = 64;
const shortNameTtl = 5;

/** Resolves cluster names from the latest records, and forwards all other queries. */
export class Resolver {
  readonly #options: ResolverOptions;
  readonly #upstreamCache = new ReplyCache();
  /** Caches encoded replies. Used only for UDP, which carries nearly all queries. */
  readonly #packetCache = new PacketCache();
  #zone: ClusterZone | undefined;
  #staticZone: StaticZone | undefined;
  #shortNames: ShortNames | undefined;
  #earlyQueryCount = 0;
  /** The JSON of the current forwarded zones, used to detect changes. */
  #forwardsJson = "";
  #rules = new CustomRules([]);
  /** The JSON that `#rules` was compiled from. The rules are recompiled only if it changes. */
  #rulesJson = "";
  /** This server's own addresses. */
  #ownAddresses: ReadonlySet<ServerAddress> = new Set();

  constructor(options: ResolverOptions) {
    this.#options = options;
  }

  /** Replaces the records that are served. `networks` are the cluster's CIDRs. */
  setRecords(records: ClusterRecords, networks: readonly string[]): void {
    this.#packetCache.clear();
    const forwards = JSON.stringify(records.forwards ?? []);
    // Drop cached replies if the upstream servers have changed, because the new servers may answer differently.
    if (forwards !== this.#forwardsJson) this.#upstreamCache.clear();
    this.#forwardsJson = forwards;
    const rulesJson = JSON.stringify([records.rules, records.aliases]);
    if (rulesJson !== this.#rulesJson) this.#rules = new CustomRules(records.rules ?? [], records.aliases);
    this.#rulesJson = rulesJson;
    this.#staticZone = new StaticZone(records);
    this.#shortNames = new ShortNames(records);
    this.#ownAddresses = new Set(records.addresses.map((address) => `${address}:53`));
    this.#zone = new ClusterZone(records, { networks, serial: Math.floor(this.#options.clock.now() / 1000) });
  }

  /**
   * Responds to a query, synchronously if possible. Returns undefined if the message is not a query.
   *
   * If the reply is synchronous, the caller must send it immediately, because the next call may overwrite the reply's
   * buffer. The caller may overwrite `message` as soon as this method returns.
   */
  answer(message: Uint8Array, transport: "udp" | "tcp", client?: string): Uint8Array | Promise<Uint8Array> | undefined {
    // Handle Docker Compose short names such as "db" first. Their replies depend on the client, so they must bypass the
    // cache.
    const shortNameReply =
      client === undefined || this.#shortNames?.isEmpty ? undefined : this.#answerShortName(message, client);
    if (shortNameReply !== undefined) return shortNameReply;
    const nowMs = this.#options.clock.monotonicMs();
    const cached = transport === "udp" ? this.#packetCache.get(message, nowMs) : undefined;
    if (cached !== undefined) return cached;
    const query = readQuery(new Uint8Array(message));
    if (query === undefined) return undefined;
    if ("code" in query) return writeErrorReply(message, query.code);
    const maxBytes = transport === "udp" ? query.maxUdpBytes : maxTcpBytes;
    const ruleResult = this.#rules.apply(query.name, query.type);
    const localAnswer = ruleResult === undefined ? this.#answerLocally(query.name, query.type) : undefined;
    const isPurelyLocal = localAnswer !== undefined && !("alias" in localAnswer);
    let reply: MaybePromise<Uint8Array>;
    if (isPurelyLocal) reply = writeReply(query, localAnswer, maxBytes);
    else if (localAnswer === undefined && ruleResult === undefined) reply = this.#forward(query, maxBytes);
    else
      reply = andThen(this.#resolve(query, query.name, ruleResult, 0), (found) => writeReply(query, found, maxBytes));
    // A purely local reply stays cached until the records change. Any other reply is cached for only one second,
    // because it may contain upstream records, whose TTL must count down.
    if (transport === "udp" && !(reply instanceof Promise))
      this.#packetCache.put(query.bytes, query.questionEnd, reply, isPurelyLocal ? undefined : nowMs + 1000);
    return reply;
  }

  /**
   * Answers a query for the unqualified name (such as "db") of a Docker Compose service in one of the client's Compose
   * networks. Returns undefined for other queries.
   */
  #answerShortName(message: Uint8Array, client: string): MaybePromise<Uint8Array> | undefined {
    const query = readQuery(new Uint8Array(message));
    if (query === undefined || "code" in query) return undefined;
    const { name, type, maxUdpBytes } = query;
    const isEarlyQuery = () => this.#shortNames?.mayBeFromNewPod(name, client) === true;
    const findReply = (): Reply | undefined => {
      const addresses = this.#shortNames?.find(name, client) ?? [];
      const answers = addresses.map((address) => ({ name, ttl: shortNameTtl, type: "A" as const, address }));
      if (answers.length === 0) return undefined;
      return { code: responseCode.NOERROR, answers: type === recordType.A ? answers : [] };
    };
    const reply = findReply();
    if (reply === undefined && !(isEarlyQuery() && this.#earlyQueryCount < maxEarlyQueries)) return undefined;
    const localAnswer = this.#findLocalRecords(name, type);
    if (localAnswer !== undefined && ("alias" in localAnswer || localAnswer.code !== responseCode.NXDOMAIN))
      return undefined;
    if (reply !== undefined) return writeReply(query, reply, maxUdpBytes);
    const waitAndReply = async () => {
      this.#earlyQueryCount++;
      for (let waitedMs = 0; waitedMs < earlyWaitMs && isEarlyQuery(); waitedMs += earlyPollMs)
        await sleep(this.#options.clock, earlyPollMs);
      this.#earlyQueryCount--;
      return writeReply(
        query,
        findReply() ?? (await this.#resolve(query, name, this.#rules.apply(name, type), 0)),
        maxUdpBytes,
      );
    };
    return waitAndReply();
  }

  /**
   * The IPv4 addresses that a pod would get for the name, and the lowest TTL in the CNAME chain. If the name does not
   * exist or cannot be resolved, there are no addresses and the TTL is 0.
   */
  async lookup(name: string): Promise<{ addresses: string[]; ttlSeconds: number }> {
    const query = addressQuery(normalizeDomainName(name));
    const reply = query && (await this.#resolve(query, query.name, this.#rules.apply(query.name, query.type), 0));
    const answers = reply?.code === responseCode.NOERROR ? (reply.answers ?? []) : [];
    const addresses = answers.flatMap((record) => {
      if (record.type === "A") return record.address;
      // Records from upstream servers are not decoded, so even an A record has the type "other". Its address is the
      // four raw bytes of its data.
      const isAddress = record.type === "other" && record.code === recordType.A && record.leadingBytes.length === 4;
      return isAddress ? Array.from(record.leadingBytes).join(".") : [];
    });
    return { addresses, ttlSeconds: addresses.length === 0 ? 0 : Math.min(...answers.map(({ ttl }) => ttl)) };
  }

  /** Answers from local records. Returns undefined if the query must be forwarded. */
  #answerLocally(name: string, type: number): ZoneAnswer | undefined {
    const localAnswer = this.#findLocalRecords(name, type);
    // If the name's zone has an empty list of upstream servers, there is nowhere to forward the query. It is then
    // answered below, with no records.
    if (localAnswer !== undefined || this.#staticZone?.serversOf(name)?.length !== 0) return localAnswer;
    return { code: this.#rules.hasTemplateRecords(name) ? responseCode.NOERROR : responseCode.NXDOMAIN };
  }

  #findLocalRecords(name: string, type: number): ZoneAnswer | undefined {
    return this.#staticZone?.answer(name, type) ?? this.#zone?.answer(name, type);
  }

  /** Forwards the query, and relays the upstream response without decoding its records. */
  #forward(query: Query, maxBytes: number): MaybePromise<Uint8Array> {
    return andThen(this.#queryCacheOrUpstream(query), (found) =>
      found === undefined
        ? writeReply(query, { code: responseCode.SERVFAIL, isForwarded: true }, maxBytes)
        : encodeForwardedReply(query, found.reply, found.ageSeconds, maxBytes),
    );
  }

  /** Looks in the cache, then queries upstream. `servers` overrides the servers of the name's zone. */
  #queryCacheOrUpstream(query: Query, servers?: readonly ServerAddress[]): MaybePromise<AgedReply | undefined> {
    const { clock, forwarder } = this.#options;
    const key = servers === undefined ? questionKey(query) : `${servers.join()} ${questionKey(query)}`;
    const cached = this.#upstreamCache.get(key, clock.monotonicMs());
    if (cached !== undefined) return cached;
    const upstreams =
      servers ?? this.#upstreams(query.name, this.#staticZone?.serversOf(query.name) ?? [hostServersPlaceholder]);
    return forwarder.forward(key, query, upstreams).then((reply) => {
      // A resolver on this host has its own cache, which it flushes if a VPN comes or goes.
      const isLocal = upstreams[0]?.startsWith("127.") === true;
      if (reply !== undefined) this.#upstreamCache.put(key, reply, clock.monotonicMs(), isLocal ? 5 : undefined);
      return reply && { reply, ageSeconds: 0 };
    });
  }

  /**
   * Expands `servers` to a list of addresses. Omits this server's own addresses, which the host's resolv.conf or a
   * `forward` directive may list.
   */
  #upstreams(name: string, servers: readonly ServerAddress[]): ServerAddress[] {
    return servers
      .flatMap((server) =>
        server === hostServersPlaceholder ? this.#options.servers(name, this.#ownAddresses) : server,
      )
      .filter((server) => !this.#ownAddresses.has(server));
  }

  /** Resolves `name` with the query's type, through rules and CNAME records. `depth` counts the CNAMEs so far. */
  #resolve(query: Query, name: string, ruleResult: RuleResult | undefined, depth: number): MaybePromise<Reply> {
    if (ruleResult === undefined) return this.#resolveRecords(query, name, undefined, depth);
    if (ruleResult.reply !== undefined)
      return andThen(this.#followCname(query, ruleResult.reply, depth), ruleResult.restoreReply);
    // A rule has rewritten the name. As in CoreDNS, the upstream servers are still those of the original name's zone.
    // If that is the root zone or has no servers, the new name selects the servers instead.
    const servers =
      this.#staticZone?.forwardedZoneOf(name) === "."
        ? []
        : this.#upstreams(ruleResult.name, this.#staticZone?.serversOf(name) ?? []);
    return andThen(
      this.#resolveRecords(query, ruleResult.name, servers.length > 0 ? servers : undefined, depth),
      ruleResult.restoreReply,
    );
  }

  #resolveRecords(
    query: Query,
    name: string,
    servers: readonly ServerAddress[] | undefined,
    depth: number,
  ): MaybePromise<Reply> {
    const localAnswer =
      servers === undefined ? this.#answerLocally(name, query.type) : this.#findLocalRecords(name, query.type);
    if (localAnswer !== undefined)
      return "alias" in localAnswer
        ? this.#followCname(query, { code: responseCode.NOERROR, answers: [localAnswer.alias] }, depth)
        : localAnswer;
    const upstreamQuery = copyQueryWithName(name, query);
    if (upstreamQuery === undefined) return { code: responseCode.SERVFAIL };
    return andThen(this.#queryCacheOrUpstream(upstreamQuery, servers), (found) =>
      found === undefined ? { code: responseCode.SERVFAIL } : decodeUpstreamReply(found.reply, found.ageSeconds),
    );
  }

  /** If the reply ends with a CNAME record, adds the records of its target, so that clients need only one query. */
  #followCname(query: Query, reply: Reply, depth: number): MaybePromise<Reply> {
    const { answers = [] } = reply;
    const last = answers.at(-1);
    if (last?.type !== "CNAME" || query.type === recordType.CNAME) return reply;
    if (depth >= maxCnameDepth) return { code: responseCode.SERVFAIL };
    const targetReply = this.#resolve(query, last.target, this.#rules.apply(last.target, query.type), depth + 1);
    return andThen(targetReply, (found) =>
      found.code === responseCode.SERVFAIL
        ? found
        : { ...found, isForwarded: false, answers: [...answers, ...(found.answers ?? [])] },
    );
  }
}

interface AgedReply {
  readonly reply: UpstreamReply;
  readonly ageSeconds: number;
}

/** A value that is a promise only if it is not available yet. Only synchronous replies go into the packet cache. */
type MaybePromise<T> = T | Promise<T>;

function andThen<T, U>(value: MaybePromise<T>, next: (value: T) => U): MaybePromise<U> {
  return value instanceof Promise ? value.then(next) : next(value);
}
