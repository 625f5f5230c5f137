/**
 * The eviction manager. If the node is low on memory, disk or PIDs, it sets the Node's pressure conditions, reclaims
 * unused resources, and then evicts the pods whose removal helps, one at a time. It also evicts pods that exceed their
 * ephemeral storage limits. The decisions are made by pure functions in this directory; this file takes the
 * measurements and carries out the decisions. See DESIGN.md.
 */

import type { EventRecorder, EventSubject } from "../../client/events.ts";
import { type Clock, sleep, sleepUntilNextTick } from "../../env/clock.ts";
import { describeError, type Log } from "../../env/log.ts";
import type { Pod } from "../../kinds/core/pod.ts";
import type { Observed } from "../../kinds/kind.ts";
import type { ContainerRuntime } from "../container/runtime.ts";
import type { HostInfo } from "../host.ts";
import type { Cgroups } from "../metrics/cgroups.ts";
import type { DiskStats, FileSystemStats } from "../metrics/disk_stats.ts";
import { hostProcessCounts, hostUnavailableBytes } from "../metrics/host_stats.ts";
import type { KernelFiles } from "../metrics/kernel_files.ts";
import type { KubeletOperationMetrics } from "../metrics/operation_metrics.ts";
import type { PodDiskUsage, PodDiskUsageMeter } from "../metrics/pod_disk_usage.ts";
import type { PodFailure } from "../pod/status.ts";
import type { ImageGc } from "./image_gc.ts";
import { type PodLeftoversOptions, removeRotatedLogs, removeTerminatedPodData } from "./pod_leftovers.ts";
import {
  assessPressure,
  conditionOf,
  noPressure,
  type PressureCondition,
  type PressureState,
  resourceOf,
  type Shortage,
} from "./pressure.ts";
import {
  type Candidate,
  type DiskHistory,
  diskBytesOf,
  evictionGraceSeconds,
  evictionHelps,
  evictionMessage,
  immediateGraceSeconds,
  isCritical,
  rankForEviction,
} from "./ranking.ts";
import type { EvictionSettings } from "./settings.ts";
import { hasStorageLimit, storageLimitViolation } from "./storage_limits.ts";
import { swapRoomBytes } from "./swap_room.ts";
import { absoluteAmount, type Observations, type Signal, type Threshold } from "./thresholds.ts";

/** How long to wait for image builds to free their resources. After that, pods are evicted as usual. */
const buildReclaimTimeoutMs = 60_000;

export interface EvictionOptions extends PodLeftoversOptions {
  readonly settings: EvictionSettings;
  /** The memory that is reserved for the system and unavailable to pods. */
  readonly reservedBytes: number;
  readonly clock: Clock;
  readonly log: Log;
  readonly events: EventRecorder;
  readonly hostInfo: HostInfo;
  readonly files: KernelFiles;
  readonly cgroups: Cgroups;
  readonly disks: DiskStats;
  readonly podDiskUsage: PodDiskUsageMeter;
  readonly runtime: Pick<ContainerRuntime, "removeContainer" | "imageDirectory">;
  readonly imageGc: ImageGc;
  readonly metrics: KubeletOperationMetrics;
  readonly nodeName: string;
  readonly dataDir: string;
  /**
   * Frees disk space by purging the trash, where Wherry keeps deleted volumes. Stops once the free space is above the
   * threshold. Never throws.
   */
  readonly reclaimVolumeSpace?: ((threshold: Threshold) => Promise<void>) | undefined;
  /** Frees disk space by deleting the oldest archived logs. Never throws. */
  readonly reclaimLogs?: ((bytes: number) => Promise<void>) | undefined;
  /**
   * Frees the resources that image builds use. Stops the running build if there is one; otherwise deletes the build
   * caches. Returns false if there was nothing to free.
   */
  readonly reclaimBuilds?: ((resource: "memory" | "disk") => Promise<boolean>) | undefined;
  dockerRootDir(): Promise<string | undefined>;
  /** Terminates the pod permanently. */
  failPod(uid: string, failure: PodFailure): void;
  /** Called when the pressure conditions have changed. */
  onConditionsChanged(): void;
}

