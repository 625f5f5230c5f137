import type { Timer } from "../../../env/clock.ts";
import type { AnyKind } from "../../../kinds/kind.ts";
import type { CoreEvent } from "../../core.ts";
import { deepFreeze } from "../object.ts";
import type { Registry, RequestScope } from "../registry.ts";
import { collectionPrefix } from "../storage/keys.ts";
import { checkWatchOptions, resourceVersionTooLarge } from "../verbs/list_cursor.ts";
import { isTrue, parseIntegerParameter, parseRevision, parseSelectors, type Query } from "../verbs/query.ts";
import { listObjects } from "../verbs/read.ts";
import { ChangeFeed } from "./change_feed.ts";
import { WatchEventQueue } from "./event_queue.ts";

const bookmarkEveryMs = 60_000;
const initialEventsEndAnnotation = "k8s.io/initial-events-end";

export interface ParsedWatchQuery {
  readonly selectors: Query;
  /** If undefined, the watch starts at the current revision. */
  readonly startRevision: number | undefined;
  /** Whether to send the existing objects first, as ADDED events. */
  readonly sendsInitialEvents: boolean;
  /** Whether to send a bookmark after the initial events. */
  readonly sendsInitialEventsEndBookmark: boolean;
  /** The minimum revision of the initial list. */
  readonly minRevision: number;
  readonly sendsBookmarks: boolean;
  /** 0 means no timeout. */
  readonly timeoutMs: number;
}

/** Reads a watch's query; throws StatusError 400 or 422. */
export function parseWatchQuery(scope: RequestScope, query: Query): ParsedWatchQuery {
  // Called only to reject invalid selectors.
  parseSelectors(scope.kind, query);
  const revision = parseRevision(query.resourceVersion);
  const initialEventsParameter = query.sendInitialEvents;
  checkWatchOptions(query);
  const fromNow = revision === undefined || revision === 0;
  const sendsInitialEvents = initialEventsParameter === undefined ? fromNow : isTrue(initialEventsParameter);
  const sendsBookmarks = isTrue(query.allowWatchBookmarks);
  const { labelSelector = "", fieldSelector = "" } = query;
  return {
    selectors: { labelSelector, fieldSelector },
    startRevision: sendsInitialEvents || fromNow ? undefined : revision,
    sendsInitialEvents,
    sendsInitialEventsEndBookmark: initialEventsParameter !== undefined && sendsInitialEvents && sendsBookmarks,
    minRevision: sendsInitialEvents ? (revision ?? 0) : 0,
    sendsBookmarks,
    timeoutMs: Math.max(0, parseIntegerParameter(query, "timeoutSeconds") ?? 0) * 1000,
  };
}

/** One client's watch. Yields events until `signal` aborts or the timeout passes. Throws StatusError 410 or 503. */
export class ObjectWatch implements AsyncIterableIterator<CoreEvent> {
  readonly #registry: Registry;
  readonly #scope: RequestScope;
  readonly #query: ParsedWatchQuery;
  readonly #queue: WatchEventQueue;
  #startPromise: Promise<void> | undefined;
  #hasStarted = false;
  /** The initial events, which are sent before any change. */
  #initialEvents: CoreEvent[] = [];
  #initialEventsSent = 0;
  #feed: ChangeFeed | undefined;
  #bookmarkTimer: Timer | undefined;
  #stopWatchingKinds: (() => void) | undefined;

