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
  readonly maxQueuedPerFlow: number;
  /** The maximum number of queued requests for all flows. */
  readonly maxQueued: number;
}

/** "admitted": the request got a seat. "full": the queue was full. "timedOut": the wait timed out. */
export type AdmitResult = "admitted" | "full" | "timedOut";

interface Flow {
  occupiedSeats: number;
  readonly waiters: Set<(result: AdmitResult) => void>;
}

const maxSharePerFlow = 3 / 4;

export class FairQueue {
  readonly #clock: Clock;
  readonly #flows = new Map<string, Flow>();
  limits: FairQueueLimits;
  #occupiedSeats = 0;
  #queuedCount = 0;

  constructor(clock: Clock, limits: FairQueueLimits) {
    this.#clock = clock;
    this.limits = limits;
  }

  get occupiedSeats(): number {
    return this.#occupiedSeats;
  }

  get queuedCount(): number {
    return this.#queuedCount;
  }

  /**
   * Takes a free seat immediately, or waits up to `waitMs`. After "admitted", call `release` when the request finishes.
   */
  acquire(flowName: string, waitMs: number): AdmitResult | Promise<AdmitResult> {
    let flow = this.#flows.get(flowName);
    if (flow === undefined) {
      flow = { occupiedSeats: 0, waiters: new Set() };
      this.#flows.set(flowName, flow);
    }
    const { maxQueuedPerFlow, maxQueued } = this.limits;
    // Taking a free seat here does not jump the queue. A seat can be free while requests are queued only if all of
    // their flows are at the per-flow seat limit, so none of those requests could take it.
    if (this.#hasSeatFor(flow)) {
      flow.occupiedSeats++;
      this.#occupiedSeats++;
      return "admitted";
    }
    if (flow.waiters.size >= maxQueuedPerFlow || this.#queuedCount >= maxQueued) {
      this.#deleteFlowIfIdle(flowName, flow);
      return "full";
    }
    return this.#wait(flowName, flow, waitMs);
  }

  #hasSeatFor({ occupiedSeats }: Flow): boolean {
    const { seats } = this.limits;
    return this.#occupiedSeats < seats && occupiedSeats < Math.max(1, Math.floor(seats * maxSharePerFlow));
  }

  release(flowName: string): void {
    const flow = this.#flows.get(flowName);
    if (flow === undefined) return;
    flow.occupiedSeats--;
    this.#occupiedSeats--;
    this.#deleteFlowIfIdle(flowName, flow);
    this.#dispatchNext();
  }

  #wait(name: string, flow: Flow, waitMs: number): Promise<AdmitResult> {
    return new Promise((resolve) => {
      const finishWaiting = (result: AdmitResult) => {
        timer.cancel();
        flow.waiters.delete(finishWaiting);
        this.#queuedCount--;
        if (result !== "admitted") this.#deleteFlowIfIdle(name, flow);
        resolve(result);
      };
      const timer = this.#clock.schedule(waitMs, () => finishWaiting("timedOut"));
      flow.waiters.add(finishWaiting);
      this.#queuedCount++;
    });
  }

  #dispatchNext(): void {
    if (this.#queuedCount === 0) return;
    let next: Flow | undefined;
    let nextName = "";
    for (const [name, flow] of this.#flows)
      if (
        flow.waiters.size > 0 &&
        this.#hasSeatFor(flow) &&
        (next === undefined || flow.occupiedSeats < next.occupiedSeats)
      )
        [next, nextName] = [flow, name];
    const [admitFirstWaiter] = next?.waiters ?? [];
    if (next === undefined || admitFirstWaiter === undefined) return;
    next.occupiedSeats++;
    this.#occupiedSeats++;
    // Move the flow to the end, so that ties go to the flow that was served least recently.
    this.#flows.delete(nextName);
    this.#flows.set(nextName, next);
    admitFirstWaiter("admitted");
  }

  #deleteFlowIfIdle(name: string, flow: Flow): void {
    if (flow.occupiedSeats === 0 && flow.waiters.size === 0) this.#flows.delete(name);
  }
}
