import type { Clock, Timer } from "../../../env/clock.ts";
import { describeError, type Log } from "../../../env/log.ts";
import type { Random } from "../../../env/random.ts";
import { nextBackoffMs } from "../../../lib/backoff.ts";
import type { ClientStream, GrpcChannel, GrpcError } from "../../../protocols/grpc/grpc.ts";
import type { Decoded, Encodable } from "../../../protocols/protobuf/schema.ts";
import { compareBytes } from "../../bytes.ts";
import { StoreError, type Watch, type WatchEvent, type WatchListener, type WatchRequest } from "../../store.ts";
import type { responseHeader, watchCreateRequest, watchResponse } from "../protocol/kv_messages.ts";
import { methods } from "../protocol/services.ts";
import { closedError, internalKeys, utf8Bytes } from "./client.ts";
import { isMemberUnavailableError } from "./errors.ts";
import { watchEvent } from "./messages.ts";

export interface WatchesOptions {
  readonly channel: GrpcChannel;
  readonly clock: Clock;
  readonly random: Random;
  readonly log: Log;
  readonly onHeader: (header: Decoded<typeof responseHeader>) => void;
  /** Switches to another member, because the current one has lost quorum. */
  readonly switchMember: () => void;
  /**
   * Writes the fence key and returns the write's revision. The fence key is a marker for detecting a watch's progress
   * (see `EtcdWatches`).
   */
  readonly writeFence: () => Promise<number>;
}

interface Watcher {
  readonly request: WatchRequest;
  readonly listener: WatchListener;
  /** The next revision to deliver. All earlier events in the range have been delivered. */
  nextRevision: number;
  /** The watch ID on the server. Each create request uses a new one. */
  id: number;
  /** Whether the range on the server is widened to include the fence key. */
  includesFenceKey: boolean;
  hasSentCreateRequest: boolean;
  /** Whether the server has confirmed the current ID. */
  isCreated: boolean;
  /** Buffered events of a revision that continues in the next fragment. */
  bufferedEvents: WatchEvent[];
  /** Whether progress was requested and the fence key has not been written yet. */
  wantsProgress: boolean;
  /**
   * The revision of the fence write that this watch is waiting for, or Infinity if it is not waiting. Progress is
   * reported once `nextRevision` exceeds this revision.
   */
  fenceRevision: number;
  isEnded: boolean;
}

type Response = Decoded<typeof watchResponse>;

const fenceKey = utf8Bytes(internalKeys.fence);
const fenceRangeEnd = utf8Bytes(`${internalKeys.fence}\0`);
const initialBackoffMs = 20;
const maxBackoffMs = 1000;

/**
 * Multiplexes all watches over one stream. If the stream breaks, each watch resumes after its last delivered revision.
 * Listeners are called immediately, so only an incomplete revision is ever buffered, and the stream's flow control
 * provides backpressure.
 *
 * Progress is not requested with WatchProgressRequest. Before etcd 3.4.25 and 3.5.8, the response to that request can
 * overtake events (etcd #15220). Later versions send no response for a watch that has had no events (#17507). Instead,
 * the client writes a marker key (the fence) and widens the watch to include that key. Events arrive in revision order
 * in every etcd version, so once the fence's event arrives, all earlier events have arrived too.
 */
export class EtcdWatches {
  readonly #options: WatchesOptions;
  readonly #watchers = new Set<Watcher>();
  readonly #byId = new Map<number, Watcher>();
  #stream: ClientStream | undefined;
  #lastId = 0;
  #backoffMs = 0;
  #retryTimer: Timer | undefined;
  #isWritingFence = false;
  #isClosed = false;

  constructor(options: WatchesOptions) {
    this.#options = options;
  }

