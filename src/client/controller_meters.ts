/** Prometheus metrics for the controllers' work queues, with the names that Kubernetes uses. */
import type { Clock } from "../env/clock.ts";
import { Counter, Histogram } from "../lib/prometheus_metrics.ts";
import type { MetricFamily } from "../lib/prometheus_text.ts";
import type { WorkQueue } from "./workqueue.ts";

const buckets = [1e-8, 1e-7, 1e-6, 1e-5, 1e-4, 1e-3, 1e-2, 1e-1, 1, 10];

export class ControllerMetrics {
  readonly #clock: Clock;
  readonly #queues = new Map<string, WorkQueue>();
  readonly #adds = new Counter("workqueue_adds_total", "Total number of adds handled by workqueue");
  readonly #queueDurations = new Histogram(
    "workqueue_queue_duration_seconds",
    "How long in seconds an item stays in workqueue before being requested.",
    buckets,
  );
  readonly #workDurations = new Histogram(
    "workqueue_work_duration_seconds",
    "How long in seconds processing an item from workqueue takes.",
    buckets,
  );

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /**
   * Starts recording metrics for the queue. If a controller restarts, its new queue replaces the old queue of the same
   * name.
   */
  register(name: string, queue: WorkQueue): void {
    this.#queues.set(name, queue);
    // When each key entered its current phase: waiting in the queue, or being processed.
    const phaseStartMs = new Map<string, number>();
    const labels = { name };
    const secondsInPhase = (key: string) =>
      (this.#clock.monotonicMs() - (phaseStartMs.get(key) ?? this.#clock.monotonicMs())) / 1000;
    queue.observe({
      added: (key) => {
        this.#adds.add(labels);
        phaseStartMs.set(key, this.#clock.monotonicMs());
      },
      dequeued: (key) => {
        this.#queueDurations.observe(secondsInPhase(key), labels);
        phaseStartMs.set(key, this.#clock.monotonicMs());
      },
      done: (key) => {
        this.#workDurations.observe(secondsInPhase(key), labels);
        phaseStartMs.delete(key);
      },
    });
  }

  families(): MetricFamily[] {
    const depths = [...this.#queues].map(([name, queue]) => ({ labels: { name }, value: queue.length }));
    return [
      this.#adds.family(),
      { name: "workqueue_depth", type: "gauge", help: "Current depth of workqueue", samples: depths },
      this.#queueDurations.family(),
      this.#workDurations.family(),
    ];
  }
}
