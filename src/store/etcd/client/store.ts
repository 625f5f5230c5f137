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
import { EtcdClient, internalKeys, utf8Bytes } from "./client.ts";
import { EtcdCompaction } from "./compaction.ts";
import { Election, guardedByTerm, staleTermError } from "./election.ts";
import { rangeMessage, rangeResult, txnMessage, txnResult } from "./messages.ts";
import { EtcdWatches } from "./watches.ts";

export interface EtcdStoreOptions {
  readonly endpoints: readonly string[];
  readonly tls?: OpenChannelOptions["tls"];
  readonly clock: Clock;
  readonly random: Random;
  readonly log: Log;
  /** Identifies this server to the others that share the etcd. */
  readonly name: string;
  /** The timeout for each request, including retries. Default 10 s. */
  readonly requestTimeoutMs?: number;
  /** How long to wait for etcd at startup. Default 30 s. */
  readonly startTimeoutMs?: number;
  /** The TTL of the leader's lease. Replacing a failed leader takes about this long. Default 10. */
  readonly leaderTtlSeconds?: number;
  /**
   * How often the leader compacts etcd. Each compaction retains at least the last `everyMs` of history. Default 5
   * minutes.
   */
  readonly compaction?: { readonly everyMs: number } | "off";
  /** How often etcd's status is polled. Default 15 s. */
  readonly statusIntervalMs?: number;
  /** Overrides how the gRPC channel is opened. For tests. */
  readonly openChannel?: (options: OpenChannelOptions) => GrpcChannel;
}

/** A warning is logged if etcd takes longer than this to respond at startup. */
const slowStartWarningMs = 2000;