  watch(request: WatchRequest & { readonly startRevision: number }, listener: WatchListener): Watch {
    const copy = { ...request, key: request.key.slice(), ...(request.end && { end: request.end.slice() }) };
    const watcher: Watcher = {
      request: copy,
      listener,
      nextRevision: request.startRevision,
      id: 0,
      includesFenceKey: false,
      hasSentCreateRequest: false,
      isCreated: false,
      bufferedEvents: [],
      wantsProgress: false,
      fenceRevision: Number.POSITIVE_INFINITY,
      isEnded: this.#isClosed,
    };
    if (this.#isClosed) {
      let isCancelled = false;
      queueMicrotask(() => {
        if (!isCancelled) listener.ended(closedError());
      });
      return {
        requestProgress: () => undefined,
        cancel: () => {
          isCancelled = true;
        },
      };
    }
    this.#watchers.add(watcher);
    if (this.#stream === undefined) this.#open();
    else this.#create(watcher);
    return {
      requestProgress: () => this.#requestProgress(watcher),
      cancel: () => this.#cancel(watcher),
    };
  }

  /** Moves all watches to a new stream, which may go to another member. */
  reopenStream(): void {
    this.#stream?.cancel();
  }

  /** Ends every watch with Unavailable. */
  close(): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#retryTimer?.cancel();
    this.#stream?.cancel();
    this.#stream = undefined;
    for (const watcher of [...this.#watchers]) this.#end(watcher, closedError());
  }

  // The stream

  #open(): void {
    if (this.#isClosed || this.#stream !== undefined || this.#retryTimer !== undefined || this.#watchers.size === 0)
      return;
    let isEnded = false;
    const stream = this.#options.channel.stream(methods.watch.path, {
      message: (message) => {
        if (!isEnded) this.#receive(methods.watch.response.decode(message));
      },
      ended: (error) => {
        isEnded = true;
        this.#onStreamEnded(error);
      },
    });
    if (isEnded) return;
    this.#stream = stream;
    for (const watcher of this.#watchers) this.#create(watcher);
  }

  #onStreamEnded(error: GrpcError | undefined): void {
    if (this.#isClosed) return;
    this.#stream = undefined;
    this.#byId.clear();
    if (isMemberUnavailableError(error)) this.#options.switchMember();
    for (const watcher of this.#watchers) watcher.bufferedEvents = [];
    const { clock, random, log } = this.#options;
    this.#backoffMs = nextBackoffMs(this.#backoffMs, maxBackoffMs, initialBackoffMs);
    log.debug("lost the watch stream; reconnecting", {
      error: error === undefined ? "closed by etcd" : describeError(error),
    });
    this.#retryTimer = clock.schedule(this.#backoffMs * (0.5 + random.fraction()), () => {
      this.#retryTimer = undefined;
      this.#open();
    });
  }

