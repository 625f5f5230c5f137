import type { Clock, Timer } from "../../../env/clock.ts";
import { describeError, type Log } from "../../../env/log.ts";
import type { Random } from "../../../env/random.ts";
import { openChannel } from "../../../protocols/grpc/channel.ts";
import { GrpcCallError, type GrpcChannel, grpcCodes, type OpenChannelOptions } from "../../../protocols/grpc/grpc.ts";
import { isReadOnly } from "../../mvcc/txn.ts";
import {
  type RangeRequest,
  type RangeResponse,
  type Store,
  StoreError,
  type StoreStatus,
  type TxnRequest,
  type TxnResponse,
  type Watch,
  type WatchListener,
  type WatchRequest,
} from "../../store.ts";
import { methods } from "../protocol/services.ts";
import { EtcdClient, keyOf, ownKeys } from "./client.ts";
import { EtcdCompaction } from "./compaction.ts";
import { Election, staleTermError, whileTerm } from "./election.ts";
import { rangeMessage, rangeResult, txnMessage, txnResult } from "./messages.ts";
import { EtcdWatches } from "./watches.ts";

export interface EtcdStoreOptions {
  readonly endpoints: readonly string[];
  readonly tls?: OpenChannelOptions["tls"];
  readonly clock: Clock;
  readonly random: Random;
  readonly log: Log;
  /** Who this server is to the others that share the etcd. */
  readonly name: string;
  /** 10000 unless told. */
  readonly requestTimeoutMs?: number;
  /** How long etcd may take to answer at the start. 30000 unless told. */
  readonly startTimeoutMs?: number;
  /** A server that leads and dies is replaced after about this time. 10 unless told. */
  readonly leaderTtlSeconds?: number;
  /** History of this length is kept; where this server leads, it forgets what is older. Five minutes unless told. */
  readonly compaction?: { readonly everyMs: number } | "off";
  /** Status is asked of etcd this often. 15000 unless told. */
  readonly statusEveryMs?: number;
  /** For tests. */
  readonly openChannel?: (options: OpenChannelOptions) => GrpcChannel;
}

/** An etcd that takes longer at the start is worth a line of the log. */
const slowStartWarningMs = 2000;

/**
 * A Store that is an etcd v3 cluster of somebody else's. Resolves when etcd answers and has a quorum. Rejects with StoreError
 * Unavailable when it does not within `startTimeoutMs`, with InvalidArgument when it refuses us or is older than 3.4.
 */
export async function openEtcdStore(options: EtcdStoreOptions): Promise<Store> {
  const store = new EtcdStore(options);
  try {
    await store.start();
  } catch (error) {
    await store.close();
    throw error;
  }
  return store;
}

