/**
 * etcd's Watch service, implemented on a store. Many watches share one stream.
 *
 * - A watch delivers each change once, in revision order. All changes of a revision are in one response, unless the
 *   client accepts fragments.
 * - A slow client uses no extra memory. While too many bytes are queued for it, any watch that gets new events is
 *   paused. The watch resumes from the same revision once the client has caught up. If that revision has been compacted
 *   meanwhile, the watch is cancelled, as in etcd.
 * - Watch ID -1 marks a response that belongs to no single watch, as in etcd.
 */
import { Buffer } from "node:buffer";
import type { Clock, Timer } from "../../../env/clock.ts";
import type { ServerStream, StreamReceiver } from "../../../protocols/grpc/grpc.ts";
import type { Decoded } from "../../../protocols/protobuf/schema.ts";
import type { ClusterStore } from "../../cluster.ts";
import type { KeyRange, StoreError, Watch, WatchEvent, WatchRequest } from "../../store.ts";
import { etcdError } from "../protocol/errors.ts";
import type * as messages from "../protocol/kv_messages.ts";
import { methods } from "../protocol/services.ts";
import { asEtcdError, type Handler } from "./handlers.ts";
import { headerOf } from "./header.ts";

type CreateRequest = Decoded<typeof messages.watchCreateRequest>;

export interface WatchServiceOptions {
  readonly store: ClusterStore;
  readonly clock: Clock;
  /** How often an idle watch with `progressNotify` is sent the current revision. Default 10 minutes, as in etcd. */
  readonly progressIntervalMs?: number;
  /** The size at which responses are split, if the client accepts fragments. Default 2 MiB, as in etcd. */
  readonly fragmentBytes?: number;
}

/** Consecutive revisions are batched into one response up to this size. */
const batchBytes = 512 * 1024;
/** A watch with new events is paused while more than this many bytes are queued for the client. */
const pauseAtBytes = 1024 * 1024;
/** A client is disconnected if it sends more requests while this many bytes are queued for it. */
const maxQueuedBytes = 16 * 1024 * 1024;

export function watchService(options: WatchServiceOptions): Handler[] {
  return [[methods.watch.path, { kind: "stream", open: (call) => new WatchStream(options, call) }]];
}

/** The events of one revision, and their encoding. */
interface EncodedRevision {
  readonly revision: number;
  readonly events: readonly WatchEvent[];
  readonly bytes: Uint8Array;
}

interface ClientWatch {
  readonly id: number;
  readonly request: WatchRequest;
  readonly acceptsFragments: boolean;
  readonly progressNotify: boolean;
  /** The first revision that has not been delivered. */
  nextRevision: number;
  /** Undefined while the watch is paused for a slow client. */
  storeWatch: Watch | undefined;
  pending: EncodedRevision[];
  pendingBytes: number;
  /** Whether the watch has had events since the last progress check. */
  hadRecentEvents: boolean;
  /** Whether a periodic progress notification is due. It is sent when the store reports the watch's progress. */
  isNotificationDue: boolean;
}

class WatchStream implements StreamReceiver {
  readonly #options: WatchServiceOptions;
  readonly #store: ClusterStore;
  readonly #call: ServerStream;
  readonly #watches = new Map<number, ClientWatch>();
  #nextId = 0;
  readonly #watchesWithPendingEvents = new Set<ClientWatch>();
  #flushScheduled = false;
  readonly #paused = new Set<ClientWatch>();
  /**
   * The pending progress request: the watches that have not reported progress yet, and the lowest revision reported so
   * far.
   */
  #progressRequest: { readonly awaitedWatches: Set<ClientWatch>; revision: number } | undefined;
  #timer: Timer | undefined;
  #isEnded = false;

  constructor(options: WatchServiceOptions, call: ServerStream) {
    this.#options = options;
    this.#store = options.store;
    this.#call = call;
  }

