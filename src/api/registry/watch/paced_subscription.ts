import type { HubEvent, HubListener, Subscription, WatchHub } from "./hub.ts";

export interface PacedListener extends HubListener {
  /**
   * If true, delivery pauses until `resume` is called. The remaining events of the current revision are still delivered
   * first.
   */
  isFull(): boolean;
}

/**
 * A WatchHub subscription with backpressure. Delivery pauses while the listener is full. On `resume`, it continues from
 * the hub's retained events or from the store's history. A slow client therefore receives every change, and undelivered
 * changes use no extra memory. The subscription fails only if the history has been compacted.
 */
export class PacedSubscription implements Subscription {
  readonly #hub: WatchHub;
  readonly #resourcePrefix: string;
  readonly #listener: PacedListener;
  #deliveredRevision: number;
  #subscription: Subscription | undefined;
  /** Incremented for each hub subscription, so that events for an abandoned subscription are ignored. */
  #generation = 0;
  #isPaused = false;
  #isCancelled = false;

  constructor(hub: WatchHub, resourcePrefix: string, startRevision: number, listener: PacedListener) {
    this.#hub = hub;
    this.#resourcePrefix = resourcePrefix;
    this.#deliveredRevision = startRevision;
    this.#listener = listener;
    this.#subscribe();
  }

  get isPaused(): boolean {
    return this.#isPaused;
  }

  revision(): number {
    return this.#isPaused
      ? this.#deliveredRevision
      : Math.max(this.#deliveredRevision, this.#subscription?.revision() ?? 0);
  }

  /** Continues after the last delivered revision. */
  resume(): void {
    if (!this.#isPaused || this.#isCancelled) return;
    this.#isPaused = false;
    this.#subscribe();
  }

  cancel(): void {
    this.#isCancelled = true;
    this.#generation++;
    this.#subscription?.cancel();
  }

  #subscribe(): void {
    const generation = ++this.#generation;
    const subscription = this.#hub.subscribe(this.#resourcePrefix, this.#deliveredRevision, {
      event: (event) => {
        if (generation === this.#generation) this.#deliverOrPause(event);
      },
      ended: (reason) => {
        if (generation === this.#generation) this.#listener.ended(reason);
      },
    });
    // `subscribe` delivers retained events before it returns. They may fill the listener and pause delivery, which
    // changes the generation. In that case the new subscription is already obsolete, so cancel it.
    if (generation === this.#generation) this.#subscription = subscription;
    else subscription.cancel();
  }

  #deliverOrPause(event: HubEvent): void {
    if (event.revision > this.#deliveredRevision && this.#listener.isFull()) {
      this.#generation++;
      this.#isPaused = true;
      this.#subscription?.cancel();
      return;
    }
    this.#deliveredRevision = event.revision;
    this.#listener.event(event);
  }
}
