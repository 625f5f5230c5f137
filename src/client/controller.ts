import type { Clock } from "../env/clock.ts";
import { describeError, type Log } from "../env/log.ts";
import { isConflict, isNamespaceTerminating, isNotFound } from "../kinds/meta/status_error.ts";
import type { ControllerMetrics } from "./controller_meters.ts";
import type { WorkQueue } from "./workqueue.ts";

export interface ReconcileResult {
  /** Reconcile the key again after this delay, even though there was no error. */
  readonly requeueAfterMs?: number | undefined;
}

export interface ControllerOptions {
  readonly name: string;
  readonly clock: Clock;
  readonly log: Log;
  /** Event handlers add keys to this queue. */
  readonly queue: WorkQueue;
  /** Where to record the queue's metrics. If absent, no metrics are recorded. */
  readonly controllerMetrics?: ControllerMetrics | undefined;
  /** Promises that resolve when the caches read by `reconcile` have synced. No key is processed before then. */
  readonly synced: readonly Promise<unknown>[];
  /** The number of keys to process concurrently. Default: 1. */
  readonly workers?: number;
  /**
   * Moves the key's object towards its desired state. This function is level-triggered: it receives only the key, reads
   * the current state itself, and may be called at any time. Errors are retried with exponential back-off, except for
   * NotFound. NotFound means that an object was deleted, and the watch event for that deletion triggers another
   * reconcile if needed.
   */
  // biome-ignore lint/suspicious/noConfusingVoidType: most controllers return nothing
  reconcile(key: string): Promise<ReconcileResult | void>;
}

/** Processes keys until `signal` is aborted. Resolves when all workers have finished their current key. */
export async function runController(options: ControllerOptions, signal: AbortSignal): Promise<void> {
  const { queue, name } = options;
  const log = options.log.with({ area: name });
  options.controllerMetrics?.register(name, queue);
  const stop = () => queue.shutDown();
  if (signal.aborted) stop();
  else signal.addEventListener("abort", stop, { once: true });
  await syncedOrAborted(options.synced, signal);
  const worker = async () => {
    for (let key = await queue.next(); key !== undefined; key = await queue.next()) {
      try {
        const result = await options.reconcile(key);
        queue.forget(key);
        if (result?.requeueAfterMs !== undefined) queue.addAfter(key, result.requeueAfterMs);
      } catch (error) {
        if (isNotFound(error)) queue.forget(key);
        else {
          if (isConflict(error)) log.debug("reconcile conflicted with a newer version; retrying", { key });
          else if (isNamespaceTerminating(error))
            log.debug("cannot create objects in a terminating namespace", { key });
          else if (!signal.aborted) log.warn("reconcile failed; retrying", { key, error: describeError(error) });
          queue.addRateLimited(key);
        }
      } finally {
        queue.done(key);
      }
    }
  };
  await Promise.all(Array.from({ length: options.workers ?? 1 }, worker));
  signal.removeEventListener("abort", stop);
}

/** Resolves when all caches have synced, or when `signal` is aborted. */
export async function syncedOrAborted(synced: readonly Promise<unknown>[], signal: AbortSignal): Promise<void> {
  if (signal.aborted) return;
  await new Promise<void>((resolve) => {
    signal.addEventListener("abort", () => resolve(), { once: true });
    Promise.all(synced).then(() => resolve());
  });
}