  message(bytes: Uint8Array): void {
    if (this.#isEnded) return;
    try {
      const { createRequest, cancelRequest, progressRequest } = methods.watch.request.decode(bytes);
      if (createRequest !== undefined) this.#create(createRequest);
      else if (cancelRequest !== undefined) this.#cancel(cancelRequest.watchId);
      else if (progressRequest !== undefined) this.#requestProgress();
    } catch (error) {
      this.#end(error);
    }
  }

  /** Does nothing, because the server continues to send events after the client has closed its side of the stream. */
  halfClosed(): void {}

  cancelled(): void {
    this.#release();
  }

  // Requests

  #create(request: CreateRequest): void {
    const range = watchedRange(request);
    const idOrRejection =
      range === undefined ? "mvcc: watcher range is empty" : this.#allocateIdOrReject(request.watchId);
    if (range === undefined || typeof idOrRejection === "string") {
      this.#respond({ watchId: -1, created: true, canceled: true, cancelReason: String(idOrRejection) });
      return;
    }
    const filter = { noPut: request.filters.includes("NOPUT"), noDelete: request.filters.includes("NODELETE") };
    const clientWatch: ClientWatch = {
      id: idOrRejection,
      request: { ...range, previous: request.prevKv, filter },
      acceptsFragments: request.fragment,
      progressNotify: request.progressNotify,
      nextRevision: request.startRevision > 0 ? request.startRevision : this.#store.status().revision + 1,
      storeWatch: undefined,
      pending: [],
      pendingBytes: 0,
      hadRecentEvents: false,
      isNotificationDue: false,
    };
    this.#watches.set(idOrRejection, clientWatch);
    this.#respond({ watchId: idOrRejection, created: true });
    this.#startStoreWatch(clientWatch);
    if (clientWatch.progressNotify) this.#scheduleProgressCheck();
  }

  /** Returns the new watch's ID, or etcd's reason for rejecting the requested ID. */
  #allocateIdOrReject(requestedId: number): number | string {
    if (requestedId !== 0)
      return this.#watches.has(requestedId) ? "mvcc: duplicate watch ID provided on the WatchStream" : requestedId;
    while (this.#watches.has(this.#nextId)) this.#nextId++;
    return this.#nextId++;
  }