class EtcdStore implements Store {
  readonly #options: EtcdStoreOptions;
  readonly #channel: GrpcChannel;
  readonly #client: EtcdClient;
  readonly #watches: EtcdWatches;
  readonly #election: Election;
  #compaction: EtcdCompaction | undefined;
  #statusTimer: Timer | undefined;
  #measured = {
    leaderId: 0n,
    appliedIndex: 0,
    commitIndex: 0,
    bytesInUse: 0,
    bytesOnDisk: 0,
    alarm: undefined as StoreStatus["alarm"],
  };
  #compactRevision = 0;
  #closing: Promise<void> | undefined;

  constructor(options: EtcdStoreOptions) {
    this.#options = options;
    const { clock, random, log, endpoints, tls } = options;
    this.#channel = (options.openChannel ?? openChannel)({
      endpoints,
      ...(tls && { tls }),
      // etcd ends a stream whose member has lost the others, instead of being silent.
      streamHeaders: { hasleader: "true" },
      log,
      clock,
    });
    const channel = this.#channel;
    const requestTimeoutMs = options.requestTimeoutMs ?? 10_000;
    this.#client = new EtcdClient({
      channel,
      clock,
      random,
      log,
      requestTimeoutMs,
      hasSeveralEndpoints: endpoints.length > 1,
      onLeave: () => this.#watches.renew(),
    });
    const client = this.#client;
    this.#watches = new EtcdWatches({
      channel,
      clock,
      random,
      log,
      seen: (header) => client.seen(header),
      leave: () => client.leave(),
      fence: async () => {
        const put = { key: keyOf(ownKeys.fence) };
        const { header } = await client.call(methods.put, put, { what: "write the fence key", repeatable: true });
        return header?.revision ?? 0;
      },
    });
    const ttlSeconds = options.leaderTtlSeconds ?? 10;
    this.#election = new Election({ store: this, clock, log, name: options.name, ttlSeconds });
  }

  async start(): Promise<void> {
    const { clock, log, endpoints, startTimeoutMs = 30_000, compaction } = this.#options;
    const where = endpoints.join(", ");
    // A certificate that is not trusted will not be later either.
    const isHopeless = ({ message }: StoreError) => /certificate|unknown ca/i.test(message);
    const call = { what: `use the etcd at ${where}`, repeatable: true, timeoutMs: startTimeoutMs, isHopeless };
    const waiting = clock.schedule(slowStartWarningMs, () =>
      log.warn("the store is waiting for etcd", { etcd: where }),
    );
    const { version } = await this.#client.call(methods.status, {}, call).finally(() => waiting.cancel());
    if (!isKnownVersion(version))
      throw new StoreError(
        "InvalidArgument",
        `The etcd at ${where} is version ${version}, but 3.4 or later is required`,
      );
    // Linearisable: there is a quorum, and its revision is known.
    await this.#client.call(methods.range, { key: keyOf(ownKeys.election), countOnly: true }, call);
    await this.#measure();
    const { alarm } = this.#measured;
    const { revision } = this.#client;
    log.info("store is open", { etcd: where, version, revision, ...(alarm === undefined ? {} : { alarm }) });
    this.#planMeasure();
    if (compaction === "off") return;
    this.#compaction = new EtcdCompaction({
      store: this,
      clock,
      log,
      everyMs: compaction?.everyMs ?? 300_000,
      leads: () => this.#election.term !== undefined,
    });
  }

  // Keys

  async range(request: RangeRequest): Promise<RangeResponse> {
    const options = { what: "read the keys", repeatable: true };
    return rangeResult(await this.#client.call(methods.range, rangeMessage(request), options));
  }

  async txn(request: TxnRequest): Promise<TxnResponse> {
    const { term } = request;
    // A key that is not there has 0 as its create revision.
    if (term !== undefined && term <= 0) throw staleTermError(term);
    const sent = txnMessage(term === undefined ? request : whileTerm(request, term));
    const options = { what: "execute a transaction", repeatable: isReadOnly(request) };
    let response: TxnResponse;
    try {
      const answer = await this.#client.call(methods.txn, sent, options);
      response = txnResult(answer, answer.header?.revision ?? 0);
    } catch (error) {
      if (error instanceof StoreError && error.code === "NoSpace") this.#noteNoSpace();
      throw error;
    }
    if (term === undefined) return response;
    const [inner] = response.results;
    if (!response.succeeded || inner?.type !== "txn") throw staleTermError(term);
    const { revision, succeeded, results } = inner;
    return { revision, succeeded, results };
  }

  watch(request: WatchRequest, listener: WatchListener): Watch {
    const { startRevision = 0 } = request;
    // What this client has been told of is not "next".
    const start = startRevision > 0 ? startRevision : this.#client.revision + 1;
    return this.#watches.watch({ ...request, startRevision: start }, listener);
  }

  async compact(revision: number): Promise<void> {
    if (!Number.isSafeInteger(revision) || revision < 1)
      throw new StoreError("InvalidArgument", `Cannot compact to ${revision}: not a valid revision`);
    await this.#client.call(methods.compact, { revision }, { what: `compact to ${revision}`, repeatable: false });
    this.#compactRevision = Math.max(this.#compactRevision, revision);
  }

  // Leases

  async leaseGrant(ttlSeconds: number, id = 0n): Promise<{ readonly id: bigint; readonly ttlSeconds: number }> {
    if (!Number.isSafeInteger(ttlSeconds) || ttlSeconds < 1 || ttlSeconds > 9_000_000_000)
      throw new StoreError("InvalidArgument", `Invalid lease TTL ${ttlSeconds} s: must be from 1 to 9000000000`);
    if (id < 0n || id > 0x7fff_ffff_ffff_ffffn)
      throw new StoreError("InvalidArgument", `Invalid lease ID ${id}: must be a positive 63-bit integer`);
    const options = { what: "grant a lease", repeatable: false };
    const answer = await this.#client.call(methods.leaseGrant, { ttl: ttlSeconds, id }, options);
    return { id: answer.id, ttlSeconds: answer.ttl };
  }

  async leaseRevoke(id: bigint): Promise<void> {
    await this.#client.call(methods.leaseRevoke, { id }, { what: `revoke lease ${id}`, repeatable: false });
  }

  async leaseKeepAlive(id: bigint): Promise<{ readonly ttlSeconds: number }> {
    const what = `keep lease ${id} alive`;
    const request = methods.leaseKeepAlive.request.encode({ id });
    const answer = await this.#client.again({ what, repeatable: true }, (leftMs) =>
      oneAnswer(this.#channel, this.#options.clock, methods.leaseKeepAlive.path, request, leftMs),
    );
    const { header, ttl } = methods.leaseKeepAlive.response.decode(answer);
    if (header !== undefined) this.#client.seen(header);
    if (ttl <= 0) throw noLease(what);
    return { ttlSeconds: ttl };
  }

  async leaseTimeToLive(
    id: bigint,
  ): Promise<{ readonly grantedSeconds: number; readonly remainingSeconds: number; readonly keys: Uint8Array[] }> {
    const what = `look up lease ${id}`;
    const answer = await this.#client.call(methods.leaseTimeToLive, { id, keys: true }, { what, repeatable: true });
    if (answer.ttl < 0) throw noLease(what);
    return { grantedSeconds: answer.grantedTtl, remainingSeconds: answer.ttl, keys: [...answer.keys] };
  }

  async leaseList(): Promise<bigint[]> {
    // A member answers from what it has: first it must have all that was acknowledged.
    await this.range({ key: keyOf(ownKeys.election), countOnly: true });
    const answer = await this.#client.call(methods.leaseLeases, {}, { what: "list the leases", repeatable: true });
    return answer.leases.map(({ id }) => id).sort((a, b) => (a < b ? -1 : 1));
  }

  onLeadership(listener: (term: number | undefined) => void): () => void {
    return this.#election.onLeadership(listener);
  }

  // Status

  /** Of etcd's member that answers, at most `statusEveryMs` old but for the revision. `term` and `isLeader` are this server's lead. */
  status(): StoreStatus {
    const { revision, clusterId, memberId } = this.#client;
    const { alarm, ...measured } = this.#measured;
    const { term, lastTerm } = this.#election;
    return {
      revision,
      compactRevision: this.#compactRevision,
      term: term ?? lastTerm,
      isLeader: term !== undefined,
      clusterId,
      memberId,
      ...measured,
      ...(alarm === undefined ? {} : { alarm }),
    };
  }

  async #measure(): Promise<void> {
    const options = { what: "get etcd's status", repeatable: true };
    const status = await this.#client.call(methods.status, {}, options);
    const { alarms } = await this.#client.call(methods.alarm, { action: "GET" }, options);
    const before = this.#measured.alarm;
    const has = (wanted: string) => alarms.some(({ alarm }) => alarm === wanted);
    const alarm = has("CORRUPT") ? "CORRUPT" : has("NOSPACE") ? "NOSPACE" : undefined;
    this.#measured = {
      leaderId: status.leader,
      appliedIndex: status.raftAppliedIndex,
      commitIndex: status.raftIndex,
      bytesInUse: status.dbSizeInUse,
      bytesOnDisk: status.dbSize,
      alarm,
    };
    if (alarm === before) return;
    const { log } = this.#options;
    if (alarm === "NOSPACE")
      log.error(
        "etcd rejects writes because its space quota is exceeded. Compact and defragment it, then run: etcdctl alarm disarm",
      );
    else if (alarm === "CORRUPT") log.error("etcd rejects all requests because it detected that its data is corrupt");
    else log.info("etcd's alarm was cleared", { alarm: before });
  }

  #planMeasure(delayMs = this.#options.statusEveryMs ?? 15_000): void {
    this.#statusTimer?.cancel();
    this.#statusTimer = this.#options.clock.schedule(delayMs, () => {
      this.#measure()
        .catch((error: unknown) => this.#options.log.debug("cannot get etcd's status", { error: describeError(error) }))
        .finally(() => {
          if (this.#closing === undefined) this.#planMeasure();
        });
    });
  }

  #noteNoSpace(): void {
    if (this.#measured.alarm === undefined && this.#closing === undefined) this.#planMeasure(0);
  }

  close(): Promise<void> {
    this.#closing ??= this.#close();
    return this.#closing;
  }

  async #close(): Promise<void> {
    const { clock } = this.#options;
    this.#statusTimer?.cancel();
    this.#compaction?.close();
    // An etcd that does not answer is not waited for: the lease ends by itself.
    let timer: Timer | undefined;
    const late = new Promise<void>((resolve) => {
      timer = clock.schedule(1000, resolve);
    });
    await Promise.race([this.#election.close(), late]);
    timer?.cancel();
    this.#watches.close();
    this.#client.close();
  }
}