  #create(watcher: Watcher): void {
    const stream = this.#stream;
    if (stream === undefined || watcher.isEnded) return;
    const { key, end, filter, previous } = watcher.request;
    // etcd rejects a watch on an empty range.
    if (isEmptyRange(watcher.request)) return;
    const range = watcher.includesFenceKey ? widenedRange(watcher.request) : { key, rangeEnd: end };
    const filters = watcher.includesFenceKey
      ? []
      : [...(filter?.noPut ? (["NOPUT"] as const) : []), ...(filter?.noDelete ? (["NODELETE"] as const) : [])];
    // Start one revision early if the watch is resuming or needs previous values. This works around etcd #18089: if
    // etcd was compacted to exactly the start revision, it may silently drop that revision's deletions. With the
    // earlier start, the watch fails with a compaction error instead of missing events.
    const startsOneRevisionEarlier = watcher.hasSentCreateRequest || previous === true;
    watcher.hasSentCreateRequest = true;
    watcher.id = ++this.#lastId;
    watcher.isCreated = false;
    watcher.bufferedEvents = [];
    this.#byId.set(watcher.id, watcher);
    const createRequest: Encodable<typeof watchCreateRequest> = {
      ...range,
      startRevision: startsOneRevisionEarlier ? Math.max(1, watcher.nextRevision - 1) : watcher.nextRevision,
      filters,
      prevKv: previous,
      watchId: watcher.id,
      // Periodic progress notifications advance an idle watch, so that it does not resume at a compacted revision.
      // Unlike responses to WatchProgressRequest, they never overtake events.
      progressNotify: true,
      fragment: true,
    };
    stream.send(methods.watch.request.encode({ createRequest }));
  }

  /** Cancels the watch on the server. Responses that are already in flight are ignored. */
  #cancelOnServer(watcher: Watcher): void {
    if (!this.#byId.delete(watcher.id)) return;
    this.#stream?.send(methods.watch.request.encode({ cancelRequest: { watchId: watcher.id } }));
  }

  #cancel(watcher: Watcher): void {
    if (watcher.isEnded) return;
    watcher.isEnded = true;
    this.#watchers.delete(watcher);
    this.#cancelOnServer(watcher);
  }

  #end(watcher: Watcher, reason: StoreError): void {
    if (watcher.isEnded) return;
    this.#cancel(watcher);
    watcher.listener.ended(reason);
  }

  // Responses

  #receive(response: Response): void {
    if (response.header !== undefined) this.#options.onHeader(response.header);
    // Some etcd versions omit the ID when they reject a create request. Responses come in request order, so the
    // rejection belongs to the oldest unconfirmed watch.
    const isRejected = response.created && response.canceled && !this.#byId.has(response.watchId);
    const watcher = isRejected
      ? [...this.#byId.values()].find(({ isCreated }) => !isCreated)
      : this.#byId.get(response.watchId);
    if (watcher === undefined || watcher.isEnded) return;
    if (response.canceled) {
      this.#onCanceled(watcher, response);
      return;
    }
    this.#backoffMs = 0;
    if (response.created) watcher.isCreated = true;
    else if (response.events.length > 0) this.#onEvents(watcher, response);
    // A periodic progress notification: all events up to this revision have been delivered.
    else if (!response.fragment && response.header !== undefined) this.#advance(watcher, response.header.revision + 1);
  }

  #onCanceled(watcher: Watcher, response: Response): void {
    this.#byId.delete(watcher.id);
    const { compactRevision, cancelReason } = response;
    if (compactRevision > 0) {
      const message = `Cannot watch from revision ${watcher.nextRevision}: etcd is compacted to ${compactRevision}`;
      this.#end(watcher, new StoreError("Compacted", message, { compactRevision }));
    } else if (/permission denied|invalid auth/i.test(cancelReason))
      this.#end(watcher, new StoreError("InvalidArgument", `etcd rejected the watch: ${cancelReason}`));
    // The member has lost quorum or is shutting down, so try another one.
    else {
      this.#options.switchMember();
      this.#stream?.cancel();
    }
  }

  #onEvents(watcher: Watcher, response: Response): void {
    const pendingEvents = watcher.bufferedEvents;
    watcher.bufferedEvents = [];
    for (const received of response.events) {
      const event = watchEvent(received);
      if (event !== undefined && event.kv.modRevision >= watcher.nextRevision) pendingEvents.push(event);
    }
    let at = 0;
    while (at < pendingEvents.length) {
      const revision = pendingEvents[at]?.kv.modRevision ?? 0;
      let end = at + 1;
      while (pendingEvents[end]?.kv.modRevision === revision) end++;
      // The last revision in a fragment may continue in the next fragment.
      if (end === pendingEvents.length && response.fragment) {
        watcher.bufferedEvents = at === 0 ? pendingEvents : pendingEvents.slice(at);
        return;
      }
      if (
        !this.#deliver(
          watcher,
          revision,
          at === 0 && end === pendingEvents.length ? pendingEvents : pendingEvents.slice(at, end),
          response,
        )
      )
        return;
      // If the ID has changed, `#deliver` re-created the watch. Stop here, because etcd will send the remaining events
      // again.
      if (watcher.id !== response.watchId) return;
      at = end;
    }
  }

  /** Delivers one revision's events to the listener. Returns false if the watch has ended. */
  #deliver(watcher: Watcher, revision: number, revisionEvents: readonly WatchEvent[], response: Response): boolean {
    const { request, listener } = watcher;
    const events = watcher.includesFenceKey
      ? revisionEvents.filter((event) => matchesRequest(request, event))
      : revisionEvents;
    if (request.previous && events.some((event) => lacksPrevious(event, revisionEvents))) {
      // Compaction has overtaken this watch: etcd sent the change, but no longer has the previous value.
      const compactRevision = response.header?.revision ?? revision;
      const message = `Cannot deliver revision ${revision} with its previous values: etcd has compacted them`;
      this.#end(watcher, new StoreError("Compacted", message, { compactRevision }));
      return false;
    }
    watcher.nextRevision = revision + 1;
    if (events.length > 0) listener.events(revision, events);
    this.#advance(watcher, revision + 1);
    return !watcher.isEnded;
  }

  #advance(watcher: Watcher, next: number): void {
    if (next > watcher.nextRevision) watcher.nextRevision = next;
    if (watcher.isEnded || watcher.nextRevision <= watcher.fenceRevision) return;
    watcher.fenceRevision = Number.POSITIVE_INFINITY;
    watcher.listener.progress?.(watcher.nextRevision - 1);
    if (watcher.isEnded || !watcher.includesFenceKey || watcher.wantsProgress) return;
    this.#cancelOnServer(watcher);
    watcher.includesFenceKey = false;
    this.#create(watcher);
  }

  // Progress

  #requestProgress(watcher: Watcher): void {
    if (watcher.isEnded || watcher.wantsProgress) return;
    watcher.wantsProgress = true;
    this.#writeFence();
  }

  #writeFence(): void {
    if (this.#isWritingFence || this.#isClosed) return;
    const requestingWatchers = [...this.#watchers].filter(({ wantsProgress }) => wantsProgress);
    if (requestingWatchers.length === 0) return;
    this.#isWritingFence = true;
    const { writeFence, clock, log } = this.#options;
    writeFence().then(
      (revision) => {
        this.#isWritingFence = false;
        for (const watcher of requestingWatchers) this.#onFenceWritten(watcher, revision);
        this.#writeFence();
      },
      (error: unknown) => {
        log.debug("watch progress request failed; retrying", { error: describeError(error) });
        clock.schedule(maxBackoffMs, () => {
          this.#isWritingFence = false;
          this.#writeFence();
        });
      },
    );
  }

  #onFenceWritten(watcher: Watcher, revision: number): void {
    if (watcher.isEnded) return;
    watcher.wantsProgress = false;
    watcher.fenceRevision = Math.min(watcher.fenceRevision, revision);
    if (
      watcher.nextRevision <= watcher.fenceRevision &&
      !watcher.includesFenceKey &&
      !contains(watcher.request, fenceKey)
    ) {
      this.#cancelOnServer(watcher);
      watcher.includesFenceKey = true;
      if (isEmptyRange(watcher.request)) this.#advance(watcher, revision + 1);
      else this.#create(watcher);
    } else this.#advance(watcher, watcher.nextRevision);
  }
}

