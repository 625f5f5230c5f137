/**
 * Runs a worker for each pod that is bound to the node and for each static pod. Also terminates orphans, which are pods
 * that still have containers but no longer exist in the API.
 */
import type { Informer } from "../../client/informer.ts";
import { sleep } from "../../env/clock.ts";
import { describeError } from "../../env/log.ts";
import { isMirrorPod } from "../../kinds/core/pod/admission.ts";
import type { Pod } from "../../kinds/core/pod.ts";
import type { Observed } from "../../kinds/kind.ts";
import { untilAborted } from "../../lib/abort.ts";
import { podIdentityOf } from "../container/config.ts";
import type { PodIdentity } from "../container/names.ts";
import { StaticPods } from "../static_pods/static_pods.ts";
import { reportedAllocation } from "./resize.ts";
import type { PodFailure } from "./status.ts";
import type { PodStatusReporter } from "./status_writer.ts";
import { PodWorker } from "./worker.ts";
import type { WorkerContext } from "./worker_context.ts";

const listRetryMs = 250;
const staticPodsPollMs = 1000;
/** How long static pods wait at startup for their mirror pods to be listed. */
const mirrorPodTimeoutMs = 2000;

export class PodWorkers {
  readonly #context: WorkerContext;
  readonly #informer: Informer<Pod>;
  readonly #staticPods: StaticPods;
  readonly #workers = new Map<string, PodWorker>();
  readonly #runningLoops = new Set<Promise<void>>();
  /** Stays false until the existing containers have been listed, so that workers do not create duplicates. */
  #canStartWorkers = false;
  #signal: AbortSignal = AbortSignal.abort();