function noLease(what: string): StoreError {
  return new StoreError("LeaseNotFound", `Cannot ${what}: it has expired or was revoked`);
}

/** "3.4.23", "3.5.0-rc.1" */
function isKnownVersion(version: string): boolean {
  const [major = 0, minor = 0] = version.split(".").map(Number);
  return major > 3 || (major === 3 && minor >= 4);
}

/** A stream of which one answer is wanted. */
function oneAnswer(
  channel: GrpcChannel,
  clock: Clock,
  path: string,
  request: Uint8Array,
  timeoutMs: number,
): Promise<Uint8Array> {
  return new Promise((resolve, reject) => {
    const late = new GrpcCallError(grpcCodes.deadlineExceeded, `No response to ${path} within ${timeoutMs} ms`, {
      sent: true,
    });
    const done = () => {
      timer.cancel();
      stream?.cancel();
    };
    const timer = clock.schedule(timeoutMs, () => {
      reject(late);
      done();
    });
    let stream: ReturnType<GrpcChannel["stream"]> | undefined;
    stream = channel.stream(path, {
      message: (message) => {
        resolve(message);
        done();
      },
      ended: (error) => {
        reject(error ?? new GrpcCallError(grpcCodes.unavailable, "etcd closed the stream", { sent: true }));
        timer.cancel();
      },
    });
    stream.send(request);
  });
}