  #cancel(id: number): void {
    const clientWatch = this.#watches.get(id);
    if (clientWatch === undefined) return;
    this.#drop(clientWatch);
    this.#respond({ watchId: id, canceled: true });
  }

  /**
   * Handles a progress request. Sends a single response when every watch on the stream has caught up with the current
   * revision.
   */
  #requestProgress(): void {
    if (this.#watches.size === 0) {
      this.#respond({ watchId: -1 });
      return;
    }
    this.#progressRequest = { awaitedWatches: new Set(this.#watches.values()), revision: Number.POSITIVE_INFINITY };
    for (const { storeWatch } of this.#watches.values()) storeWatch?.requestProgress();
  }

  // Events from the store

  #startStoreWatch(clientWatch: ClientWatch): void {
    clientWatch.storeWatch = this.#store.watch(
      { ...clientWatch.request, startRevision: clientWatch.nextRevision },
      {
        events: (revision, events) => this.#onEvents(clientWatch, revision, events),
        progress: (revision) => this.#onProgress(clientWatch, revision),
        ended: (reason) => this.#onWatchEnded(clientWatch, reason),
      },
    );
    if (clientWatch.isNotificationDue || this.#progressRequest?.awaitedWatches.has(clientWatch))
      clientWatch.storeWatch.requestProgress();
  }

  #onEvents(clientWatch: ClientWatch, revision: number, events: readonly WatchEvent[]): void {
    if (this.#call.queuedBytes > pauseAtBytes) {
      this.#pause(clientWatch, revision);
      return;
    }
    const bytes = encodeEventsCached(events);
    if (clientWatch.pendingBytes + bytes.length > batchBytes) this.#sendPendingEvents(clientWatch);
    clientWatch.nextRevision = revision + 1;
    clientWatch.pending.push({ revision, events, bytes });
    clientWatch.pendingBytes += bytes.length;
    clientWatch.hadRecentEvents = true;
    this.#watchesWithPendingEvents.add(clientWatch);
    if (this.#flushScheduled) return;
    this.#flushScheduled = true;
    queueMicrotask(() => {
      this.#flushScheduled = false;
      for (const unsent of this.#watchesWithPendingEvents) this.#sendPendingEvents(unsent);
    });
  }

  #onProgress(clientWatch: ClientWatch, revision: number): void {
    this.#sendPendingEvents(clientWatch);
    clientWatch.nextRevision = Math.max(clientWatch.nextRevision, revision + 1);
    if (clientWatch.isNotificationDue) {
      clientWatch.isNotificationDue = false;
      if (!clientWatch.hadRecentEvents) this.#respond({ watchId: clientWatch.id }, revision);
    }
    this.#recordProgress(clientWatch, revision);
  }

  #recordProgress(clientWatch: ClientWatch, revision: number): void {
    const progress = this.#progressRequest;
    if (progress === undefined || !progress.awaitedWatches.delete(clientWatch)) return;
    progress.revision = Math.min(progress.revision, revision);
    if (progress.awaitedWatches.size > 0) return;
    this.#progressRequest = undefined;
    this.#respond({ watchId: -1 }, Number.isFinite(progress.revision) ? progress.revision : undefined);
  }

  #onWatchEnded(clientWatch: ClientWatch, reason: StoreError): void {
    if (reason.code !== "Compacted") {
      this.#end(reason);
      return;
    }
    this.#sendPendingEvents(clientWatch);
    this.#drop(clientWatch);
    this.#respond({ watchId: clientWatch.id, canceled: true, compactRevision: reason.compactRevision ?? 0 });
  }

  // Slow clients

  #pause(clientWatch: ClientWatch, revision: number): void {
    clientWatch.nextRevision = revision;
    clientWatch.storeWatch?.cancel();
    clientWatch.storeWatch = undefined;
    this.#paused.add(clientWatch);
    if (this.#paused.size > 1) return;
    void this.#call.drained().then(() => {
      const pausedWatches = [...this.#paused];
      this.#paused.clear();
      if (!this.#isEnded) for (const pausedWatch of pausedWatches) this.#startStoreWatch(pausedWatch);
    });
  }

  // Responses

  #sendPendingEvents(clientWatch: ClientWatch): void {
    this.#watchesWithPendingEvents.delete(clientWatch);
    const { pending } = clientWatch;
    const last = pending[pending.length - 1];
    if (last === undefined) return;
    clientWatch.pending = [];
    const { pendingBytes } = clientWatch;
    clientWatch.pendingBytes = 0;
    const maxBytes = this.#options.fragmentBytes ?? 2 * 1024 * 1024;
    if (clientWatch.acceptsFragments && pendingBytes > maxBytes) {
      this.#sendFragments(clientWatch, pending, maxBytes);
      return;
    }
    const encodedHeader = this.#encodeWithHeader({ watchId: clientWatch.id }, last.revision);
    this.#call.send(Buffer.concat([encodedHeader, ...pending.map(({ bytes }) => bytes)]));
  }

  #sendFragments(clientWatch: ClientWatch, pending: readonly EncodedRevision[], maxBytes: number): void {
    const revision = pending[pending.length - 1]?.revision;
    let encodedParts: Uint8Array[] = [];
    let size = 0;
    const send = (hasMoreFragments: boolean) => {
      this.#call.send(
        Buffer.concat([
          this.#encodeWithHeader({ watchId: clientWatch.id, fragment: hasMoreFragments }, revision),
          ...encodedParts,
        ]),
      );
      encodedParts = [];
      size = 0;
    };
    for (const event of pending.flatMap(({ events }) => events)) {
      const bytes = encodeEvents([event]);
      if (encodedParts.length > 0 && size + bytes.length > maxBytes) send(/* hasMoreFragments */ true);
      encodedParts.push(bytes);
      size += bytes.length;
    }
    send(/* hasMoreFragments */ false);
  }

  #encodeWithHeader(response: Parameters<typeof methods.watch.response.encode>[0], revision?: number): Uint8Array {
    return methods.watch.response.encode({ ...response, header: headerOf(this.#store, revision) });
  }

  #respond(response: Parameters<typeof methods.watch.response.encode>[0], revision?: number): void {
    if (this.#isEnded) return;
    if (this.#call.queuedBytes > maxQueuedBytes) this.#end(etcdError("tooManyRequests"));
    else this.#call.send(this.#encodeWithHeader(response, revision));
  }

  // Cleanup

  #drop(clientWatch: ClientWatch): void {
    this.#watches.delete(clientWatch.id);
    this.#watchesWithPendingEvents.delete(clientWatch);
    this.#paused.delete(clientWatch);
    clientWatch.storeWatch?.cancel();
    // A pending progress request no longer waits for this watch.
    this.#recordProgress(clientWatch, Number.POSITIVE_INFINITY);
  }

  #end(error: unknown): void {
    if (this.#isEnded) return;
    this.#release();
    this.#call.end(asEtcdError(this.#store, error));
  }

  #release(): void {
    this.#isEnded = true;
    this.#timer?.cancel();
    for (const { storeWatch } of this.#watches.values()) storeWatch?.cancel();
    this.#watches.clear();
    this.#watchesWithPendingEvents.clear();
    this.#paused.clear();
  }

  /** Schedules the periodic progress notifications for idle watches. */
  #scheduleProgressCheck(): void {
    this.#timer ??= this.#options.clock.schedule(this.#options.progressIntervalMs ?? 600_000, () => {
      this.#timer = undefined;
      if (this.#isEnded) return;
      let hasNotifyWatch = false;
      for (const clientWatch of this.#watches.values()) {
        if (!clientWatch.progressNotify) continue;
        hasNotifyWatch = true;
        if (!clientWatch.hadRecentEvents) {
          clientWatch.isNotificationDue = true;
          clientWatch.storeWatch?.requestProgress();
        }
        clientWatch.hadRecentEvents = false;
      }
      if (hasNotifyWatch) this.#scheduleProgressCheck();
    });
  }
}