const intervalMs = 10_000;
/** The shorter interval that applies while memory is close to a threshold. */
const lowMemoryIntervalMs = 1000;
const imageGcIntervalMs = 300_000;
const warningRepeatIntervalMs = 1_800_000;
const cleanupTimeoutMs = 30_000;
/** The maximum age of the disk usage data that eviction decisions use. */
const maxDiskUsageAgeMs = 15_000;
/** What a container writes this soon after its start is not growth, because its replacement would write it too. */
const startupMs = 120_000;

export class EvictionManager {
  readonly #options: EvictionOptions;
  #state: PressureState = noPressure;
  #conditions: readonly PressureCondition[] = [];
  /** True if no pod could be evicted the last time that a threshold was met. */
  #hasNoCandidate = false;
  /** The evicted pods that are still assigned to this node. */
  #evictedUids: readonly string[] = [];
  /** The evicted pods that are still within their grace period. */
  #stoppingUids: readonly string[] = [];
  /** Each pod's disk usage when the current shortage began or the pod had started, by signal and pod UID. */
  readonly #initialDiskBytes = new Map<string, number>();
  /** The UIDs of the controllers whose pods were evicted for a shortage. */
  readonly #evictedControllerUids = new Set<string>();
  /** When each warning was last reported. */
  readonly #warnedAtMs = new Map<string, number>();

  constructor(options: EvictionOptions) {
    this.#options = options;
  }

  get conditions(): readonly PressureCondition[] {
    return this.#conditions;
  }