  constructor(context: WorkerContext, informer: Informer<Pod>, nodeName: string) {
    const { client, events, files, clock, log, settings } = context;
    this.#context = context;
    this.#informer = informer;
    this.#staticPods = new StaticPods({
      client,
      events,
      files,
      clock,
      log,
      nodeName,
      directory: settings.podManifestPath,
      startWorker: (pod, reporter) => {
        const { worker, done } = this.#startWorker(podIdentityOf(pod), pod, reporter);
        return { done: done.then(() => worker.isCleanedUp), terminate: (terminating) => worker.update(terminating) };
      },
    });
  }

  /** Subscribes to the informer. Workers run until `signal` is aborted. */
  watch(signal: AbortSignal): void {
    this.#signal = signal;
    this.#informer.on({
      add: (pod) => {
        if (isMirrorPod(pod)) return this.#staticPods.mirrorUpdated(pod);
        this.#context.metrics.observePod(pod);
        this.#startOrUpdateWorker(pod);
      },
      update: (pod, previous) => {
        this.#context.metrics.countTerminations(pod, previous);
        if (isMirrorPod(pod)) return this.#staticPods.mirrorUpdated(pod);
        this.#context.metrics.observePod(pod);
        this.#workers.get(pod.metadata.uid)?.update(pod);
      },
      delete: (pod) => {
        if (isMirrorPod(pod)) this.#staticPods.mirrorDeleted(pod);
        else this.#workers.get(pod.metadata.uid)?.onDeletedFromApi();
      },
    });
  }

  /**
   * Starts the pod workers, once the runtime's containers have been listed, the kubelet's root directory is ready, and
   * the pod informer has synced. Call `watch` before this method.
   */
  async start(rootDirectoryReady: Promise<void>): Promise<void> {
    const signal = this.#signal;
    while (!signal.aborted) {
      try {
        await this.#context.runtimeCache.refresh();
        break;
      } catch {
        // Just retry. A runtime outage is reported elsewhere, and makes the node NotReady.
        await sleep(this.#context.clock, listRetryMs, signal);
      }
    }
    await rootDirectoryReady;
    await this.#context.devices.loaded;
    const synced = Promise.race([this.#informer.synced.then(() => true), untilAborted(signal).then(() => false)]);
    // Wait for the pod list, because static pods restore their status from their mirror pods. Limit the wait, because
    // static pods must start even if the API is down.
    await Promise.race([synced, sleep(this.#context.clock, mirrorPodTimeoutMs, signal)]);
    const staticPodsLoop = this.#staticPods.run(signal);
    this.#runningLoops.add(staticPodsLoop);
    if (!(await synced) || signal.aborted) return;
    while (!this.#staticPods.hasSynced && !signal.aborted) await sleep(this.#context.clock, staticPodsPollMs, signal);
    this.#canStartWorkers = true;
    // Restore all resource allocations before any worker starts, so that no pod is given resources that another pod
    // already has.
    const pods = this.#informer.list().filter((pod) => !isMirrorPod(pod));
    for (const pod of pods) this.#context.allocations.allocate(pod.metadata.uid, reportedAllocation(pod));
    // After a reboot all pods start at once, so start them in order of priority.
    const priority = ({ spec }: Observed<Pod>) => spec.priority ?? 0;
    for (const pod of pods.sort((a, b) => priority(b) - priority(a))) this.#startOrUpdateWorker(pod);
    await this.#cleanUpOrphans();
  }

  /** Resolves when all current workers have returned. */
  async stopped(): Promise<void> {
    await Promise.all(this.#runningLoops);
  }

  /** The pods that are assigned to this node. Static pods are listed in place of their mirror pods. */
  assignedPods(): Observed<Pod>[] {
    return [...this.#informer.list().filter((pod) => !isMirrorPod(pod)), ...this.#staticPods.pods()];
  }

  /** The pods that have a worker, in their latest known state. */
  pods(): Observed<Pod>[] {
    return [...this.#workers.values()].flatMap(({ pod }) => (pod === undefined ? [] : [pod]));
  }

  terminatingPods(): Observed<Pod>[] {
    return [...this.#workers.values()].flatMap((worker) => (worker.isTerminating && worker.pod) || []);
  }

  pod(uid: string): Observed<Pod> | undefined {
    return this.#workers.get(uid)?.pod;
  }

  /** Maps a mirror pod's UID to its static pod's UID. Other UIDs are returned unchanged. */
  localUid(uid: string): string {
    return this.#staticPods.toStaticPodUid(uid);
  }

  /** Terminates a pod permanently, for example to evict it. */
  failPod(uid: string, failure: PodFailure): void {
    this.#workers.get(uid)?.fail(failure);
  }

  /** Makes every worker sync immediately, even during a back-off. */
  retryAll(): void {
    for (const worker of this.#workers.values()) worker.requestImmediateSync();
  }

  /** Handles a change in a pod's containers. Triggers the pod's worker, or starts a worker if the pod is an orphan. */
  runtimeChanged(uid: string): void {
    const worker = this.#workers.get(uid);
    if (worker) {
      worker.requestSync();
      return;
    }
    if (!this.#canStartWorkers || this.#signal.aborted) return;
    const orphan = this.#context.runtimeCache.pods().find((pod) => pod.uid === uid);
    if (orphan === undefined) return;
    this.#context.log.info("terminating an orphaned pod that no longer exists in the API", {
      pod: `${orphan.namespace}/${orphan.name}`,
      uid,
    });
    this.#startWorker(orphan, undefined);
  }

  /** Terminates orphaned containers, and removes the files of pods that no longer exist. */
  async #cleanUpOrphans(): Promise<void> {
    for (const { uid } of this.#context.runtimeCache.pods()) this.runtimeChanged(uid);
    const { files } = this.#context;
    const isGone = (uid: string) => !this.#workers.has(uid);
    await this.#context.devices.release(isGone);
    try {
      for (const uid of await this.#context.kubeletRoot.podsWithFiles(files))
        if (!this.#workers.has(uid)) {
          await this.#context.storage.tearDown({ uid, podDirectory: `${this.#context.kubeletRoot.podsDir}/${uid}` });
          await this.#context.kubeletRoot.removePod(files, uid);
        }
      await this.#context.unpackedImages.sweep(isGone);
    } catch (error) {
      this.#context.log.warn("cannot remove the directories of terminated pods", { error: describeError(error) });
    }
  }

  #startOrUpdateWorker(pod: Observed<Pod>): void {
    if (!this.#canStartWorkers) return;
    const { uid, deletionTimestamp } = pod.metadata;
    const existing = this.#workers.get(uid);
    if (existing) {
      existing.update(pod);
      return;
    }
    const { phase } = pod.status;
    const isTerminated = (phase === "Succeeded" || phase === "Failed") && !deletionTimestamp;
    this.#startWorker(podIdentityOf(pod), pod);
    if (isTerminated) this.#context.log.debug("retaining a terminated pod for its logs", { pod: pod.metadata.name });
  }

  #startWorker(identity: PodIdentity, pod: Observed<Pod> | undefined, reporter?: PodStatusReporter) {
    const worker = new PodWorker(this.#context, identity, pod, reporter);
    this.#workers.set(identity.uid, worker);
    const running = worker.run(this.#signal).finally(() => {
      if (worker.isCleanedUp) {
        this.#workers.delete(identity.uid);
        this.#context.admission.forget(identity.uid);
        this.#context.metrics.forget(identity.uid);
      }
      this.#runningLoops.delete(running);
    });
    this.#runningLoops.add(running);
    return { worker, done: running };
  }
}
