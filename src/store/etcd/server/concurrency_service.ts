/** etcd's Lock and Election services, and grpc.health.v1, implemented on a store. */
import { Buffer } from "node:buffer";
import type { Clock } from "../../../env/clock.ts";
import { sleep } from "../../../env/clock.ts";
import { GrpcError, grpcCodes, type UnaryCall } from "../../../protocols/grpc/grpc.ts";
import type { Encodable } from "../../../protocols/protobuf/schema.ts";
import type { ClusterStore } from "../../cluster.ts";
import type { KeyRange, KeyValue, Operation, RangeRequest, StoreError, TxnRequest, WatchEvent } from "../../store.ts";
import type * as messages from "../protocol/concurrency_messages.ts";
import { etcdError } from "../protocol/errors.ts";
import { methods } from "../protocol/services.ts";
import { type Handler, type ResponseStream, serverStreamHandler, unaryHandler } from "./handlers.ts";
import { headerOf } from "./header.ts";

const noBytes = new Uint8Array(0);
/** The TTL of the lease that is granted if the client supplies none, as in etcd. */
const defaultLeaseSeconds = 60;

/**
 * Returns the handlers of the Lock and Election services. Each waiter creates a leased key under the lock's name, and
 * the oldest key holds the lock. etcd's client-side implementations (etcdctl lock, elect) do the same, so they
 * interoperate with these services.
 */
export function concurrencyService(store: ClusterStore): Handler[] {
  const notLeaderError = () => new GrpcError(grpcCodes.unknown, "election: not leader");
  const missingLeaderFieldError = () => new GrpcError(grpcCodes.unknown, '"leader" field must be provided');
  return [
    unaryHandler(store, methods.lock, async ({ name, lease }, call) => {
      const { key } = await acquire(store, name, lease, noBytes, call);
      return { header: headerOf(store), key };
    }),
    unaryHandler(store, methods.unlock, async ({ key }) => {
      if (key.length === 0) throw etcdError("emptyKey");
      const { revision } = await store.txn({ compare: [], success: [{ type: "deleteRange", key }], failure: [] });
      return { header: headerOf(store, revision) };
    }),
    unaryHandler(store, methods.campaign, async ({ name, lease, value }, call) => {
      const leaderKv = await acquire(store, name, lease, value, call);
      return {
        header: headerOf(store),
        leader: { name, key: leaderKv.key, rev: leaderKv.createRevision, lease: leaderKv.lease },
      };
    }),
    unaryHandler(store, methods.proclaim, async ({ leader, value }) => {
      if (leader === undefined) throw missingLeaderFieldError();
      const { key, rev, lease } = leader;
      const { succeeded, revision } = await store.txn(txnIfSameKey(key, rev, { type: "put", key, value, lease }));
      if (!succeeded) throw notLeaderError();
      return { header: headerOf(store, revision) };
    }),
    unaryHandler(store, methods.leader, async ({ name }) => {
      const { kv, revision } = await readOldestKey(store, prefixRangeOf(name));
      if (kv === undefined) throw new GrpcError(grpcCodes.unknown, "election: no leader");
      return { header: headerOf(store, revision), kv };
    }),
    serverStreamHandler(store, methods.observe, ({ name }, responses) => observe(store, name, responses)),
    unaryHandler(store, methods.resign, async ({ leader }) => {
      if (leader === undefined) throw missingLeaderFieldError();
      const { key, rev } = leader;
      const { revision } = await store.txn(txnIfSameKey(key, rev, { type: "deleteRange", key }));
      return { header: headerOf(store, revision) };
    }),
  ];
}

/** A transaction that runs `operation` only if the key still has this create revision. */
function txnIfSameKey(key: Uint8Array, createRevision: number, operation: Operation): TxnRequest {
  if (key.length === 0) throw etcdError("emptyKey");
  const compare = { key, target: "create", result: "=", operand: createRevision } as const;
  return { compare: [compare], success: [operation], failure: [] };
}

