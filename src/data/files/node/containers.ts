/** Follows the containers of apps on this node, and has the files of each saved before it is removed. */
import { type Clock, sleep, sleepUntilNextTick, withinTime } from "../../../env/clock.ts";
import type { Disk } from "../../../env/disk.ts";
import { describeError, type Log } from "../../../env/log.ts";
import type { Pod } from "../../../kinds/core/pod.ts";
import type { Observed } from "../../../kinds/kind.ts";
import { overridingRuntime } from "../../../node/container/overriding_runtime.ts";
import type { ContainerRuntime, ObservedContainer } from "../../../node/container/runtime.ts";
import { KeyedMutex } from "../../../node/csi/keyed_mutex.ts";
import type { KernelFiles } from "../../../node/metrics/kernel_files.ts";
import { helperLabel, imagePullLabel, oneOffLabel } from "../../../wherry_api/deploy/compose_label.ts";
import type { FilesGap } from "../../../wherry_api/storage/app_files.ts";
import { composeServiceOf } from "../../../wherry_api/storage/image_volumes.ts";
import type { Layers } from "./layers.ts";
import { ContainerRecord, type Origin, RecordDirectory } from "./records.ts";
import type { SavedSets } from "./saved_sets.ts";
import { type ContainerHistory, type Scan, type ScanLimits, Scanner } from "./scan.ts";
import { PortWatch, serviceContainerOf, shortStartMs, startEndOf } from "./start_end.ts";

export interface AppContainersOptions {
  readonly clock: Clock;
  readonly log: Log;
  readonly disk: Disk;
  readonly layers: Layers;
  readonly kernelFiles: KernelFiles;
  readonly directory: string;
  readonly retentionMs: number;
  readonly sets: SavedSets;
  readonly signal: AbortSignal;
  /** Resolves when `podOf` and `isFork` know the cluster's objects. */
  readonly synced: Promise<unknown>;
  podOf(identity: ObservedContainer["pod"]): Observed<Pod> | undefined;
  isFork(namespace: string): boolean;
  /** Whether a stopped container must not be removed yet. */
  isKept(id: string): Promise<boolean>;
  onLost(origin: Origin, message: string): void;
}

export interface AppContainer {
  record: ContainerRecord;
  /** Resolves when `record.overlay` is known, if it can be. */
  located: Promise<void>;
  /** When its start was last looked at, on the monotonic clock. */
  watchedMs?: number;
  assumedStartEndMs?: number;
  readonly ports: PortWatch;
  stoppedMs?: number;
  /** Set once it has stopped. Never rejects. */
  saving?: Promise<void>;
  /** Set once the kubelet has removed it. It is then missing from the kubelet's lists. */
  removal?: Promise<void>;
  /** The copies from its layer that are in progress. Its removal waits for them. */
  readonly readers: Set<Promise<unknown>>;
  /** Whether it is removed, by Wherry or by another program. Its directory may then belong to another container. */
  isGone?: boolean;
  isSourceMarked?: boolean;
  scanner?: Scanner;
  scanning?: Promise<void> | undefined;
  lastScan?: Scan & { readonly atMs: number };
}

/** For a copy straight from a layer, which the limits of saved files do not apply to. */
const copyLimits: ScanLimits = { entries: 1_000_000, depth: 200, timeMs: 600_000 };
const startupWaitMs = 5000;
const retryMs = 10_000;
const maxRoomWaitMs = 60_000;
/** Covers the wait for the saves of other containers, and a disk that hangs. */
const maxRemovalDelayMs = 1_800_000;
/** A start that was last looked at longer ago has not been watched. */
const maxWatchPauseMs = 3000;

const appContainerOf = (record: ContainerRecord): AppContainer => ({
  record,
  located: Promise.resolve(),
  ports: new PortWatch(),
  readers: new Set(),
});

/** A ReplicaSet has one template, and a DaemonSet labels its pods with theirs. No later app has their UIDs. */
export function versionOf({ metadata }: Observed<Pod>): string | undefined {
  const owner = metadata.ownerReferences?.find(({ controller }) => controller);
  return owner && `${owner.uid}/${metadata.labels?.["controller-revision-hash"] ?? ""}`;
}