/**
 * Opens a Store backed by an external etcd v3 cluster. Resolves when etcd responds and has a quorum. Throws Unavailable
 * after `startTimeoutMs`, or InvalidArgument if etcd denies access or is older than 3.4.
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
  #lastStatus = {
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
      // Makes etcd close a stream when its member has no leader, instead of leaving the stream silent.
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
      onSwitchMember: () => this.#watches.reopenStream(),
    });
    const client = this.#client;
    this.#watches = new EtcdWatches({
      channel,
      clock,
      random,
      log,
      onHeader: (header) => client.recordHeader(header),
      switchMember: () => client.switchMember(),
      // Writes a marker key (the "fence") to track the progress of watches. Events arrive in order, so a watch that has
      // seen this write has also seen all earlier writes.
      writeFence: async () => {
        const put = { key: utf8Bytes(internalKeys.fence) };
        const { header } = await client.call(methods.put, put, {
          operation: "write the fence key",
          isIdempotent: true,
        });
        return header?.revision ?? 0;
      },
    });
    const ttlSeconds = options.leaderTtlSeconds ?? 10;
    this.#election = new Election({ store: this, clock, log, name: options.name, ttlSeconds });
  }

  async start(): Promise<void> {
    const { clock, log, endpoints, startTimeoutMs = 30_000, compaction } = this.#options;
    const endpointList = endpoints.join(", ");
    // Retrying does not fix an untrusted certificate.
    const isPermanent = ({ message }: StoreError) => /certificate|unknown ca/i.test(message);
    const callOptions = {
      operation: `use the etcd at ${endpointList}`,
      isIdempotent: true,
      timeoutMs: startTimeoutMs,
      isPermanent,
    };
    const warningTimer = clock.schedule(slowStartWarningMs, () =>
      log.warn("the store is waiting for etcd", { etcd: endpointList }),
    );
    const { version } = await this.#client.call(methods.status, {}, callOptions).finally(() => warningTimer.cancel());
    if (!isSupportedVersion(version))
      throw new StoreError(
        "InvalidArgument",
        `The etcd at ${endpointList} is version ${version}, but 3.4 or later is required`,
      );
    // A linearizable read proves that there is a quorum, and returns the current revision.
    await this.#client.call(methods.range, { key: utf8Bytes(internalKeys.election), countOnly: true }, callOptions);
    await this.#pollStatus();
    const { alarm } = this.#lastStatus;
    const { revision } = this.#client;
    log.info("store is open", { etcd: endpointList, version, revision, ...(alarm === undefined ? {} : { alarm }) });
    this.#scheduleStatusPoll();
    if (compaction === "off") return;
    this.#compaction = new EtcdCompaction({
      store: this,
      clock,
      log,
      intervalMs: compaction?.everyMs ?? 300_000,
      isLeader: () => this.#election.term !== undefined,
    });
  }

  // Keys

  async range(request: RangeRequest): Promise<RangeResponse> {
    const options = { operation: "read the keys", isIdempotent: true };
    return rangeResult(await this.#client.call(methods.range, rangeMessage(request), options));
  }

  async txn(request: TxnRequest): Promise<TxnResponse> {
    const { term } = request;
    // A term is the create revision of the election key, and `guardedByTerm` checks that the two still match. While
    // there is no leader, the key does not exist, and etcd reports its create revision as 0. Term 0 would then pass the
    // check, so reject it here.
    if (term !== undefined && term <= 0) throw staleTermError(term);
    const message = txnMessage(term === undefined ? request : guardedByTerm(request, term));
    const options = { operation: "execute a transaction", isIdempotent: isReadOnly(request) };
    let response: TxnResponse;
    try {
      const reply = await this.#client.call(methods.txn, message, options);
      response = txnResult(reply, reply.header?.revision ?? 0);
    } catch (error) {
      if (error instanceof StoreError && error.code === "NoSpace") this.#pollAfterNoSpace();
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
    // By default, start after the newest revision that this client has seen.
    const start = startRevision > 0 ? startRevision : this.#client.revision + 1;
    return this.#watches.watch({ ...request, startRevision: start }, listener);
  }

  async compact(revision: number): Promise<void> {
    if (!Number.isSafeInteger(revision) || revision < 1)
      throw new StoreError("InvalidArgument", `Cannot compact to ${revision}: not a valid revision`);
    await this.#client.call(
      methods.compact,
      { revision },
      { operation: `compact to ${revision}`, isIdempotent: false },
    );
    this.#compactRevision = Math.max(this.#compactRevision, revision);
  }

  // Leases

  async leaseGrant(ttlSeconds: number, id = 0n): Promise<{ readonly id: bigint; readonly ttlSeconds: number }> {
    if (!Number.isSafeInteger(ttlSeconds) || ttlSeconds < 1 || ttlSeconds > 9_000_000_000)
      throw new StoreError("InvalidArgument", `Invalid lease TTL ${ttlSeconds} s: must be from 1 to 9000000000`);
    if (id < 0n || id > 0x7fff_ffff_ffff_ffffn)
      throw new StoreError("InvalidArgument", `Invalid lease ID ${id}: must be a positive 63-bit integer`);
    const options = { operation: "grant a lease", isIdempotent: false };
    const reply = await this.#client.call(methods.leaseGrant, { ttl: ttlSeconds, id }, options);
    return { id: reply.id, ttlSeconds: reply.ttl };
  }

  async leaseRevoke(id: bigint): Promise<void> {
    await this.#client.call(methods.leaseRevoke, { id }, { operation: `revoke lease ${id}`, isIdempotent: false });
  }

  async leaseKeepAlive(id: bigint): Promise<{ readonly ttlSeconds: number }> {
    const operation = `keep lease ${id} alive`;
    const request = methods.leaseKeepAlive.request.encode({ id });
    const reply = await this.#client.withRetries({ operation, isIdempotent: true }, (remainingMs) =>
      firstResponse(this.#channel, this.#options.clock, methods.leaseKeepAlive.path, request, remainingMs),
    );
    const { header, ttl } = methods.leaseKeepAlive.response.decode(reply);
    if (header !== undefined) this.#client.recordHeader(header);
    if (ttl <= 0) throw leaseNotFoundError(operation);
    return { ttlSeconds: ttl };
  }

  async leaseTimeToLive(
    id: bigint,
  ): Promise<{ readonly grantedSeconds: number; readonly remainingSeconds: number; readonly keys: Uint8Array[] }> {
    const operation = `look up lease ${id}`;
    const reply = await this.#client.call(
      methods.leaseTimeToLive,
      { id, keys: true },
      { operation, isIdempotent: true },
    );
    if (reply.ttl < 0) throw leaseNotFoundError(operation);
    return { grantedSeconds: reply.grantedTtl, remainingSeconds: reply.ttl, keys: [...reply.keys] };
  }

  async leaseList(): Promise<bigint[]> {
    // etcd lists leases from the member's local state, so do a linearizable read first to make the member catch up.
    await this.range({ key: utf8Bytes(internalKeys.election), countOnly: true });
    const reply = await this.#client.call(
      methods.leaseLeases,
      {},
      { operation: "list the leases", isIdempotent: true },
    );
    return reply.leases.map(({ id }) => id).sort((a, b) => (a < b ? -1 : 1));
  }

  onLeadership(listener: (term: number | undefined) => void): () => void {
    return this.#election.onLeadership(listener);
  }

  // Status

  /**
   * Returns the status of the connected etcd member. All fields except the revision can be up to `statusIntervalMs`
   * old. `term` and `isLeader` describe the election among Wherry servers (election.ts), not etcd's Raft state.
   */
  status(): StoreStatus {
    const { revision, clusterId, memberId } = this.#client;
    const { alarm, ...polledStatus } = this.#lastStatus;
    const { term, highestKnownTerm } = this.#election;
    return {
      revision,
      compactRevision: this.#compactRevision,
      term: term ?? highestKnownTerm,
      isLeader: term !== undefined,
      clusterId,
      memberId,
      ...polledStatus,
      ...(alarm === undefined ? {} : { alarm }),
    };
  }

  async #pollStatus(): Promise<void> {
    const options = { operation: "get etcd's status", isIdempotent: true };
    const status = await this.#client.call(methods.status, {}, options);
    const { alarms } = await this.#client.call(methods.alarm, { action: "GET" }, options);
    const previousAlarm = this.#lastStatus.alarm;
    const hasAlarm = (alarmType: string) => alarms.some(({ alarm }) => alarm === alarmType);
    const alarm = hasAlarm("CORRUPT") ? "CORRUPT" : hasAlarm("NOSPACE") ? "NOSPACE" : undefined;
    this.#lastStatus = {
      leaderId: status.leader,
      appliedIndex: status.raftAppliedIndex,
      commitIndex: status.raftIndex,
      bytesInUse: status.dbSizeInUse,
      bytesOnDisk: status.dbSize,
      alarm,
    };
    if (alarm === previousAlarm) return;
    const { log } = this.#options;
    if (alarm === "NOSPACE")
      log.error(
        "etcd rejects writes because its space quota is exceeded. Compact and defragment it, then run: etcdctl alarm disarm",
      );
    else if (alarm === "CORRUPT") log.error("etcd rejects all requests because it detected that its data is corrupt");
    else log.info("etcd's alarm was cleared", { alarm: previousAlarm });
  }

  #scheduleStatusPoll(delayMs = this.#options.statusIntervalMs ?? 15_000): void {
    this.#statusTimer?.cancel();
    this.#statusTimer = this.#options.clock.schedule(delayMs, () => {
      this.#pollStatus()
        .catch((error: unknown) => this.#options.log.debug("cannot get etcd's status", { error: describeError(error) }))
        .finally(() => {
          if (this.#closing === undefined) this.#scheduleStatusPoll();
        });
    });
  }

  #pollAfterNoSpace(): void {
    if (this.#lastStatus.alarm === undefined && this.#closing === undefined) this.#scheduleStatusPoll(0);
  }

  close(): Promise<void> {
    this.#closing ??= this.#close();
    return this.#closing;
  }

  async #close(): Promise<void> {
    const { clock } = this.#options;
    this.#statusTimer?.cancel();
    this.#compaction?.close();
    // Wait at most a second to resign. If etcd does not respond, the lease expires anyway.
    let timer: Timer | undefined;
    const timeout = new Promise<void>((resolve) => {
      timer = clock.schedule(1000, resolve);
    });
    await Promise.race([this.#election.close(), timeout]);
    timer?.cancel();
    this.#watches.close();
    this.#client.close();
  }
}