/** The range of all keys under "NAME/". */
function prefixRangeOf(name: Uint8Array): Required<KeyRange> {
  const key = Buffer.concat([name, Buffer.from("/")]);
  const end = Buffer.from(key);
  // Replace the final "/" (0x2f) with the next byte value, which gives the exclusive end of the prefix range.
  end[end.length - 1] = 0x30;
  return { key, end };
}

/** Resolves when the lock is held. If the client cancels first, its key is removed from the queue. */
async function acquire(
  store: ClusterStore,
  name: Uint8Array,
  requestedLease: bigint,
  value: Uint8Array,
  call: UnaryCall,
): Promise<KeyValue> {
  const cancellation = new AbortController();
  call.onCancel(() => cancellation.abort());
  const lease = requestedLease === 0n ? (await store.leaseGrant(defaultLeaseSeconds)).id : requestedLease;
  const prefix = prefixRangeOf(name);
  const key = Buffer.concat([prefix.key, Buffer.from(lease.toString(16))]);
  const { ownKv, isHeld } = await enqueue(store, prefix, key, lease, value);
  // The key may already hold the lock, from an earlier call with the same lease. Return now in that case, because the
  // `catch` below would delete the key, and so release the lock, if this call were cancelled.
  if (isHeld) return ownKv;
  try {
    await waitUntilOldest(store, prefix, ownKv, cancellation.signal);
    const currentKv = (await store.range({ key })).kvs[0];
    if (currentKv?.createRevision !== ownKv.createRevision)
      throw new GrpcError(grpcCodes.unknown, "mutex: session is expired");
    return currentKv;
  } catch (error) {
    await store.txn(txnIfSameKey(key, ownKv.createRevision, { type: "deleteRange", key })).catch(() => undefined);
    throw error;
  }
}

/** Creates the waiter's key unless it exists. `isHeld` is true if the key already held the lock. */
async function enqueue(
  store: ClusterStore,
  prefix: Required<KeyRange>,
  key: Uint8Array,
  lease: bigint,
  value: Uint8Array,
): Promise<{ readonly ownKv: KeyValue; readonly isHeld: boolean }> {
  const compare = { key, target: "create", result: "=", operand: 0 } as const;
  const put = { type: "put", key, value, lease } as const;
  const get = { type: "range", request: { key } } as const;
  const getOldest = { type: "range", request: oldestKeyRequest(prefix) } as const;
  const { results } = await store.txn({ compare: [compare], success: [put, get], failure: [get, getOldest] });
  const [ownKv, holder] = results.flatMap((result) => (result.type === "range" ? result.kvs : []));
  if (ownKv === undefined) throw new Error("A key that was just written is missing");
  const isHeld = holder?.createRevision === ownKv.createRevision;
  // If the key was already queued with a different value, update the value.
  if (Buffer.compare(ownKv.value, value) !== 0) await store.txn(txnIfSameKey(key, ownKv.createRevision, put));
  return { ownKv, isHeld };
}

/** Resolves when no older key is left under `prefix`. Throws if `signal` is aborted. */
async function waitUntilOldest(
  store: ClusterStore,
  prefix: Required<KeyRange>,
  ownKv: KeyValue,
  signal: AbortSignal,
): Promise<void> {
  while (!signal.aborted) {
    const { kvs, revision } = await store.range({
      ...prefix,
      maxCreateRevision: ownKv.createRevision - 1,
      sort: { by: "create", order: "descend" },
      limit: 1,
      keysOnly: true,
    });
    const predecessor = kvs[0];
    if (predecessor === undefined) return;
    await waitUntilDeleted(store, predecessor.key, revision, signal);
  }
  throw new GrpcError(grpcCodes.cancelled, "context canceled");
}

/** Resolves when the key is deleted after `revision`. It may also resolve early, so the caller must check again. */
function waitUntilDeleted(store: ClusterStore, key: Uint8Array, revision: number, signal: AbortSignal): Promise<void> {
  return waitForChange(store, { key }, revision + 1, signal, { noPut: true });
}

/**
 * Waits for the first change at or after `startRevision` for which `shouldStopAt` returns true. Also resolves if
 * `signal` is aborted or the history is compacted. Throws if the store stops.
 */