export class AppContainers {
  readonly #options: AppContainersOptions;
  readonly #records: RecordDirectory<ContainerRecord>;
  readonly #containers = new Map<string, AppContainer>();
  /** The records of containers that have got files, and have not been seen to start. */
  readonly #prepared = new Map<string, ContainerRecord>();
  /** Every container of the latest lists, with the PID of its sandbox. */
  readonly #observed = new Map<string, { readonly container: ObservedContainer; readonly pid: number | undefined }>();
  readonly #mutex = new KeyedMutex();
  #runtime: ContainerRuntime | undefined;
  #isSynced = false;
  readonly loaded: Promise<void>;
  readonly #ready: Promise<void>;

  constructor(options: AppContainersOptions) {
    this.#options = options;
    this.#records = new RecordDirectory(options.disk, `${options.directory}/containers`, ContainerRecord);
    this.loaded = this.#load().catch((error: unknown) => this.#warn("cannot read the saved files", error));
    this.#ready = Promise.all([this.loaded, options.synced]).then(() => {
      this.#isSynced = true;
      this.updatePod();
    });
  }

  async #load(): Promise<void> {
    for await (const record of this.#records.load(this.#options.log))
      if (record.isPrepared) this.#prepared.set(record.origin.id, record);
      else this.#containers.set(record.origin.id, appContainerOf(record));
    await this.#options.sets.load();
  }

  all(): AppContainer[] {
    return [...this.#containers.values()];
  }

  /** Records durably what a container has got, before it starts. */
  async prepare(record: ContainerRecord): Promise<void> {
    const prepared = { ...record, isPrepared: true };
    await this.#mutex.run(record.origin.id, () => this.#records.write(prepared));
    this.#prepared.set(record.origin.id, prepared);
  }

  async #forgetPrepared(id: string): Promise<void> {
    if (!this.#prepared.delete(id)) return;
    await this.#mutex
      .run(id, () => this.#records.remove(id))
      .catch((error: unknown) => this.#warn("cannot remove a container's record", error));
  }

  /**
   * Scans a stopped container without the limits of saved files, and keeps it until `use` has ended. Returns undefined
   * if its layer is gone or unknown.
   */
  readLayer<T>(tracked: AppContainer, use: (scan: Scan, layer: string) => Promise<T>): Promise<T | undefined> {
    const { layers, clock } = this.#options;
    const read = async () => {
      await tracked.located;
      const { overlay } = tracked.record;
      if (!overlay || tracked.isGone || (await layers.list(overlay.directory, "", 0)) === undefined) return undefined;
      return use(await new Scanner(layers, clock, overlay, copyLimits).scan(historyOf(tracked)), overlay.directory);
    };
    const reading = read();
    tracked.readers.add(reading);
    return reading.finally(() => tracked.readers.delete(reading));
  }

  /** The containers whose files are not saved yet. */
  unsaved(): AppContainer[] {
    return [...this.#containers.values()].filter(({ record }) => !record.isSaved);
  }

  /** Returns a runtime whose `removeContainer` returns at once for an app's container, and removes it once saved. */
  wrap(runtime: ContainerRuntime): ContainerRuntime {
    this.#runtime = runtime;
    return overridingRuntime(runtime, {
      list: async (podUids) => {
        await this.loaded;
        // Another list may overtake this one, so only what was known before it can be missing from it.
        const known = new Map(this.#containers);
        const observed = [...this.#observed];
        const prepared = podUids === undefined ? [...this.#prepared.keys()] : [];
        const { sandboxes, containers: all } = await runtime.list(podUids);
        const containers = all.filter(({ id }) => !known.get(id)?.removal);
        for (const [id, { container }] of observed)
          if (podUids?.includes(container.pod.uid) ?? true) this.#observed.delete(id);
        for (const container of containers)
          this.#observed.set(container.id, {
            container,
            pid: sandboxes.find(({ id }) => id === container.sandboxId)?.pid,
          });
        for (const [id, tracked] of podUids === undefined ? known : [])
          if (!all.some((one) => one.id === id)) this.#remove(Object.assign(tracked, { isGone: true }));
        for (const id of prepared) if (!all.some((one) => one.id === id)) void this.#forgetPrepared(id);
        for (const container of containers) this.#update(container);
        return { sandboxes, containers };
      },
      removeContainer: async (id) => {
        if (!this.#isSynced) await withinTime(this.#options.clock, startupWaitMs, this.#ready);
        const tracked = this.#containers.get(id);
        if (tracked === undefined) return runtime.removeContainer(id).then(() => this.#forgetPrepared(id));
        if (tracked.saving === undefined) await runtime.stopContainer(id, 0);
        this.#remove(tracked);
      },
    });
  }

  /** Looks again at the containers of a pod that has changed, or of all pods. */
  updatePod(uid?: string): void {
    for (const { container } of this.#observed.values())
      if ((uid ?? container.pod.uid) === container.pod.uid) this.#update(container);
  }

  /** Resolves when the containers that the kubelet has removed so far, and that stopped before `beforeMs`, are gone. */
  removals(beforeMs = Number.POSITIVE_INFINITY): Promise<unknown> {
    const stopped = [...this.#containers.values()].filter(({ stoppedMs = beforeMs }) => stoppedMs < beforeMs);
    return Promise.all(stopped.map(({ removal }) => removal));
  }

  #update(container: ObservedContainer): void {
    const tracked = this.#containers.get(container.id) ?? this.#track(container);
    if (tracked === undefined) return;
    this.#identify(tracked, container);
    this.#markSource(tracked);
    if (container.state === "exited") void this.#save(tracked);
    else if (this.#isSynced && tracked.watchedMs === undefined) void this.#watchStart(tracked);
    else if (this.#isSynced) this.#checkStart(tracked);
  }

  /** Completes the record of a version before 0.7.0. */
  #identify(tracked: AppContainer, { pod: identity, imageId }: ObservedContainer): void {
    const { origin } = tracked.record;
    const pod = origin.podUid === undefined ? this.#options.podOf(identity) : undefined;
    if (pod === undefined || tracked.removal !== undefined) return;
    void this.#record(tracked, { origin: { ...origin, podUid: identity.uid, imageId, version: versionOf(pod) } });
  }

  /** The earlier container's saved files count as data until this one's can be saved in their place. */
  #markSource(tracked: AppContainer): void {
    const { putBack, overlay } = tracked.record;
    if (putBack === undefined || overlay === undefined || tracked.isSourceMarked) return;
    tracked.isSourceMarked = true;
    void this.markPutBack(putBack.from, putBack.isWhole);
  }

  /** Records that the container's files below `directory` have a new home, once they are saved. Never rejects. */
  async markPutBack(id: string, isWhole: boolean, directory = "/"): Promise<void> {
    await this.#containers.get(id)?.saving;
    await this.#options.sets
      .markPutBack(id, isWhole, directory)
      .catch((error: unknown) => this.#warn("cannot record that saved files were put back", error));
  }

  #track(container: ObservedContainer): AppContainer | undefined {
    const { id, name, state, createdAtMs, startedAtMs = createdAtMs } = container;
    const pod = this.#isSynced && state !== "created" ? this.#options.podOf(container.pod) : undefined;
    const service = pod && composeServiceOf(pod);
    if (pod === undefined || service === undefined || !isServiceContainer(pod, name)) return undefined;
    const { namespace, project: app } = service;
    if (this.#options.isFork(namespace)) return undefined;
    const origin = { id, namespace, app, service: name, createdMs: createdAtMs, startedMs: startedAtMs };
    const lineage = { podUid: container.pod.uid, imageId: container.imageId, version: versionOf(pod) };
    const workload = service.service === name ? undefined : service.service;
    const putBack = this.#prepared.get(id)?.putBack;
    const tracked = appContainerOf({ origin: { ...origin, ...lineage, workload }, putBack });
    this.#prepared.delete(id);
    this.#containers.set(id, tracked);
    tracked.located = this.#locate(tracked);
    return tracked;
  }

  async #locate(tracked: AppContainer): Promise<void> {
    const layer = await this.#runtime
      ?.writableLayer(tracked.record.origin.id)
      .catch((error: unknown) => this.#warn("cannot locate a container's files", error));
    if (layer && "directory" in layer) await this.#record(tracked, { overlay: layer });
    this.#markSource(tracked);
  }

  async #watchStart(tracked: AppContainer): Promise<void> {
    const { clock, signal } = this.#options;
    const { id, startedMs } = tracked.record.origin;
    while (!signal.aborted && this.#observed.has(id) && this.#checkStart(tracked)) {
      const pauseMs = Math.max((clock.now() - startedMs) / 20, 50);
      // A container that never listens is watched for minutes, so all of those share one wake-up.
      await (pauseMs < 750 ? sleep(clock, pauseMs, signal) : sleepUntilNextTick(clock, 750, signal));
    }
  }

  /** Records the end of the start, if it has come. Returns whether the container is still starting. */
  #checkStart(tracked: AppContainer): boolean {
    const { clock, kernelFiles, podOf } = this.#options;
    const { origin, startEndMs: knownMs } = tracked.record;
    const observed = this.#observed.get(origin.id);
    if (knownMs !== undefined || tracked.saving !== undefined || observed === undefined) return false;
    const { container, pid: sandboxPid } = observed;
    const nowMs = clock.now();
    const pauseMs =
      tracked.watchedMs === undefined ? nowMs - origin.startedMs : clock.monotonicMs() - tracked.watchedMs;
    tracked.watchedMs = clock.monotonicMs();
    const isWatched = pauseMs < maxWatchPauseMs;
    const ports = tracked.ports.look(kernelFiles, sandboxPid, nowMs);
    const end = startEndOf({ container, pod: podOf(container.pod), ...ports, nowMs, isWatched });
    tracked.assumedStartEndMs = end.atMs;
    if (end.isFinal) void this.#record(tracked, { startEndMs: end.atMs });
    return !end.isFinal;
  }

  /** Scans the running containers whose directories have changed, so that a hurried request has a recent answer. */
  async scanChanged(): Promise<void> {
    for (const tracked of this.unsaved())
      if (tracked.saving === undefined && ((await tracked.scanner?.hasChanged()) ?? true)) await this.scan(tracked, 0);
  }

  /** Scans the container, unless a scan is running or is recent enough. Never rejects. */
  async scan(tracked: AppContainer, maxAgeMs: number): Promise<void> {
    const { clock } = this.#options;
    const oldestMs = clock.monotonicMs() - maxAgeMs;
    const isFresh = () => tracked.lastScan !== undefined && tracked.lastScan.atMs >= oldestMs;
    if (!isFresh()) await tracked.scanning;
    if (isFresh()) return;
    const atMs = clock.monotonicMs();
    tracked.scanning ??= this.#scan(tracked).then((scan) => {
      tracked.lastScan = { ...scan, atMs };
      tracked.scanning = undefined;
    });
    await tracked.scanning;
  }

  async #scan(tracked: AppContainer): Promise<Scan> {
    const { layers, clock } = this.#options;
    const hasData = tracked.lastScan?.files.some(({ place }) => place !== undefined);
    const failed = (reason: FilesGap["reason"], message: string, isData = false): Scan => ({
      files: [],
      gaps: [{ reason, isData, message }],
    });
    await tracked.located;
    const isRunning = tracked.stoppedMs === undefined;
    if (tracked.record.overlay === undefined && isRunning) await this.#locate(tracked);
    const { overlay, startEndMs } = tracked.record;
    if (overlay === undefined && (isRunning || startEndMs !== undefined))
      return failed("unsupported", "nothing is kept, because Wherry cannot see Docker's overlay directories", true);
    if (overlay === undefined)
      return failed("unsupported", "nothing was kept, because Wherry never saw the container run");
    try {
      if (tracked.isGone || (await layers.list(overlay.directory, "", 0)) === undefined)
        return failed("unreadable", "another program removed the container before its files were saved", hasData);
      tracked.scanner ??= new Scanner(layers, clock, overlay);
      return await tracked.scanner.scan(historyOf(tracked));
    } catch (error) {
      return failed("unreadable", `the container's files cannot be read: ${describeError(error)}`, hasData ?? true);
    }
  }

  #save(tracked: AppContainer): Promise<void> {
    const { clock, layers, sets, retentionMs, signal, onLost } = this.#options;
    const { origin } = tracked.record;
    tracked.stoppedMs ??= this.#observed.get(origin.id)?.container.finishedAtMs ?? clock.now();
    const { stoppedMs } = tracked;
    const save = async () => {
      if (retentionMs === 0 || sets.has(origin.id)) return;
      await tracked.scanning;
      tracked.lastScan = { ...(await this.#scan(tracked)), atMs: clock.monotonicMs() };
      const { files, tree, gaps } = tracked.lastScan;
      const { overlay, putBack } = tracked.record;
      // Without an empty set, the files that the service has deleted would come back.
      if (files.length + gaps.length === 0 && putBack === undefined) return;
      // With the containerd image store, a container that exits at once is never located.
      if (!overlay && stoppedMs - origin.startedMs < shortStartMs) return;
      // The container that filled the disk may be about to go.
      if ((await sets.forecast(origin, files)).some(({ reason }) => reason === "diskPressure"))
        await withinTime(clock, maxRoomWaitMs, this.removals(stoppedMs));
      const open = (path: string) => layers.open(overlay?.directory ?? "", path);
      await sets.save({ origin, stoppedMs, savedMs: clock.now(), files, tree, gaps }, open, signal);
    };
    const saveOnce = async () => {
      if (tracked.record.isSaved) return;
      await save().catch(
        (error: unknown) => signal.aborted || onLost(origin, `saving failed: ${describeError(error)}`),
      );
      if (signal.aborted) return;
      delete tracked.lastScan;
      delete tracked.scanner;
      await this.#record(tracked, { isSaved: true });
    };
    tracked.saving ??= saveOnce();
    return tracked.saving;
  }

  /** Removes the container in the background. After a restart, the kubelet finds it and asks again. */
  #remove(tracked: AppContainer): void {
    const { clock, signal } = this.#options;
    const { id } = tracked.record.origin;
    const remove = async () => {
      await withinTime(clock, maxRemovalDelayMs, this.#save(tracked));
      while (!signal.aborted && (await this.#options.isKept(id))) await sleep(clock, retryMs, signal);
      await withinTime(clock, maxRemovalDelayMs, Promise.allSettled(tracked.readers));
      tracked.isGone = true;
      while (!signal.aborted)
        try {
          await this.#runtime?.removeContainer(id);
          await this.#mutex.run(id, () => this.#records.remove(id));
          this.#observed.delete(id);
          this.#containers.delete(id);
          return;
        } catch (error) {
          this.#warn("cannot remove a stopped container; retrying", error);
          await sleep(clock, retryMs, signal);
        }
    };
    tracked.removal ??= remove();
  }

  /** A record that cannot be written still serves this process. */
  #record(tracked: AppContainer, change: Partial<ContainerRecord>): Promise<void> {
    tracked.record = { ...tracked.record, ...change };
    return this.#mutex
      .run(tracked.record.origin.id, () => this.#records.write(tracked.record))
      .catch((error: unknown) => this.#warn("cannot record where a container's files are", error));
  }

  #warn(message: string, error: unknown): undefined {
    this.#options.log.warn(message, { error: describeError(error) });
  }
}

function historyOf({ record: { origin, startEndMs, putBack }, assumedStartEndMs }: AppContainer): ContainerHistory {
  return {
    createdMs: origin.createdMs,
    startEndMs: startEndMs ?? assumedStartEndMs ?? origin.startedMs + shortStartMs,
    inherited: putBack?.inherited,
    inheritedPlaces: putBack?.places,
  };
}

export function isServiceContainer({ metadata, spec }: Observed<Pod>, name: string): boolean {
  const isJob = metadata.ownerReferences?.some(({ kind }) => kind === "Job");
  const isTemporary = [oneOffLabel, helperLabel, imagePullLabel].some(
    (label) => metadata.labels?.[label] !== undefined,
  );
  return !isJob && !isTemporary && serviceContainerOf(spec, name) !== undefined;
}
