import type { Timer } from "../../../env/clock.ts";
import { describeError } from "../../../env/log.ts";
import type { AnyKind } from "../../../kinds/kind.ts";
import { StatusError } from "../../../kinds/meta/status_error.ts";
import type { StoreError } from "../../../store/store.ts";
import type { CoreEvent } from "../../core.ts";
import { deepFreeze, type StoredObject } from "../object.ts";
import type { Registry, Subject } from "../registry.ts";
import { collectionPrefix } from "../storage/keys.ts";
import { checkWatchOptions, resourceVersionTooLarge } from "../verbs/list_cursor.ts";
import { integerOf, isTrue, type Query, revisionOf, type Selection, selectionOf } from "../verbs/query.ts";
import { listObjects } from "../verbs/read.ts";
import { ConvertedEvents } from "../versions.ts";
import { WatchEventQueue } from "./event_queue.ts";
import { atRevision, type HubEvent } from "./hub.ts";
import { PacedSubscription } from "./paced_subscription.ts";

const bookmarkEveryMs = 60_000;
/** The maximum number of pending conversions per client. Each may be a webhook call. */
const maxPendingConversions = 100;
const initialEventsEnd = "k8s.io/initial-events-end";

export interface WatchPlan {
  readonly selection: Selection;
  /** The selectors as query parameters, for the initial list. */
  readonly selectors: Query;
  /** If undefined, the watch starts at the current revision. */
  readonly from: number | undefined;
  /** Whether to send the existing objects first, as ADDED events. */
  readonly initial: boolean;
  /** Whether to send a bookmark after the initial events. */
  readonly marksEnd: boolean;
  readonly atLeast: number;
  readonly bookmarks: boolean;
  /** 0 means no timeout. */
  readonly timeoutMs: number;
}

/** Reads a watch's query; throws StatusError 400 or 422. */
export function watchPlan(subject: Subject, query: Query): WatchPlan {
  const selection = selectionOf(subject.kind, query);
  const revision = revisionOf(query.resourceVersion);
  const sends = query.sendInitialEvents;
  checkWatchOptions(query);
  const fromNow = revision === undefined || revision === 0;
  const initial = sends === undefined ? fromNow : isTrue(sends);
  const bookmarks = isTrue(query.allowWatchBookmarks);
  const { labelSelector = "", fieldSelector = "" } = query;
  return {
    selection,
    selectors: { labelSelector, fieldSelector },
    from: initial || fromNow ? undefined : revision,
    initial,
    marksEnd: sends !== undefined && initial && bookmarks,
    atLeast: initial ? (revision ?? 0) : 0,
    bookmarks,
    timeoutMs: Math.max(0, integerOf(query, "timeoutSeconds") ?? 0) * 1000,
  };
}

/** One client's watch. Yields events until `signal` aborts or the timeout passes. Throws StatusError 410 or 503. */
export class ObjectWatch implements AsyncIterableIterator<CoreEvent> {
  readonly #registry: Registry;
  readonly #subject: Subject;
  readonly #plan: WatchPlan;
  readonly #queue: WatchEventQueue;
  #begun: Promise<void> | undefined;
  #live = false;
  /** The initial events, which are sent before any change. */
  #initial: CoreEvent[] = [];
  #sent = 0;
  #subscription: PacedSubscription | undefined;
  #bookmarkTimer: Timer | undefined;
  #unfollow: (() => void) | undefined;

