/**
 * A fixed number of seats with fair queuing. Each flow (usually a user) has a separate queue, and a free seat goes to
 * the flow that holds the fewest. However many requests one client sends, another client's next request waits for only
 * one seat. No flow can hold all the seats, because a client that sends its bodies slowly can hold them for a minute.
 */
import type { Clock } from "../../env/clock.ts";

export interface FairQueueLimits {
  /** Requests that are served at the same time. */
  readonly seats: number;
  /** Requests of one flow that may wait; 0: none does. */
  readonly waitingPerFlow: number;
  /** Of all flows. */
  readonly waiting: number;
}

export type AdmitResult = "entered" | "full" | "late";

interface Flow {
  seated: number;
  readonly waiting: Set<(result: AdmitResult) => void>;
}

const mostOfOneFlow = 3 / 4;

export class FairQueue {
  readonly #clock: Clock;
  readonly #flows = new Map<string, Flow>();
  limits: FairQueueLimits;
  #seated = 0;
  #waiting = 0;

  constructor(clock: Clock, limits: FairQueueLimits) {
    this.#clock = clock;
    this.limits = limits;
  }

  get seated(): number {
    return this.#seated;
  }

  get waiting(): number {
    return this.#waiting;
  }

  /** "entered": call `leave` when the request is over. At once when a seat is free, else within `waitMs`. */
  enter(name: string, waitMs: number): AdmitResult | Promise<AdmitResult> {
    let flow = this.#flows.get(name);
    if (flow === undefined) {
      flow = { seated: 0, waiting: new Set() };
      this.#flows.set(name, flow);
    }
    const { waitingPerFlow, waiting } = this.limits;
    // While a seat is free, who waits has as many as one flow may.
    if (this.#hasSeatFor(flow)) {
      flow.seated++;
      this.#seated++;
      return "entered";
    }
    if (flow.waiting.size >= waitingPerFlow || this.#waiting >= waiting) {
      this.#forget(name, flow);
      return "full";
    }
    return this.#wait(name, flow, waitMs);
  }

  #hasSeatFor({ seated }: Flow): boolean {
    const { seats } = this.limits;
    return this.#seated < seats && seated < Math.max(1, Math.floor(seats * mostOfOneFlow));
  }

  leave(name: string): void {
    const flow = this.#flows.get(name);
    if (flow === undefined) return;
    flow.seated--;
    this.#seated--;
    this.#forget(name, flow);
    this.#seatNext();
  }

  #wait(name: string, flow: Flow, waitMs: number): Promise<AdmitResult> {
    return new Promise((resolve) => {
      const decided = (result: AdmitResult) => {
        timer.cancel();
        flow.waiting.delete(decided);
        this.#waiting--;
        if (result !== "entered") this.#forget(name, flow);
        resolve(result);
      };
      const timer = this.#clock.schedule(waitMs, () => decided("late"));
      flow.waiting.add(decided);
      this.#waiting++;
    });
  }

  #seatNext(): void {
    if (this.#waiting === 0) return;
    let next: Flow | undefined;
    let nextName = "";
    for (const [name, flow] of this.#flows)
      if (flow.waiting.size > 0 && this.#hasSeatFor(flow) && (next === undefined || flow.seated < next.seated))
        [next, nextName] = [flow, name];
    const [first] = next?.waiting ?? [];
    if (next === undefined || first === undefined) return;
    next.seated++;
    this.#seated++;
    // Behind the others: of flows with as many seats the one that was served longest ago comes first.
    this.#flows.delete(nextName);
    this.#flows.set(nextName, next);
    first("entered");
  }

  #forget(name: string, flow: Flow): void {
    if (flow.seated === 0 && flow.waiting.size === 0) this.#flows.delete(name);
  }
}
