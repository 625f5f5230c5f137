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
import { closedError, keyOf, ownKeys } from "./client.ts";
import { isUnavailable } from "./errors.ts";
import { watchEvent } from "./messages.ts";

export interface WatchesOptions {
  readonly channel: GrpcChannel;
  readonly clock: Clock;
  readonly random: Random;
  readonly log: Log;
  readonly seen: (header: Decoded<typeof responseHeader>) => void;
  /** The member has lost the others: another one is to be asked. */
  readonly leave: () => void;
  /** Changes the fence key; returns the revision of that. */
  readonly fence: () => Promise<number>;
}

interface Watcher {
  readonly request: WatchRequest;
  readonly listener: WatchListener;
  /** Everything of the range before this revision was delivered. */
  next: number;
  /** What the server knows it as; a new one each time that it is told of the watch. */
  id: number;
  /** The server watches the fence too. */
  isWide: boolean;
  /** It was told to a server before. */
  wasBegun: boolean;
  /** The server has confirmed that id. */
  isCreated: boolean;
  /** Events of a revision of which more are to come. */
  held: WatchEvent[];
  /** Asked for, and the fence not yet put. */
  wantsProgress: boolean;
  /** Progress is told once `next` is beyond this. */
  progressAt: number;
  isOver: boolean;
}

type Response = Decoded<typeof watchResponse>;

const fenceKey = keyOf(ownKeys.fence);
const afterFence = keyOf(`${ownKeys.fence}\0`);
const firstWaitMs = 20;
const longestWaitMs = 1000;

/**
 * All watches over one stream. After the stream was lost each goes on behind the last revision that it was told of. Nothing is kept
 * but what one revision of a watch has brought so far: who listens is told at once, and the stream's flow control does the rest.
 *
 * Progress is not asked of etcd by WatchProgressRequest: until 3.4.25 and 3.5.8 that answer overtakes events (etcd #15220), and
 * later versions leave it out for a watch that has seen nothing yet (#17507). Instead a key of ours, the fence, is
 * changed, and the watch widened to see it: of one watch etcd tells in order of revisions, in every version.
 */
export class EtcdWatches {
  readonly #options: WatchesOptions;
  readonly #watchers = new Set<Watcher>();
  readonly #byId = new Map<number, Watcher>();
  #stream: ClientStream | undefined;
  #lastId = 0;
  #waitMs = 0;
  #retry: Timer | undefined;
  #isFencing = false;
  #isClosed = false;

  constructor(options: WatchesOptions) {
    this.#options = options;
  }

  /** `startRevision` must be set. */
  watch(request: WatchRequest & { readonly startRevision: number }, listener: WatchListener): Watch {
    const copy = { ...request, key: request.key.slice(), ...(request.end && { end: request.end.slice() }) };
    const watcher: Watcher = {
      request: copy,
      listener,
      next: request.startRevision,
      id: 0,
      isWide: false,
      wasBegun: false,
      isCreated: false,
      held: [],
      wantsProgress: false,
      progressAt: Number.POSITIVE_INFINITY,
      isOver: this.#isClosed,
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

  /** All go on over another stream, perhaps another member's. */
  renew(): void {
    this.#stream?.cancel();
  }

  /** Each watch ends with Unavailable. */
  close(): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#retry?.cancel();
    this.#stream?.cancel();
    this.#stream = undefined;
    for (const watcher of [...this.#watchers]) this.#end(watcher, closedError());
  }

  // The stream.

  #open(): void {
    if (this.#isClosed || this.#stream !== undefined || this.#retry !== undefined || this.#watchers.size === 0) return;
    let isOver = false;
    const stream = this.#options.channel.stream(methods.watch.path, {
      message: (message) => {
        if (!isOver) this.#receive(methods.watch.response.decode(message));
      },
      ended: (error) => {
        isOver = true;
        this.#lost(error);
      },
    });
    if (isOver) return;
    this.#stream = stream;
    for (const watcher of this.#watchers) this.#create(watcher);
  }

  #lost(error: GrpcError | undefined): void {
    if (this.#isClosed) return;
    this.#stream = undefined;
    this.#byId.clear();
    if (isUnavailable(error)) this.#options.leave();
    for (const watcher of this.#watchers) watcher.held = [];
    const { clock, random, log } = this.#options;
    this.#waitMs = nextBackoffMs(this.#waitMs, longestWaitMs, firstWaitMs);
    log.debug("lost the watch stream; reconnecting", {
      error: error === undefined ? "closed by etcd" : describeError(error),
    });
    this.#retry = clock.schedule(this.#waitMs * (0.5 + random.fraction()), () => {
      this.#retry = undefined;
      this.#open();
    });
  }

  #create(watcher: Watcher): void {
    const stream = this.#stream;
    if (stream === undefined || watcher.isOver) return;
    const { key, end, filter, previous } = watcher.request;
    // etcd refuses what can never have an event.
    if (isEmptyRange(watcher.request)) return;
    const range = watcher.isWide ? widened(watcher.request) : { key, rangeEnd: end };
    const filters = watcher.isWide
      ? []
      : [...(filter?.noPut ? (["NOPUT"] as const) : []), ...(filter?.noDelete ? (["NODELETE"] as const) : [])];
    // Compacted to where a watch starts, etcd may have lost the deletions of that very revision without a word (#18089). From the
    // one before it, it says that it is compacted.
    const careful = watcher.wasBegun || previous === true;
    watcher.wasBegun = true;
    watcher.id = ++this.#lastId;
    watcher.isCreated = false;
    watcher.held = [];
    this.#byId.set(watcher.id, watcher);
    const createRequest: Encodable<typeof watchCreateRequest> = {
      ...range,
      startRevision: careful ? Math.max(1, watcher.next - 1) : watcher.next,
      filters,
      prevKv: previous,
      watchId: watcher.id,
      // So that a quiet watch need not begin where history is forgotten meanwhile; this one is in order.
      progressNotify: true,
      fragment: true,
    };
    stream.send(methods.watch.request.encode({ createRequest }));
  }