const isOpenEnd = (end: Uint8Array) => end.length === 1 && end[0] === 0;

function isEmptyRange({ key, end }: WatchRequest): boolean {
  return end !== undefined && end.length > 0 && !isOpenEnd(end) && compareBytes(key, end) >= 0;
}

function contains({ key, end }: WatchRequest, candidate: Uint8Array): boolean {
  if (end === undefined || end.length === 0) return compareBytes(key, candidate) === 0;
  return compareBytes(key, candidate) <= 0 && (isOpenEnd(end) || compareBytes(candidate, end) < 0);
}

/** The smallest range that contains both the requested range and the fence key. */
function widenedRange({ key, end }: WatchRequest): { readonly key: Uint8Array; readonly rangeEnd: Uint8Array } {
  const low = compareBytes(key, fenceKey) < 0 ? key : fenceKey;
  if (end !== undefined && isOpenEnd(end)) return { key: low, rangeEnd: end };
  const requestedEnd = end === undefined || end.length === 0 ? Uint8Array.of(...key, 0) : end;
  return { key: low, rangeEnd: compareBytes(requestedEnd, fenceRangeEnd) > 0 ? requestedEnd : fenceRangeEnd };
}

function matchesRequest(request: WatchRequest, event: WatchEvent): boolean {
  if (event.type === "put" ? request.filter?.noPut : request.filter?.noDelete) return false;
  return contains(request, event.kv.key);
}

/** Whether an event should have a previous value but has none. A key created in the same revision needs none. */
function lacksPrevious({ type, kv, previous }: WatchEvent, revisionEvents: readonly WatchEvent[]): boolean {
  if (previous !== undefined) return false;
  if (type === "put") return kv.createRevision !== kv.modRevision;
  return !revisionEvents.some((other) => other.type === "put" && compareBytes(other.kv.key, kv.key) === 0);
}