function waitForChange(
  store: ClusterStore,
  range: KeyRange,
  startRevision: number,
  signal: AbortSignal,
  filter: { readonly noPut?: boolean; readonly noDelete?: boolean } = {},
  shouldStopAt: (revision: number, event: WatchEvent) => boolean = () => true,
): Promise<void> {
  const { promise, resolve, reject } = Promise.withResolvers<void>();
  let found = false;
  const watch = store.watch(
    { ...range, startRevision, filter },
    {
      events(revision, events) {
        for (const event of events) if (!found && shouldStopAt(revision, event)) found = true;
        if (found) resolve();
      },
      ended: (reason: StoreError) => (reason.code === "Compacted" ? resolve() : reject(reason)),
    },
  );
  const stop = () => resolve();
  signal.addEventListener("abort", stop, { once: true });
  if (signal.aborted) resolve();
  return promise.finally(() => {
    watch.cancel();
    signal.removeEventListener("abort", stop);
  });
}

const oldestKeyRequest = (prefix: KeyRange): RangeRequest => ({
  ...prefix,
  sort: { by: "create", order: "ascend" },
  limit: 1,
});

async function readOldestKey(store: ClusterStore, prefix: KeyRange) {
  const { kvs, revision } = await store.range(oldestKeyRequest(prefix));
  return { kv: kvs[0], revision };
}

/** Streams each value that the leader proclaims, in order, then continues with the next leader. */
async function observe(
  store: ClusterStore,
  name: Uint8Array,
  responses: ResponseStream<Encodable<typeof messages.leaderResponse>>,
): Promise<void> {
  const prefix = prefixRangeOf(name);
  while (!responses.signal.aborted) {
    const { kv, revision } = await readOldestKey(store, prefix);
    if (kv === undefined) {
      await waitForChange(store, prefix, revision + 1, responses.signal, { noDelete: true });
      continue;
    }
    await responses.send({ header: headerOf(store, revision), kv });
    await streamUntilDeleted(store, kv.key, revision + 1, responses);
  }
}

/** Streams the key's values until the key is deleted, the history is compacted or the client falls too far behind. */
async function streamUntilDeleted(
  store: ClusterStore,
  key: Uint8Array,
  startRevision: number,
  responses: ResponseStream<Encodable<typeof messages.leaderResponse>>,
): Promise<void> {
  let lastSend = Promise.resolve();
  let unsentCount = 0;
  await waitForChange(store, { key }, startRevision, responses.signal, {}, (revision, { type, kv }) => {
    if (type === "delete" || unsentCount >= maxUnsentValues) return true;
    unsentCount++;
    lastSend = lastSend.then(async () => {
      await responses.send({ header: headerOf(store, revision), kv });
      unsentCount--;
    });
    return false;
  });
  await lastSend;
}

/** The maximum number of values queued for a slow observer. Beyond this limit, the stream skips to the newest value. */
const maxUnsentValues = 1000;

/** How often a health watch polls for changes. */
const healthPollMs = 1000;

/** The gRPC health service. It reports SERVING if the cluster has a leader and there is no CORRUPT alarm. */
export function healthService(store: ClusterStore, clock: Clock): Handler[] {
  const health = () => {
    const { leaderId, alarm } = store.status();
    return leaderId !== 0n && alarm !== "CORRUPT" ? ("SERVING" as const) : ("NOT_SERVING" as const);
  };
  return [
    unaryHandler(store, methods.healthCheck, ({ service }) => {
      if (service !== "") throw new GrpcError(grpcCodes.notFound, "unknown service");
      return { status: health() };
    }),
    serverStreamHandler(store, methods.healthWatch, async ({ service }, responses) => {
      let lastSent: string | undefined;
      while (!responses.signal.aborted) {
        const status = service === "" ? health() : ("SERVICE_UNKNOWN" as const);
        if (status !== lastSent) await responses.send({ status });
        lastSent = status;
        await sleep(clock, healthPollMs, responses.signal);
      }
    }),
  ];
}