  /** The server forgets the watch; what it has sent already is not looked at. */
  #forget(watcher: Watcher): void {
    if (!this.#byId.delete(watcher.id)) return;
    this.#stream?.send(methods.watch.request.encode({ cancelRequest: { watchId: watcher.id } }));
  }

  #cancel(watcher: Watcher): void {
    if (watcher.isOver) return;
    watcher.isOver = true;
    this.#watchers.delete(watcher);
    this.#forget(watcher);
  }

  #end(watcher: Watcher, reason: StoreError): void {
    if (watcher.isOver) return;
    this.#cancel(watcher);
    watcher.listener.ended(reason);
  }

  // What comes.

  #receive(response: Response): void {
    if (response.header !== undefined) this.#options.seen(response.header);
    // What etcd refuses at once has no id in some versions; it answers in the order in which it was asked.
    const isRefused = response.created && response.canceled && !this.#byId.has(response.watchId);
    const watcher = isRefused
      ? [...this.#byId.values()].find(({ isCreated }) => !isCreated)
      : this.#byId.get(response.watchId);
    if (watcher === undefined || watcher.isOver) return;
    if (response.canceled) {
      this.#canceled(watcher, response);
      return;
    }
    this.#waitMs = 0;
    if (response.created) watcher.isCreated = true;
    else if (response.events.length > 0) this.#events(watcher, response);
    // Progress by itself: the watch has been told of all up to there.
    else if (!response.fragment && response.header !== undefined) this.#advance(watcher, response.header.revision + 1);
  }

  #canceled(watcher: Watcher, response: Response): void {
    this.#byId.delete(watcher.id);
    const { compactRevision, cancelReason } = response;
    if (compactRevision > 0) {
      const message = `Cannot watch from revision ${watcher.next}: etcd is compacted to ${compactRevision}`;
      this.#end(watcher, new StoreError("Compacted", message, { compactRevision }));
    } else if (/permission denied|invalid auth/i.test(cancelReason))
      this.#end(watcher, new StoreError("InvalidArgument", `etcd rejected the watch: ${cancelReason}`));
    // The member has lost the others, or is about to end: perhaps another one answers.
    else {
      this.#options.leave();
      this.#stream?.cancel();
    }
  }

  #events(watcher: Watcher, response: Response): void {
    const held = watcher.held;
    watcher.held = [];
    for (const told of response.events) {
      const event = watchEvent(told);
      if (event !== undefined && event.kv.modRevision >= watcher.next) held.push(event);
    }
    let at = 0;
    while (at < held.length) {
      const revision = held[at]?.kv.modRevision ?? 0;
      let end = at + 1;
      while (held[end]?.kv.modRevision === revision) end++;
      // The last revision of a fragment may go on in the next.
      if (end === held.length && response.fragment) {
        watcher.held = at === 0 ? held : held.slice(at);
        return;
      }
      if (!this.#deliver(watcher, revision, at === 0 && end === held.length ? held : held.slice(at, end), response))
        return;
      // It was told to the server anew from here on.
      if (watcher.id !== response.watchId) return;
      at = end;
    }
  }

  /** False: the watch is over. */
  #deliver(watcher: Watcher, revision: number, all: readonly WatchEvent[], response: Response): boolean {
    const { request, listener } = watcher;
    const events = watcher.isWide ? all.filter((event) => isWanted(request, event)) : all;
    if (request.previous && events.some((event) => lacksPrevious(event, all))) {
      // Compaction has overtaken this watch: etcd sends the change, and has no longer what was there before.
      const compactRevision = response.header?.revision ?? revision;
      const message = `Cannot deliver revision ${revision} with its previous values: etcd has compacted them`;
      this.#end(watcher, new StoreError("Compacted", message, { compactRevision }));
      return false;
    }
    watcher.next = revision + 1;
    if (events.length > 0) listener.events(revision, events);
    this.#advance(watcher, revision + 1);
    return !watcher.isOver;
  }

  #advance(watcher: Watcher, next: number): void {
    if (next > watcher.next) watcher.next = next;
    if (watcher.isOver || watcher.next <= watcher.progressAt) return;
    watcher.progressAt = Number.POSITIVE_INFINITY;
    watcher.listener.progress?.(watcher.next - 1);
    if (watcher.isOver || !watcher.isWide || watcher.wantsProgress) return;
    this.#forget(watcher);
    watcher.isWide = false;
    this.#create(watcher);
  }

  // Progress.

  #requestProgress(watcher: Watcher): void {
    if (watcher.isOver || watcher.wantsProgress) return;
    watcher.wantsProgress = true;
    this.#fence();
  }

  #fence(): void {
    if (this.#isFencing || this.#isClosed) return;
    const asking = [...this.#watchers].filter(({ wantsProgress }) => wantsProgress);
    if (asking.length === 0) return;
    this.#isFencing = true;
    const { fence, clock, log } = this.#options;
    fence().then(
      (revision) => {
        this.#isFencing = false;
        for (const watcher of asking) this.#fenced(watcher, revision);
        this.#fence();
      },
      (error: unknown) => {
        log.debug("watch progress request failed; retrying", { error: describeError(error) });
        clock.schedule(longestWaitMs, () => {
          this.#isFencing = false;
          this.#fence();
        });
      },
    );
  }

  #fenced(watcher: Watcher, revision: number): void {
    if (watcher.isOver) return;
    watcher.wantsProgress = false;
    watcher.progressAt = Math.min(watcher.progressAt, revision);
    if (watcher.next <= watcher.progressAt && !watcher.isWide && !holds(watcher.request, fenceKey)) {
      this.#forget(watcher);
      watcher.isWide = true;
      if (isEmptyRange(watcher.request)) this.#advance(watcher, revision + 1);
      else this.#create(watcher);
    } else this.#advance(watcher, watcher.next);
  }
}