  constructor(registry: Registry, subject: Subject, plan: WatchPlan, signal: AbortSignal, dropped?: () => void) {
    this.#registry = registry;
    this.#subject = subject;
    this.#plan = plan;
    this.#queue = new WatchEventQueue({
      clock: registry.clock,
      signal,
      timeoutMs: plan.timeoutMs,
      emptied: () => this.#subscription?.resume(),
      release: () => this.#release(),
      dropped: () => dropped?.(),
    });
  }

  [Symbol.asyncIterator](): this {
    return this;
  }

  /** True once the initial events have been taken, so that all further events come from the queue. */
  get isLive(): boolean {
    return this.#live && this.#initial.length === 0;
  }

  next(): Promise<IteratorResult<CoreEvent, undefined>> {
    // Not a generator or an async function, either of which would add promises for each event and client.
    return this.isLive ? this.#queue.next() : this.#nextInitial();
  }

  async #nextInitial(): Promise<IteratorResult<CoreEvent, undefined>> {
    if (!this.#live) {
      this.#begun ??= this.#begin();
      try {
        await this.#begun;
      } catch (error) {
        this.#queue.close();
        throw error;
      }
    }
    if (this.#sent < this.#initial.length && !this.#queue.ended) {
      const value = this.#initial[this.#sent++];
      if (this.#sent === this.#initial.length) this.#initial = [];
      if (value) return { done: false, value };
    }
    return this.#queue.next();
  }

  async return(): Promise<IteratorResult<CoreEvent, undefined>> {
    this.#queue.close();
    return { done: true, value: undefined };
  }

  async #begin(): Promise<void> {
    const { kind, namespace } = this.#subject;
    const { selection, initial, marksEnd, atLeast, bookmarks } = this.#plan;
    const { hub, clock } = this.#registry;
    const resource = collectionPrefix(kind);
    const prefix = collectionPrefix(kind, namespace);
    hub.open(resource);
    let { from } = this.#plan;
    if (from === undefined) {
      const list = await listObjects(this.#registry, this.#subject, this.#plan.selectors);
      from = Number(list.metadata.resourceVersion);
      if (atLeast > from) throw resourceVersionTooLarge(atLeast, from);
      if (initial) for (const object of list.items) this.#initial.push({ type: "ADDED", object });
      if (marksEnd) this.#initial.push(bookmarkOf(kind, from, true));
    }
    const start = from;
    this.#live = true;
    if (this.#queue.ended) return;
    if (kind.custom) this.#endOnKindChange(kind);
    const take = (event: HubEvent) => {
      const shown = translate(event, selection);
      if (shown) this.#queue.push(shown, event.size);
      // If the last converted event was filtered out, the client's queue stays empty and would not trigger a resume.
      if (conversion?.waiting === 1) this.#subscription?.resume();
    };
    const failed = (error: unknown) => this.#queue.fail(error instanceof StatusError ? error : conversionFailed(error));
    const conversion = kind.versions === undefined ? undefined : new ConvertedEvents(kind, { event: take, failed });
    const subscription = new PacedSubscription(hub, resource, start, {
      isFull: () => this.#queue.isFull || (conversion?.waiting ?? 0) >= maxPendingConversions,
      event: (event) => {
        if (prefix !== resource && !event.key.startsWith(prefix)) return;
        if (conversion) conversion.event(event);
        else take(event);
      },
      ended: (reason) => this.#queue.fail(endOf(reason, start)),
    });
    this.#subscription = subscription;
    if (!bookmarks) return;
    const requestBookmark = () => {
      this.#queue.requestBookmark(() => {
        const delivered = subscription.revision();
        return bookmarkOf(kind, conversion?.revision(delivered) ?? delivered, false);
      });
      this.#bookmarkTimer = clock.schedule(bookmarkEveryMs, requestBookmark);
    };
    this.#bookmarkTimer = clock.schedule(bookmarkEveryMs, requestBookmark);
  }

  /** Ends the watch if the definition changes, so that the client reconnects and gets objects with the new schema. */
  #endOnKindChange(kind: AnyKind): void {
    const { kinds } = this.#registry;
    const checkKind = () => {
      if (kinds.byResource(kind.group, kind.version, kind.plural) !== kind) this.#queue.finish();
    };
    this.#unfollow = kinds.onChange(checkKind);
    checkKind();
  }

  #release(): void {
    this.#unfollow?.();
    this.#bookmarkTimer?.cancel();
    this.#subscription?.cancel();
    this.#initial = [];
  }
}

function bookmarkOf(kind: AnyKind, revision: number, end: boolean): CoreEvent {
  const metadata = {
    resourceVersion: String(revision),
    ...(end ? { annotations: { [initialEventsEnd]: "true" } } : {}),
  };
  return { type: "BOOKMARK", object: deepFreeze({ kind: kind.kind, apiVersion: kind.apiVersion, metadata }) };
}

/** Converts a change to the event that a client with this selection receives, if any. */
export function translate(event: HubEvent, selection: Selection): CoreEvent | undefined {
  const { type, object, previous, revision } = event;
  const before = previous !== undefined && (selection.everything || selection.matches(previous));
  if (type === "delete") return before ? { type: "DELETED", object } : undefined;
  const now = selection.everything || selection.matches(object);
  if (now) return { type: before ? "MODIFIED" : "ADDED", object };
  if (!before || previous === undefined) return undefined;
  // The object left the selection. Send its last matching state with the revision of this change.
  return { type: "DELETED", object: atRevision(previous, revision) satisfies StoredObject };
}

function conversionFailed(error: unknown): StatusError {
  return new StatusError(500, "InternalError", `Internal error occurred: ${describeError(error)}`, undefined, error);
}

function endOf(reason: StoreError, from: number): StatusError {
  if (reason.code === "Compacted")
    return expired(`too old resource version: ${from} (${reason.compactRevision ?? "unknown"})`);
  return new StatusError(
    503,
    "ServiceUnavailable",
    `the watch ended: ${reason.message}`,
    { retryAfterSeconds: 1 },
    reason,
  );
}

export function expired(message: string, cause?: unknown): StatusError {
  return new StatusError(410, "Expired", message, undefined, cause);
}
