/** Remembers which services the leader has last reported as stopped, because an agent may not read workloads. */
import type { Clock } from "../../../env/clock.ts";
import type { StoppedWorkload } from "../operations.ts";
import type { Origin } from "./records.ts";

const maxAgeMs = 300_000;

export class StoppedServices {
  readonly #clock: Clock;
  #report: { readonly workloads: readonly StoppedWorkload[]; readonly atMs: number } | undefined;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  set(workloads: readonly StoppedWorkload[]): void {
    this.#report = { workloads, atMs: this.#clock.monotonicMs() };
  }

  /** Undefined without a recent report. False for the container of an earlier workload of the same name. */
  has({ namespace, service, workload = service, createdMs }: Origin): boolean | undefined {
    if (this.#report === undefined || this.#clock.monotonicMs() - this.#report.atMs > maxAgeMs) return undefined;
    return this.#report.workloads.some(
      (one) => one.namespace === namespace && one.name === workload && one.createdMs <= createdMs,
    );
  }
}