  /** Runs until `signal` is aborted. Never throws. */
  async run(signal: AbortSignal): Promise<void> {
    await Promise.all([this.#runEvictionLoop(signal), this.#runImageGcLoop(signal)]);
  }

  async #runEvictionLoop(signal: AbortSignal): Promise<void> {
    const { clock, log } = this.#options;
    while (!signal.aborted) {
      let delayMs = intervalMs;
      try {
        const observations = await this.#observeAfterReclaimingBuilds();
        const evicted = await this.#sync(observations);
        if (this.#isMemoryNearThreshold(observations) && !this.#hasNoCandidate) delayMs = lowMemoryIntervalMs;
        if (evicted.length > 0) {
          await this.#waitForCleanup(evicted, signal);
          delayMs = 0;
        }
      } catch (error) {
        log.warn("cannot measure the node's available resources", { error: describeError(error) });
      }
      await (delayMs === intervalMs ? sleepUntilNextTick : sleep)(clock, delayMs, signal);
    }
  }

  /**
   * Measures the node's available resources. If memory or disk is short, this method first frees the resources of image
   * builds, and then measures again. This keeps a build from causing a pressure condition or an eviction, provided that
   * its resources are freed in time.
   */
  async #observeAfterReclaimingBuilds(): Promise<Observations> {
    const { clock, reclaimBuilds, log } = this.#options;
    let observations = await this.#observe();
    // The first pass may stop a build, and the second may delete the caches.
    for (let pass = 0; pass < 2 && reclaimBuilds !== undefined; pass++) {
      const evictionSignal = this.#assess(observations).shortages[0]?.threshold.signal;
      if (evictionSignal === undefined || evictionSignal === "pid.available") break;
      const reclaiming = reclaimBuilds(evictionSignal === "memory.available" ? "memory" : "disk").catch(
        (error: unknown) => log.warn("cannot free the resources of image builds", { error: describeError(error) }),
      );
      const cancelTimeout = new AbortController();
      const timeout = sleep(clock, buildReclaimTimeoutMs, cancelTimeout.signal).then(() => "timed out" as const);
      const outcome = await Promise.race([reclaiming, timeout]);
      cancelTimeout.abort();
      if (!outcome) break;
      observations = await this.#observe();
      if (outcome === "timed out") {
        log.warn("image builds did not free their resources in time", { timeoutMs: buildReclaimTimeoutMs });
        break;
      }
    }
    return observations;
  }

  async #observe(): Promise<Observations> {
    const { files, hostInfo, disks, dataDir, reservedBytes, cgroups, settings } = this.#options;
    // Memory is short if either the host or the pods' cgroup is nearly full.
    const hostBytes = hostUnavailableBytes(files);
    const podsBytes = reservedBytes > 0 ? cgroups.podsUnavailableBytes() : undefined;
    const usedMemoryBytes = podsBytes === undefined ? hostBytes : Math.max(hostBytes ?? 0, podsBytes + reservedBytes);
    const usableBytes = hostInfo.memoryBytes + swapRoomBytes(settings.thresholds, files);
    const processes = hostProcessCounts(files);
    const [nodeFs, imageFs] = await Promise.all([disks.fileSystem(dataDir), this.#imageFileSystem()]);
    if (nodeFs === undefined) this.#reportUnmeasured("the file system of the data directory", `cannot read ${dataDir}`);
    return {
      ...(usedMemoryBytes === undefined
        ? {}
        : {
            "memory.available": { available: usableBytes - usedMemoryBytes, capacity: hostInfo.memoryBytes },
          }),
      ...(Number.isFinite(processes.max)
        ? { "pid.available": { available: processes.max - processes.current, capacity: processes.max } }
        : {}),
      ...(nodeFs && {
        "nodefs.available": { available: nodeFs.availableBytes, capacity: nodeFs.sizeBytes },
        // File systems that allocate inodes dynamically report a total of 0.
        ...(nodeFs.inodes > 0
          ? { "nodefs.inodesFree": { available: nodeFs.freeInodes, capacity: nodeFs.inodes } }
          : {}),
      }),
      ...(imageFs && {
        "imagefs.available": { available: imageFs.availableBytes, capacity: imageFs.sizeBytes },
        ...(imageFs.inodes > 0
          ? { "imagefs.inodesFree": { available: imageFs.freeInodes, capacity: imageFs.inodes } }
          : {}),
      }),
    };
  }

  /** Measures the image file system. Reports a warning if that fails while containers are running. Never throws. */
  async #imageFileSystem(): Promise<FileSystemStats | undefined> {
    const { runtime, disks, runtimeCache } = this.#options;
    let failureReason = "its directory is not visible to Wherry";
    try {
      const path = await runtime.imageDirectory();
      const stats = path === undefined ? undefined : await disks.fileSystem(path);
      if (stats !== undefined) return stats;
      if (path !== undefined) failureReason = `cannot read ${path}`;
    } catch (error) {
      failureReason = describeError(error);
    }
    if (runtimeCache.containers().some(({ state }) => state === "running"))
      this.#reportUnmeasured("the file system of Docker's images", failureReason);
    return undefined;
  }

  #reportUnmeasured(target: string, failureReason: string): void {
    const message = `Cannot measure ${target}, so the node does not notice if it fills up: ${failureReason}`;
    this.#warnAboutMeasurement(this.#nodeSubject, "InvalidDiskCapacity", message);
  }