const isOpenEnd = (end: Uint8Array) => end.length === 1 && end[0] === 0;

function isEmptyRange({ key, end }: WatchRequest): boolean {
  return end !== undefined && end.length > 0 && !isOpenEnd(end) && compareBytes(key, end) >= 0;
}

function holds({ key, end }: WatchRequest, wanted: Uint8Array): boolean {
  if (end === undefined || end.length === 0) return compareBytes(key, wanted) === 0;
  return compareBytes(key, wanted) <= 0 && (isOpenEnd(end) || compareBytes(wanted, end) < 0);
}

/** The smallest range that holds the request's and the fence. */
function widened({ key, end }: WatchRequest): { readonly key: Uint8Array; readonly rangeEnd: Uint8Array } {
  const low = compareBytes(key, fenceKey) < 0 ? key : fenceKey;
  if (end !== undefined && isOpenEnd(end)) return { key: low, rangeEnd: end };
  const own = end === undefined || end.length === 0 ? Uint8Array.of(...key, 0) : end;
  return { key: low, rangeEnd: compareBytes(own, afterFence) > 0 ? own : afterFence };
}

function isWanted(request: WatchRequest, event: WatchEvent): boolean {
  if (event.type === "put" ? request.filter?.noPut : request.filter?.noDelete) return false;
  return holds(request, event.kv.key);
}

/** Of a key that the same revision has made nothing was there before. */
function lacksPrevious({ type, kv, previous }: WatchEvent, all: readonly WatchEvent[]): boolean {
  if (previous !== undefined) return false;
  if (type === "put") return kv.createRevision !== kv.modRevision;
  return !all.some((other) => other.type === "put" && compareBytes(other.kv.key, kv.key) === 0);
}
