/** The requests that wait while a deploy swaps their Service's pods. See "Holds" in proxy/DESIGN.md. */
import type { Timer } from "../../../env/clock.ts";
import type { HttpBackend } from "../../../ingress/http_state.ts";
import { maxHoldMs } from "../../../wherry_api/networking/holds.ts";
import type { SharedListenerState } from "./edge/edge.ts";
import type { ClientRequest } from "./interfaces.ts";

/** The parts of the proxy's connections and buffers that waiting requests may take. */
const shares = { total: 1 / 4, namespace: 1 / 8 };
/** Reading a body pauses within one read after 64 KiB. */
const maxBodyBytes = 576 << 10;
/** A server that has just started may have a listen backlog of 5, so a queue is released a few requests at a time. */
const releaseWindow = 4;
/** The window grows by one at this interval, so that slow requests do not block the others. */
const releaseStepMs = 20;

type Resume = () => void;

interface Queue {
  readonly namespace: string;
  /** In order of arrival, each with the most bytes that it can buffer. */
  readonly waiting: Map<Resume, number>;
  readonly deadlineMs: number;
  bytes: number;
  isHolding: boolean;
  timer: Timer;
}

/** "namespace/name" */
export const serviceOf = ({ key }: HttpBackend): string => key.slice(0, key.lastIndexOf(":"));

export class HoldQueues {
  readonly #shared: Pick<SharedListenerState, "clock" | "settings" | "connectionBudget">;
  /** An expired hold stays here until the state drops it, so that it does not start again. */
  readonly #byService = new Map<string, Queue>();
  /** Includes the queues that are being released. */
  readonly #queues = new Set<Queue>();

  constructor(shared: Pick<SharedListenerState, "clock" | "settings" | "connectionBudget">) {
    this.#shared = shared;
  }

  /** Call this after the state's routes and endpoints are in effect. */
  configure(services: readonly string[]): void {
    const { clock } = this.#shared;
    for (const service of services.filter((one) => !this.#byService.has(one))) {
      const queue: Queue = {
        namespace: service.slice(0, service.indexOf("/")),
        waiting: new Map(),
        deadlineMs: clock.monotonicMs() + maxHoldMs,
        bytes: 0,
        isHolding: true,
        timer: clock.schedule(maxHoldMs, () => this.#release(queue, releaseWindow)),
      };
      this.#byService.set(service, queue);
      this.#queues.add(queue);
    }
    for (const [service, queue] of this.#byService)
      if (!services.includes(service) && this.#byService.delete(service)) this.#release(queue, releaseWindow);
  }

  isHeld(backend: HttpBackend): boolean {
    return this.#byService.size > 0 && this.#byService.get(serviceOf(backend))?.isHolding === true;
  }

  /** Returns the function to call when the request has finished, or undefined if there is no room for it. */
  add(backend: HttpBackend, { target, headers, length }: ClientRequest, resume: Resume): (() => void) | undefined {
    const queue = this.#byService.get(serviceOf(backend));
    const bodyBytes = length < 0 ? maxBodyBytes : Math.min(length, maxBodyBytes);
    const bytes = headers.reduce((sum, text) => sum + text.length, target.length + bodyBytes);
    const all = [...this.#queues];
    const own = all.filter(({ namespace }) => namespace === queue?.namespace);
    if (!queue || !this.#fits(all, bytes, shares.total) || !this.#fits(own, bytes, shares.namespace)) return undefined;
    queue.waiting.set(resume, bytes);
    queue.bytes += bytes;
    return () => {
      if (queue.waiting.delete(resume)) queue.bytes -= bytes;
      // Deferred, because a request that fails at once would release the next one recursively.
      else if (queue.waiting.size > 0) this.#shared.clock.schedule(0, () => resumeFirst(queue, 1));
    };
  }

  #fits(queues: readonly Queue[], bytes: number, share: number): boolean {
    const { settings, connectionBudget } = this.#shared;
    const maxCount = Math.min(settings.maxConnections, connectionBudget.limit) * share;
    return (
      queues.reduce((sum, { waiting }) => sum + waiting.size, 1) <= maxCount &&
      queues.reduce((sum, queue) => sum + queue.bytes, bytes) <= settings.maxBufferedBytes * share
    );
  }

  #release(queue: Queue, count: number): void {
    const { clock } = this.#shared;
    queue.isHolding = false;
    queue.timer.cancel();
    resumeFirst(queue, clock.monotonicMs() < queue.deadlineMs ? count : queue.waiting.size);
    if (queue.waiting.size === 0) this.#queues.delete(queue);
    else queue.timer = clock.schedule(releaseStepMs, () => this.#release(queue, 1));
  }
}

function resumeFirst(queue: Queue, count: number): void {
  for (const [resume, bytes] of queue.waiting.entries().take(count)) {
    queue.waiting.delete(resume);
    queue.bytes -= bytes;
    resume();
  }
}
