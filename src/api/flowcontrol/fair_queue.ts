/**
 * Limits concurrent requests with fair queuing. As in API Priority and Fairness, each running request occupies a
 * "seat", and requests are grouped into "flows" (usually one per user). Each flow has a separate queue, and a free seat
 * goes to the flow that occupies the fewest seats. So even if one client sends many requests, another client's next
 * request waits only until one seat is free. No flow may occupy all seats, because a client that uploads request bodies
 * slowly can hold its seats for a minute.
 */
import type { Clock } from "../../env/clock.ts";

export interface FairQueueLimits {
  /** The maximum number of concurrent requests. */
  readonly seats: number;
  /** The maximum number of queued requests per flow. 0 disables queuing. */
  readonly waitingPerFlow: number;
  /** The maximum number of queued requests for all flows. */
  readonly waiting: number;
}

/** "entered": the request got a seat. "full": the queue was full. "late": the wait timed out. */
export type AdmitResult = "entered" | "full" | "late";

interface Flow {
  seated: number;
  readonly waiting: Set<(result: AdmitResult) => void>;
}

const maxSharePerFlow = 3 / 4;

export class FairQueue {
  readonly #clock: Clock;
  readonly #flows = new Map<string, Flow>();
  limits: FairQueueLimits;
  #seatedCount = 0;
  #waitingCount = 0;

  constructor(clock: Clock, limits: FairQueueLimits) {
    this.#clock = clock;
    this.limits = limits;
  }

  get seated(): number {
    return this.#seatedCount;
  }

  get waiting(): number {
    return this.#waitingCount;
  }

  /**
   * Takes a free seat immediately, or waits up to `waitMs`. After "entered", call `leave` when the request finishes.
   */
  enter(flowName: string, waitMs: number): AdmitResult | Promise<AdmitResult> {
    let flow = this.#flows.get(flowName);
    if (flow === undefined) {
      flow = { seated: 0, waiting: new Set() };
      this.#flows.set(flowName, flow);
    }
    const { waitingPerFlow, waiting } = this.limits;
    // Taking a seat at once does not jump the queue. If a seat is free, every waiting flow is at its per-flow limit and
    // could not use it.
    if (this.#hasSeatFor(flow)) {
      flow.seated++;
      this.#seatedCount++;
      return "entered";
    }
    if (flow.waiting.size >= waitingPerFlow || this.#waitingCount >= waiting) {
      this.#deleteFlowIfIdle(flowName, flow);
      return "full";
    }
    return this.#wait(flowName, flow, waitMs);
  }

  #hasSeatFor({ seated }: Flow): boolean {
    const { seats } = this.limits;
    return this.#seatedCount < seats && seated < Math.max(1, Math.floor(seats * maxSharePerFlow));
  }

  leave(flowName: string): void {
    const flow = this.#flows.get(flowName);
    if (flow === undefined) return;
    flow.seated--;
    this.#seatedCount--;
    this.#deleteFlowIfIdle(flowName, flow);
    this.#seatNext();
  }

  #wait(name: string, flow: Flow, waitMs: number): Promise<AdmitResult> {
    return new Promise((resolve) => {
      const finishWaiting = (result: AdmitResult) => {
        timer.cancel();
        flow.waiting.delete(finishWaiting);
        this.#waitingCount--;
        if (result !== "entered") this.#deleteFlowIfIdle(name, flow);
        resolve(result);
      };
      const timer = this.#clock.schedule(waitMs, () => finishWaiting("late"));
      flow.waiting.add(finishWaiting);
      this.#waitingCount++;
    });
  }

  #seatNext(): void {
    if (this.#waitingCount === 0) return;
    let next: Flow | undefined;
    let nextName = "";
    for (const [name, flow] of this.#flows)
      if (flow.waiting.size > 0 && this.#hasSeatFor(flow) && (next === undefined || flow.seated < next.seated))
        [next, nextName] = [flow, name];
    const [admitFirstWaiter] = next?.waiting ?? [];
    if (next === undefined || admitFirstWaiter === undefined) return;
    next.seated++;
    this.#seatedCount++;
    // Move the flow to the end, so that ties go to the flow that was served least recently.
    this.#flows.delete(nextName);
    this.#flows.set(nextName, next);
    admitFirstWaiter("entered");
  }

  #deleteFlowIfIdle(name: string, flow: Flow): void {
    if (flow.seated === 0 && flow.waiting.size === 0) this.#flows.delete(name);
  }
}