/** Returns the key range to watch, or undefined if the range is empty. An empty key is treated as the lowest key. */
function watchedRange({ key, rangeEnd }: CreateRequest): KeyRange | undefined {
  const from = key.length === 0 ? new Uint8Array([0]) : key.slice();
  if (rangeEnd.length === 0) return { key: from };
  const isUnbounded = rangeEnd.length === 1 && rangeEnd[0] === 0;
  if (!isUnbounded && Buffer.compare(from, rangeEnd) >= 0) return undefined;
  return { key: from, end: rangeEnd.slice() };
}

/**
 * Encodes events as a watch response without a header. Concatenated protobuf messages decode as one message, so the
 * result can be appended to an encoded header.
 */
function encodeEvents(events: readonly WatchEvent[]): Uint8Array {
  return methods.watch.response.encode({
    events: events.map(({ type, kv, previous }) => ({
      type: type === "put" ? "PUT" : "DELETE",
      kv,
      prevKv: previous,
    })),
  });
}

/**
 * The most recently encoded events. The store passes the same array to consecutive watches with the same options, so
 * this cache avoids encoding the array once per watch.
 */
let lastEvents: readonly WatchEvent[] = [];
let lastEncoded: Uint8Array = new Uint8Array(0);

function encodeEventsCached(events: readonly WatchEvent[]): Uint8Array {
  if (events !== lastEvents) {
    lastEncoded = encodeEvents(events);
    lastEvents = events;
  }
  return lastEncoded;
}
