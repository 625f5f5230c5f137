/** etcd's Lease service, implemented on a store. */

import type { ServerStream, StreamReceiver } from "../../../protocols/grpc/grpc.ts";
import type { ClusterStore } from "../../cluster.ts";
import { StoreError } from "../../store.ts";
import { etcdError } from "../protocol/errors.ts";
import { methods } from "../protocol/services.ts";
import { asEtcdError, type Handler, unaryHandler } from "./handlers.ts";
import { headerOf } from "./header.ts";

/**
 * The minimum lease TTL, the same as in etcd with its default election timeout. A shorter lease could expire during an
 * election.
 */
const minTtlSeconds = 2;
const maxTtlSeconds = 9_000_000_000;
/** The maximum number of pending keep-alives on one stream. */
const maxPendingKeepAlives = 10_000;
/** The maximum size of the responses queued for a client. A client that exceeds it is disconnected. */
const maxQueuedBytes = 1024 * 1024;

export function leaseService(store: ClusterStore): Handler[] {
  return [
    unaryHandler(store, methods.leaseGrant, async ({ ttl, id }) => {
      if (ttl > maxTtlSeconds) throw etcdError("leaseTtlTooLarge");
      const granted = await store.leaseGrant(Math.max(ttl, minTtlSeconds), id);
      return { header: headerOf(store), id: granted.id, ttl: granted.ttlSeconds };
    }),
    unaryHandler(store, methods.leaseRevoke, async ({ id }) => {
      await store.leaseRevoke(id);
      return { header: headerOf(store) };
    }),
    unaryHandler(store, methods.leaseTimeToLive, async ({ id, keys: wantsKeys }) => {
      const lease = await undefinedIfNotFound(store.leaseTimeToLive(id));
      if (lease === undefined) return { header: headerOf(store), id, ttl: -1 };
      const { grantedSeconds, remainingSeconds, keys } = lease;
      const result = { header: headerOf(store), id, ttl: remainingSeconds, grantedTtl: grantedSeconds };
      return wantsKeys ? { ...result, keys } : result;
    }),
    unaryHandler(store, methods.leaseLeases, async () => {
      const ids = await store.leaseList();
      return { header: headerOf(store), leases: ids.map((id) => ({ id })) };
    }),
    [methods.leaseKeepAlive.path, { kind: "stream", open: (call) => keepAlive(store, call) }],
  ];
}

/** Handles a keep-alive stream. Responses are sent in request order. The response for a missing lease has TTL 0. */
function keepAlive(store: ClusterStore, call: ServerStream): StreamReceiver {
  const { request, response } = methods.leaseKeepAlive;
  let responseChain = Promise.resolve();
  let pendingCount = 0;
  const respond = async (id: bigint, renewal: Promise<{ readonly ttlSeconds: number } | undefined>) => {
    const lease = await renewal;
    pendingCount--;
    call.send(response.encode({ header: headerOf(store), id, ttl: lease?.ttlSeconds ?? 0 }));
  };
  const endWithError = (error: unknown) => call.end(asEtcdError(store, error));
  return {
    message(bytes) {
      const { id } = request.decode(bytes);
      if (++pendingCount > maxPendingKeepAlives || call.queuedBytes > maxQueuedBytes)
        throw etcdError("tooManyRequests");
      const renewal = undefinedIfNotFound(store.leaseKeepAlive(id));
      // Avoid an unhandled rejection while earlier responses are still pending.
      renewal.catch(() => undefined);
      responseChain = responseChain.then(() => respond(id, renewal));
      responseChain.catch(endWithError);
    },
    halfClosed: () => void responseChain.then(() => call.end(), endWithError),
    cancelled: () => undefined,
  };
}

async function undefinedIfNotFound<T>(pending: Promise<T>): Promise<T | undefined> {
  try {
    return await pending;
  } catch (error) {
    if (error instanceof StoreError && error.code === "LeaseNotFound") return undefined;
    throw error;
  }
}
