/**
 * Graceful node shutdown. Before the host shuts down, its pods are terminated with their grace periods and their status
 * is reported to the API. Critical pods are terminated last. The feature requires systemd, which announces the
 * shutdown, and a configured shutdown grace period.
 */
import { type Clock, sleep } from "../env/clock.ts";
import type { Log } from "../env/log.ts";
import type { Pod } from "../kinds/core/pod.ts";
import type { Observed } from "../kinds/kind.ts";
import type { ShutdownInhibitor } from "./host.ts";
import type { PodFailure } from "./pod/status.ts";

export interface ShutdownSettings {
  /**
   * The total grace period for all pods. If it is 0, graceful shutdown is disabled: Docker stops the containers, and
   * the pods restart after the next boot.
   */
  readonly graceSeconds: number;
  /** The number of seconds at the end of `graceSeconds` that are reserved for terminating critical pods. */
  readonly criticalSeconds: number;
}

export interface ShutdownOptions {
  readonly shutdownInhibitor: ShutdownInhibitor;
  readonly settings: ShutdownSettings;
  readonly clock: Clock;
  readonly log: Log;
  pods(): readonly Observed<Pod>[];
  /** Returns the UIDs of the pods that keep running, because they move to another node at SIGTERM. Never throws. */
  readonly podsToDrain?: (() => Promise<readonly string[]>) | undefined;
  /** Terminates the pod, and marks it as failed. */
  failPod(uid: string, failure: PodFailure): void;
  /** Called when `GracefulShutdown.notReadyReason` has changed, which affects the node's readiness. */
  onReadinessChanged(): void;
}

/** The minimum priority of a critical pod (system-cluster-critical and system-node-critical). */
const criticalPriority = 2_000_000_000;
const shutdownMessage = "Pod was terminated in response to imminent node shutdown.";
const pollMs = 200;
/** If the host is still running this long after the pods have terminated, the shutdown is assumed to be cancelled. */
const powerOffTimeoutMs = 60_000;

const isTerminated = ({ status }: Observed<Pod>) => status.phase === "Succeeded" || status.phase === "Failed";

export class GracefulShutdown {
  readonly #options: ShutdownOptions;
  #isShuttingDown = false;

  constructor(options: ShutdownOptions) {
    this.#options = options;
  }

  /** Why the node accepts no pods, or undefined if the host is not shutting down. */
  get notReadyReason(): string | undefined {
    return this.#isShuttingDown ? "node is shutting down" : undefined;
  }

  /** Runs until `signal` is aborted. Never throws. */
  async run(signal: AbortSignal): Promise<void> {
    const { shutdownInhibitor, settings, clock, log } = this.#options;
    if (settings.graceSeconds === 0) return;
    while (!signal.aborted) {
      const inhibitorLock = await shutdownInhibitor.waitForShutdown(settings.graceSeconds, signal);
      if (inhibitorLock === undefined) return;
      log.info("the host is shutting down; terminating its pods first", { seconds: inhibitorLock.seconds });
      this.#setShuttingDown(true);
      try {
        await this.#terminatePods(inhibitorLock.seconds, signal);
      } finally {
        inhibitorLock.release();
      }
      await sleep(clock, powerOffTimeoutMs, signal);
      if (signal.aborted) return;
      log.warn("the host did not shut down; the node accepts pods again");
      this.#setShuttingDown(false);
    }
  }

  #setShuttingDown(isShuttingDown: boolean): void {
    this.#isShuttingDown = isShuttingDown;
    this.#options.onReadinessChanged();
  }

  /**
   * Terminates ordinary pods, then critical pods. `graceSeconds` is the time that systemd allows. If that is less than
   * `settings.graceSeconds`, both phases are shortened proportionally.
   */
  async #terminatePods(graceSeconds: number, signal: AbortSignal): Promise<void> {
    const { settings, clock } = this.#options;
    const criticalSeconds = Math.ceil((settings.criticalSeconds * graceSeconds) / settings.graceSeconds);
    const startMs = clock.monotonicMs();
    const drained = (await this.#options.podsToDrain?.()) ?? [];
    const unterminatedPods = () =>
      this.#options.pods().filter((pod) => !isTerminated(pod) && !drained.includes(pod.metadata.uid));
    const isCritical = ({ spec }: Observed<Pod>) => (spec.priority ?? 0) >= criticalPriority;
    const groups = [
      { seconds: graceSeconds - criticalSeconds, includesPod: (pod: Observed<Pod>) => !isCritical(pod) },
      { seconds: criticalSeconds, includesPod: isCritical },
    ];
    for (const { seconds, includesPod } of groups) {
      const remainingPods = () => unterminatedPods().filter(includesPod);
      for (const { metadata, spec } of remainingPods())
        this.#options.failPod(metadata.uid, {
          reason: "Terminated",
          message: shutdownMessage,
          isDisruption: true,
          graceSeconds: Math.min(Number(spec.terminationGracePeriodSeconds ?? 30), seconds),
        });
      await this.#waitForTermination(remainingPods, clock.monotonicMs() + seconds * 1000, signal);
    }
    // Pods that used their entire grace period may still need time to report their status.
    await this.#waitForTermination(unterminatedPods, startMs + graceSeconds * 1000, signal);
  }

  async #waitForTermination(
    remainingPods: () => readonly unknown[],
    untilMs: number,
    signal: AbortSignal,
  ): Promise<void> {
    const { clock } = this.#options;
    while (remainingPods().length > 0 && clock.monotonicMs() < untilMs && !signal.aborted)
      await sleep(clock, pollMs, signal);
  }
}
