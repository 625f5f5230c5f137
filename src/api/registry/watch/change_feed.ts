import { describeError } from "../../../env/log.ts";
import type { AnyKind } from "../../../kinds/kind.ts";
import { StatusError } from "../../../kinds/meta/status_error.ts";
import type { StoreError } from "../../../store/store.ts";
import { collectionPrefix } from "../storage/keys.ts";
import { EventConverter } from "../versions.ts";
import type { WatchEventQueue } from "./event_queue.ts";
import type { HubEvent, WatchHub } from "./hub.ts";
import { type PacedListener, PacedSubscription } from "./paced_subscription.ts";
import type { WatchFilter } from "./watch_filter.ts";

/**
 * The maximum number of events that can wait for conversion to the client's API version. Each conversion may call a
 * webhook.
 */
const maxPendingConversions = 100;

/**
 * Fills one watch client's queue with the changes after a revision, converted to the client's API version and filtered
 * by its selectors.
 */
export class ChangeFeed implements PacedListener {
  readonly #queue: WatchEventQueue;
  readonly #filter: WatchFilter;
  readonly #startRevision: number;
  readonly #converter: EventConverter | undefined;
  /**
   * Undefined until the constructor returns. The WatchHub can call this feed's methods before then, because it replays
   * recent events as soon as the feed subscribes.
   */
  readonly #subscription: PacedSubscription | undefined;

  /** The feed takes ownership of `filter`, and releases it in `cancel`. */
  constructor(hub: WatchHub, kind: AnyKind, startRevision: number, filter: WatchFilter, queue: WatchEventQueue) {
    this.#queue = queue;
    this.#filter = filter;
    this.#startRevision = startRevision;
    if (kind.versions !== undefined)
      this.#converter = new EventConverter(kind, {
        event: (event) => this.#onConverted(event),
        onError: (error) => queue.fail(conversionError(error)),
      });
    this.#subscription = new PacedSubscription(hub, collectionPrefix(kind), startRevision, this);
  }

  /** Returns the revision up to which every change has been queued or filtered out. */
  revision(): number {
    const delivered = this.#subscription?.revision() ?? this.#startRevision;
    return this.#converter?.forwardedRevision(delivered) ?? delivered;
  }

  resume(): void {
    this.#subscription?.resume();
  }

  cancel(): void {
    this.#subscription?.cancel();
    this.#filter.release();
  }

  isFull(): boolean {
    return this.#queue.isFull || (this.#converter?.queuedCount ?? 0) >= maxPendingConversions;
  }

  event(event: HubEvent): void {
    if (!this.#filter.isInNamespace(event)) return;
    if (this.#converter) this.#converter.push(event);
    else this.#enqueue(event);
  }

  ended(reason: StoreError): void {
    this.#queue.fail(watchErrorOf(reason, this.#startRevision));
  }

  #onConverted(event: HubEvent): void {
    this.#enqueue(event);
    // Resume a paused subscription after the last pending conversion (`queuedCount` still includes this event).
    // Normally the client triggers the resume by emptying its queue. But if the filter has dropped every converted
    // event, the client has nothing to read, and the subscription would stay paused.
    if (this.#converter?.queuedCount === 1) this.resume();
  }

  #enqueue(event: HubEvent): void {
    const clientEvent = this.#filter.toClientEvent(event);
    if (clientEvent) this.#queue.push(clientEvent, event.size);
  }
}

function conversionError(error: unknown): StatusError {
  if (error instanceof StatusError) return error;
  return new StatusError(500, "InternalError", `Internal error occurred: ${describeError(error)}`, undefined, error);
}

function watchErrorOf(reason: StoreError, startRevision: number): StatusError {
  if (reason.code === "Compacted")
    return expiredError(`too old resource version: ${startRevision} (${reason.compactRevision ?? "unknown"})`);
  return new StatusError(
    503,
    "ServiceUnavailable",
    `the watch ended: ${reason.message}`,
    { retryAfterSeconds: 1 },
    reason,
  );
}

export function expiredError(message: string, cause?: unknown): StatusError {
  return new StatusError(410, "Expired", message, undefined, cause);
}