  constructor(
    registry: Registry,
    scope: RequestScope,
    query: ParsedWatchQuery,
    signal: AbortSignal,
    onDropped?: () => void,
  ) {
    this.#registry = registry;
    this.#scope = scope;
    this.#query = query;
    this.#queue = new WatchEventQueue({
      clock: registry.clock,
      signal,
      timeoutMs: query.timeoutMs,
      onEmptied: () => this.#feed?.resume(),
      onClosed: () => this.#release(),
      onDropped: () => onDropped?.(),
    });
  }

  [Symbol.asyncIterator](): this {
    return this;
  }

  /** True once all initial events have been returned, so that further events come from the queue. */
  get hasSentInitialEvents(): boolean {
    return this.#hasStarted && this.#initialEvents.length === 0;
  }

  next(): Promise<IteratorResult<CoreEvent, undefined>> {
    // This method is not async, and the class is not a generator, because both would create extra promises for every
    // event.
    return this.hasSentInitialEvents ? this.#queue.next() : this.#nextInitial();
  }

  async #nextInitial(): Promise<IteratorResult<CoreEvent, undefined>> {
    if (!this.#hasStarted) {
      this.#startPromise ??= this.#start();
      try {
        await this.#startPromise;
      } catch (error) {
        this.#queue.close();
        throw error;
      }
    }
    if (this.#initialEventsSent < this.#initialEvents.length && !this.#queue.isClosed) {
      const value = this.#initialEvents[this.#initialEventsSent++];
      if (this.#initialEventsSent === this.#initialEvents.length) this.#initialEvents = [];
      if (value) return { done: false, value };
    }
    return this.#queue.next();
  }

  async return(): Promise<IteratorResult<CoreEvent, undefined>> {
    this.#queue.close();
    return { done: true, value: undefined };
  }

  async #start(): Promise<void> {
    const { kind } = this.#scope;
    const { selectors, sendsInitialEvents, sendsInitialEventsEndBookmark, minRevision, sendsBookmarks } = this.#query;
    const { hub, watchFilters, clock } = this.#registry;
    hub.startRetainingEvents(collectionPrefix(kind));
    let { startRevision } = this.#query;
    if (startRevision === undefined) {
      const list = await listObjects(this.#registry, this.#scope, selectors);
      startRevision = Number(list.metadata.resourceVersion);
      if (minRevision > startRevision) throw resourceVersionTooLarge(minRevision, startRevision);
      if (sendsInitialEvents) for (const object of list.items) this.#initialEvents.push({ type: "ADDED", object });
      if (sendsInitialEventsEndBookmark) this.#initialEvents.push(bookmarkOf(kind, startRevision, true));
    }
    this.#hasStarted = true;
    if (this.#queue.isClosed) return;
    if (kind.custom) this.#endOnKindChange(kind);
    const feed = new ChangeFeed(hub, kind, startRevision, watchFilters.acquire(this.#scope, selectors), this.#queue);
    this.#feed = feed;
    if (!sendsBookmarks) return;
    const requestBookmark = () => {
      this.#queue.requestBookmark(() => bookmarkOf(kind, feed.revision(), false));
      this.#bookmarkTimer = clock.schedule(bookmarkEveryMs, requestBookmark);
    };
    this.#bookmarkTimer = clock.schedule(bookmarkEveryMs, requestBookmark);
  }

  /** Ends the watch if the CRD changes, so that the client reconnects and gets objects with the new schema. */
  #endOnKindChange(kind: AnyKind): void {
    const { kinds } = this.#registry;
    const checkKind = () => {
      if (kinds.byResource(kind.group, kind.version, kind.plural) !== kind) this.#queue.closeAfterDraining();
    };
    this.#stopWatchingKinds = kinds.onChange(checkKind);
    checkKind();
  }

  #release(): void {
    this.#stopWatchingKinds?.();
    this.#bookmarkTimer?.cancel();
    this.#feed?.cancel();
    this.#initialEvents = [];
  }
}

function bookmarkOf(kind: AnyKind, revision: number, endsInitialEvents: boolean): CoreEvent {
  const metadata = {
    resourceVersion: String(revision),
    ...(endsInitialEvents ? { annotations: { [initialEventsEndAnnotation]: "true" } } : {}),
  };
  return { type: "BOOKMARK", object: deepFreeze({ kind: kind.kind, apiVersion: kind.apiVersion, metadata }) };
}