function leaseNotFoundError(operation: string): StoreError {
  return new StoreError("LeaseNotFound", `Cannot ${operation}: it has expired or was revoked`);
}

/** Accepts etcd 3.4 and later. Versions look like "3.4.23" or "3.5.0-rc.1". */
function isSupportedVersion(version: string): boolean {
  const [major = 0, minor = 0] = version.split(".").map(Number);
  return major > 3 || (major === 3 && minor >= 4);
}

/** Sends one request on a streaming method and returns the first response. */
function firstResponse(
  channel: GrpcChannel,
  clock: Clock,
  path: string,
  request: Uint8Array,
  timeoutMs: number,
): Promise<Uint8Array> {
  return new Promise((resolve, reject) => {
    const timeoutError = new GrpcCallError(
      grpcCodes.deadlineExceeded,
      `No response to ${path} within ${timeoutMs} ms`,
      {
        sent: true,
      },
    );
    const cleanUp = () => {
      timer.cancel();
      stream?.cancel();
    };
    const timer = clock.schedule(timeoutMs, () => {
      reject(timeoutError);
      cleanUp();
    });
    let stream: ReturnType<GrpcChannel["stream"]> | undefined;
    stream = channel.stream(path, {
      message: (message) => {
        resolve(message);
        cleanUp();
      },
      ended: (error) => {
        reject(error ?? new GrpcCallError(grpcCodes.unavailable, "etcd closed the stream", { sent: true }));
        timer.cancel();
      },
    });
    stream.send(request);
  });
}
