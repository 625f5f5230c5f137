import type { HubEvent, HubListener, Subscription, WatchHub } from "./hub.ts";

export interface PacedListener extends HubListener {
  /** Enough waits for this client: no more until `resume`. Changes of the same revision come all the same. */
  isFull(): boolean;
}

/**
 * A place at the hub of a client who takes his time. Who is full is left alone; once he resumes, he is told what he missed out of the store's
 * history, as much as he takes at a time. So no client is too slow for its changes, however many they are, and none costs memory for what it has not
 * asked for yet. Only a history that is compacted meanwhile ends it.
 */
export class PacedSubscription implements Subscription {
  readonly #hub: WatchHub;
  readonly #resource: string;
  readonly #listener: PacedListener;
  #delivered: number;
  #subscription: Subscription | undefined;
  /** Counts the places at the hub: what is still told to one that was given up is not heard. */
  #generation = 0;
  #isPaused = false;
  #isOver = false;

  constructor(hub: WatchHub, resource: string, from: number, listener: PacedListener) {
    this.#hub = hub;
    this.#resource = resource;
    this.#delivered = from;
    this.#listener = listener;
    this.#listen();
  }

  get isPaused(): boolean {
    return this.#isPaused;
  }

  revision(): number {
    return this.#isPaused ? this.#delivered : Math.max(this.#delivered, this.#subscription?.revision() ?? 0);
  }

  /** Goes on behind what was told last. */
  resume(): void {
    if (!this.#isPaused || this.#isOver) return;
    this.#isPaused = false;
    this.#listen();
  }

  cancel(): void {
    this.#isOver = true;
    this.#generation++;
    this.#subscription?.cancel();
  }

  #listen(): void {
    const generation = ++this.#generation;
    const subscription = this.#hub.subscribe(this.#resource, this.#delivered, {
      event: (event) => {
        if (generation === this.#generation) this.#take(event);
      },
      ended: (reason) => {
        if (generation === this.#generation) this.#listener.ended(reason);
      },
    });
    // What the hub keeps is told before it returns, and may have been enough.
    if (generation === this.#generation) this.#subscription = subscription;
    else subscription.cancel();
  }

  #take(event: HubEvent): void {
    if (event.revision > this.#delivered && this.#listener.isFull()) {
      this.#generation++;
      this.#isPaused = true;
      this.#subscription?.cancel();
      return;
    }
    this.#delivered = event.revision;
    this.#listener.event(event);
  }
}