  /**
   * Reports a warning event, at most once per `warningRepeatIntervalMs` for the same message. The warning is repeated
   * so that the event does not expire while the problem lasts.
   */
  #warnAboutMeasurement(subject: EventSubject, reason: string, message: string): void {
    const { clock, events, log } = this.#options;
    const nowMs = clock.monotonicMs();
    for (const [key, atMs] of this.#warnedAtMs)
      if (nowMs - atMs >= warningRepeatIntervalMs) this.#warnedAtMs.delete(key);
    const key = `${subject.metadata.uid} ${message}`;
    if (this.#warnedAtMs.has(key)) return;
    this.#warnedAtMs.set(key, nowMs);
    log.warn("cannot measure disk usage", { of: subject.metadata.name, why: message });
    events.report(subject, "Warning", reason, message);
  }

  #isMemoryNearThreshold({ "memory.available": memory }: Observations): boolean {
    if (memory === undefined) return false;
    return this.#options.settings.thresholds.some(
      ({ signal, minAvailable }) =>
        signal === "memory.available" && memory.available < 3 * absoluteAmount(minAvailable, memory.capacity),
    );
  }

  /** Updates the pressure conditions and reclaims resources. Returns the UIDs of the evicted pods. */
  async #sync(observations: Observations): Promise<string[]> {
    const { events, log, onConditionsChanged, pods } = this.#options;
    const { state, conditions, shortages } = this.#assess(observations);
    this.#state = state;
    const before = this.#conditions;
    this.#conditions = conditions;
    if (before.join() !== conditions.join()) onConditionsChanged();
    this.#evictedUids = this.#evictedUids.filter((uid) => pods().some(({ metadata }) => metadata.uid === uid));
    this.#stoppingUids = this.#stoppingUids.filter((uid) => this.#isRunning(uid));
    if (!conditions.includes("DiskPressure")) this.#initialDiskBytes.clear();

    const evictedUids = await this.#evictOverStorageLimits();
    if (evictedUids.length > 0) return evictedUids;
    const resources = [...new Set(shortages.map(({ threshold }) => resourceOf(threshold.signal)))];
    for (const resource of this.#hasNoCandidate ? [] : resources)
      events.report(this.#nodeSubject, "Warning", "EvictionThresholdMet", `Attempting to reclaim ${resource}`);
    // A pod that is still stopping may free enough, so only a hard shortage of memory or PIDs does not wait for it.
    const isWaiting = this.#stoppingUids.length > 0;
    const others = shortages.filter((one) => !isDiskShortage(one) && !(isWaiting && one.threshold.graceMs > 0));
    let uid = await this.#evictOne(others, observations);
    const onDisk = uid === undefined && !isWaiting && shortages.some(isDiskShortage) ? await this.#reclaimDisk() : [];
    uid ??= await this.#evictOne(onDisk, observations);
    const hasNoCandidate = uid === undefined && others.length + onDisk.length > 0;
    if (hasNoCandidate && !this.#hasNoCandidate)
      log.warn("the node is low on a resource, but evicting a pod would not help", { resource: resources.join() });
    this.#hasNoCandidate = hasNoCandidate;
    return uid === undefined ? [] : [uid];
  }

  /** Evicts a pod for the first shortage that one can relieve, and returns its UID. */
  async #evictOne(shortages: readonly Shortage[], observations: Observations): Promise<string | undefined> {
    for (const shortage of shortages) {
      const candidate = await this.#choosePod(shortage, observations);
      if (candidate === undefined) continue;
      const { threshold, observation } = shortage;
      const message = evictionMessage(candidate, threshold, observation);
      const graceSeconds = evictionGraceSeconds(candidate.pod, threshold, this.#options.settings.maxGraceSeconds);
      this.#evict(candidate.pod, threshold.signal, { message, isDisruption: true, graceSeconds });
      this.#evictedControllerUids.add(controllerUidOf(candidate.pod));
      return candidate.pod.metadata.uid;
    }
    return undefined;
  }

  #assess(observations: Observations) {
    const { settings, clock } = this.#options;
    const { thresholds, pressureTransitionMs } = settings;
    return assessPressure(thresholds, observations, this.#state, clock.monotonicMs(), pressureTransitionMs);
  }

  /** Frees what Wherry owns, the least valuable first, until no disk is short. Returns the shortages that remain. */
  async #reclaimDisk(): Promise<Shortage[]> {
    const { imageGc, podFiles, dockerRootDir, runtimeCache, reclaimVolumeSpace, log } = this.#options;
    let shortages: Shortage[] = [];
    const steps = [
      () => removeTerminatedPodData(this.#options, this.#evictedUids),
      () => imageGc.removeUnused(),
      async () => removeRotatedLogs(podFiles, await dockerRootDir(), runtimeCache.containers()),
      async () => {
        const { disks, dataDir, reclaimLogs } = this.#options;
        const dataDiskBytes = (await disks.fileSystem(dataDir))?.sizeBytes;
        const missingBytes = shortages
          .filter(({ observation }) => observation.capacity === dataDiskBytes)
          .map(
            ({ threshold, observation: one }) => absoluteAmount(threshold.minAvailable, one.capacity) - one.available,
          );
        if (missingBytes.length > 0) await reclaimLogs?.(Math.max(...missingBytes));
      },
      async () => {
        for (const { threshold } of shortages) await reclaimVolumeSpace?.(threshold);
      },
    ];
    for (const step of steps) {
      await step().catch((error: unknown) => log.debug("cannot free disk space", { error: describeError(error) }));
      shortages = this.#assess(await this.#observe()).shortages.filter(isDiskShortage);
      if (shortages.length === 0) break;
    }
    return shortages;
  }

  async #choosePod(shortage: Shortage, observations: Observations): Promise<Candidate | undefined> {
    const { signal } = shortage.threshold;
    const candidates = (await this.#candidates(signal, observations)).filter((one) =>
      evictionHelps(one, shortage, this.#trackDiskUsage(one, signal)),
    );
    return rankForEviction(candidates, resourceOf(signal))[0];
  }

  #trackDiskUsage(candidate: Candidate, signal: Signal): DiskHistory {
    const { runtimeCache, clock } = this.#options;
    const { uid } = candidate.pod.metadata;
    const key = `${signal} ${uid}`;
    const bytes = diskBytesOf(candidate);
    const isStarting = runtimeCache
      .forPod(uid)
      .containers.some(({ startedAtMs = 0 }) => clock.now() - startedAtMs < startupMs);
    const initialBytes = isStarting ? bytes : (this.#initialDiskBytes.get(key) ?? bytes);
    if (conditionOf(signal) === "DiskPressure") this.#initialDiskBytes.set(key, initialBytes);
    return {
      grownBytes: bytes - initialBytes,
      isReplacement: this.#evictedControllerUids.has(controllerUidOf(candidate.pod)),
    };
  }

  async #evictOverStorageLimits(): Promise<string[]> {
    const { podDiskUsage } = this.#options;
    const podsWithLimits = this.#runningPods().filter((pod) => hasStorageLimit(pod) && !isCritical(pod));
    if (podsWithLimits.length === 0) return [];
    const usage = await podDiskUsage.usage(maxDiskUsageAgeMs);
    return podsWithLimits.flatMap((pod) => {
      const disk = usage.get(pod.metadata.uid);
      if (disk !== undefined && disk.problems.length > 0) {
        const message = `The ephemeral storage limit may be exceeded: cannot measure ${disk.problems.join(", ")}`;
        this.#warnAboutMeasurement(pod, "DiskUsageUnknown", message);
      }
      const violation = disk && storageLimitViolation(pod, disk);
      if (violation === undefined) return [];
      this.#evict(pod, violation.signal, { message: violation.message, graceSeconds: immediateGraceSeconds });
      return [pod.metadata.uid];
    });
  }

  #evict(pod: Observed<Pod>, evictionSignal: string, failure: Omit<PodFailure, "reason">): void {
    const { events, metrics, failPod, log } = this.#options;
    const { namespace, name, uid } = pod.metadata;
    log.warn("evicting a pod", { pod: `${namespace}/${name}`, why: failure.message.trim() });
    events.report(pod, "Warning", "Evicted", failure.message);
    metrics.evictions.add({ eviction_signal: evictionSignal });
    this.#stoppingUids = [...this.#stoppingUids, uid];
    this.#evictedUids = [...this.#evictedUids, uid];
    failPod(uid, { reason: "Evicted", ...failure });
  }

  #isRunning(uid: string): boolean {
    return this.#options.runtimeCache.forPod(uid).containers.some(({ state }) => state === "running");
  }

  #runningPods(): Observed<Pod>[] {
    return this.#options.pods().filter(({ metadata, status }) => {
      const isTerminatedOrDeleting =
        status.phase === "Succeeded" || status.phase === "Failed" || metadata.deletionTimestamp !== undefined;
      return !isTerminatedOrDeleting && !this.#stoppingUids.includes(metadata.uid) && this.#isRunning(metadata.uid);
    });
  }

  /** The running pods. Their disk usage counts only on the file system that `signal` is about. */
  async #candidates(signal: Signal, observations: Observations): Promise<Candidate[]> {
    const { runtimeCache, cgroups, podDiskUsage } = this.#options;
    const usage = conditionOf(signal) === "DiskPressure" ? await podDiskUsage.usage(maxDiskUsageAgeMs) : undefined;
    const nodeFs = observations["nodefs.available"];
    const imageFs = observations["imagefs.available"];
    const isOneDisk = imageFs === undefined || imageFs.capacity === nodeFs?.capacity;
    const isShort = (disk: "nodefs" | "imagefs") => isOneDisk || signal.startsWith(disk);
    return this.#runningPods().map((pod) => {
      const { uid } = pod.metadata;
      const containers = runtimeCache.forPod(uid).containers.filter(({ state }) => state === "running");
      const memoryByContainer = containers.map(
        ({ id, name }) => [name, cgroups.cpuAndMemory(id)?.workingSetBytes ?? 0] as const,
      );
      const disk = usage?.get(uid);
      const volumeSizes = isShort("nodefs") ? [...(disk?.volumes.values() ?? [])] : [];
      const processes = containers.map(({ id }) => Number(cgroups.readContainerFile(id, "pids", "pids.current")) || 0);
      return {
        pod,
        memoryBytesByContainer: new Map(memoryByContainer),
        diskBytesByContainer: containerDiskUsage(isShort("imagefs") ? disk : undefined),
        volumeBytes: volumeSizes.reduce((sum, bytes) => sum + bytes, 0),
        processes: processes.reduce((sum, count) => sum + count, 0),
      };
    });
  }

  /** Waits until the evicted pods have stopped, because only then can the freed resources be measured. */
  async #waitForCleanup(uids: readonly string[], signal: AbortSignal): Promise<void> {
    const { clock } = this.#options;
    const deadlineMs = clock.monotonicMs() + cleanupTimeoutMs;
    const isAnyRunning = () => uids.some((uid) => this.#isRunning(uid));
    while (isAnyRunning() && clock.monotonicMs() < deadlineMs && !signal.aborted) await sleep(clock, 1000, signal);
  }

  async #runImageGcLoop(signal: AbortSignal): Promise<void> {
    const { clock, imageGc, events, log } = this.#options;
    while (!signal.aborted) {
      try {
        const { targetBytes, freedBytes } = await imageGc.collect(await this.#imageFileSystem());
        if (freedBytes < targetBytes) {
          const shortfall = `Attempted to free ${targetBytes} bytes, but only found ${freedBytes} bytes eligible to free.`;
          const text = `Failed to garbage collect required amount of images. ${shortfall}`;
          events.report(this.#nodeSubject, "Warning", "FreeDiskSpaceFailed", text);
        }
      } catch (error) {
        log.debug("image garbage collection failed", { error: describeError(error) });
      }
      await sleep(clock, imageGcIntervalMs, signal);
    }
  }

  /** The Node as an event subject. Like the Kubernetes kubelet, this uses the node's name as its UID. */
  get #nodeSubject(): EventSubject {
    const { nodeName } = this.#options;
    return { apiVersion: "v1", kind: "Node", metadata: { name: nodeName, uid: nodeName } };
  }
}

const controllerUidOf = ({ metadata }: Observed<Pod>) =>
  metadata.ownerReferences?.find(({ controller }) => controller)?.uid ?? metadata.uid;

const isDiskShortage = ({ threshold }: Shortage) => conditionOf(threshold.signal) === "DiskPressure";

function containerDiskUsage(disk: PodDiskUsage | undefined): Map<string, number> {
  const all = new Map(disk?.layers);
  for (const [name, bytes] of disk?.logs ?? []) all.set(name, (all.get(name) ?? 0) + bytes);
  return all;
}
