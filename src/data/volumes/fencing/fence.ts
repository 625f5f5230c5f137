/**
 * Fences replicated volumes on their holder (the node that serves them), so that a standby can take over safely.
 *
 * The holder has a lease on each volume. To renew the lease, it reads the volume's "record" (the replication state in
 * an annotation of the PersistentVolume), which confirms that it is still the holder. It then sends the new expiry
 * times as "instructions" to the guard, a separate process that freezes pods whose lease has expired.
 *
 * A volume is "armed" while the guard protects it. Only armed volumes fail over automatically. A volume's "epoch"
 * increases whenever its holder changes.
 */
import type { Client } from "../../../client/client.ts";
import type { EventRecorder } from "../../../client/events.ts";
import { type Clock, sleep } from "../../../env/clock.ts";
import { describeError, type Log } from "../../../env/log.ts";
import { type PersistentVolume, persistentVolumeKind } from "../../../kinds/core/persistent_volume.ts";
import type { Observed } from "../../../kinds/kind.ts";
import { ignoreNotFound } from "../../../kinds/meta/status_error.ts";
import {
  failoverAfterAnnotation,
  type ReplicaRecord,
  replicaRecordOf,
  replicaRecordPatch,
  withArmed,
} from "../../../kinds/storage/replicated.ts";
import { type ContainerRuntime, RuntimeError } from "../../../node/container/runtime.ts";
import type { FencedPods } from "./fenced_pods.ts";
import type { Guard, GuardInstruction } from "./guard.ts";
import {
  canFailOver,
  type Epochs,
  guardInstructionFor,
  hasVolumeMoved,
  type Lease,
  leaseAfterRead,
  needsFencing,
  noLease,
  parseEpochs,
  renewEveryMs,
} from "./lease.ts";

export interface FenceOptions {
  /** The API client. Its reads must be linearizable, and it must be allowed to patch PersistentVolumes. */
  readonly client: Client;
  readonly events: Pick<EventRecorder, "report">;
  readonly guard: Guard;
  readonly pods: FencedPods;
  readonly runtime: Pick<ContainerRuntime, "stopPodSandbox">;
  /** Returns the UIDs of this node's pods that use the volume or are about to, whether or not they are fenced. */
  podsUsing(volume: Observed<PersistentVolume>): Promise<readonly string[]>;
  readonly nodeName: string;
  readonly clock: Clock;
  readonly log: Log;
}

interface HeldVolume {
  readonly volume: Observed<PersistentVolume>;
  readonly record: ReplicaRecord;
  /** True if a pod may have started before failover was turned on. The guard cannot freeze such a pod. */
  readonly hasUnfencedPod: boolean;
}

/**
 * The API request timeout. One renewal pass reads the record, waits for the guard and writes the record. The timeout is
 * short enough for all three steps to fit in one lease period.
 */
const requestTimeoutMs = 4000;
const guardRetryDelayMs = 60_000;

export class Fence {
  readonly #options: FenceOptions;
  readonly #leases = new Map<string, Lease>();
  /** The volumes that this node holds according to the informer cache. */
  readonly #observedHeldVolumeNames = new Set<string>();
  /** The instructions that the guard has confirmed, by pod UID. Undefined if the guard is not running. */
  #confirmedInstructions: ReadonlyMap<string, GuardInstruction> | undefined;
  #guardFailure: { readonly message: string; readonly retryAtMs: number } | undefined;
  /** For each pod, the last monotonic time at which it was known to be frozen. */
  readonly #frozenAtMs = new Map<string, number>();
  /** The pods that have been logged as frozen. */
  readonly #loggedAsFrozen = new Set<string>();
  /** The last reason that was reported for not arming each volume. */
  readonly #reportedReasonsNotArmed = new Map<string, string>();
  readonly #stoppingSandboxIds = new Set<string>();
  /** The volumes that `release` has left to the shutdown. */
  readonly #released = new Set<string>();
  #isAdmitting = true;
  #mayRenew: (volume: Observed<PersistentVolume>) => boolean = () => true;
  #mayArm: (volumeName: string) => boolean = () => true;
  #isStopping = false;
  #currentPass: Promise<void> = Promise.resolve();
  #nextPass: Promise<void> | undefined;
  #wake = new AbortController();

  constructor(options: FenceOptions) {
    this.#options = options;
  }

  /**
   * Restores the leases from the instructions that a previous Wherry process sent to the guard. Call this before the
   * kubelet starts.
   */
  async recover(): Promise<void> {
    const instructions = await this.#options.guard.readInheritedInstructions();
    if (instructions === undefined) return;
    this.#confirmedInstructions = new Map(instructions.map((instruction) => [instruction.podUid, instruction]));
    for (const { podUid, epochs: text, until } of instructions) {
      const epochs = parseEpochs(text);
      this.#options.pods.getOrAdd(podUid, epochs);
      const expiresAtMs = until === "kill" ? 0 : until;
      for (const name of epochs.keys()) this.#leases.set(name, { epoch: undefined, expiresAtMs, mayBeArmed: true });
    }
  }

  /** While `mayRenew` returns false for an armed volume, its lease is not renewed. */
  renewOnlyIf(mayRenew: (volume: Observed<PersistentVolume>) => boolean): void {
    this.#mayRenew = mayRenew;
  }

  /**
   * Prevents a volume from being armed while `mayArm` returns false for it. This does not disarm an already armed
   * volume.
   */
  armOnlyIf(mayArm: (volumeName: string) => boolean): void {
    this.#mayArm = mayArm;
  }

  /**
   * Tracks which volumes this node holds. Call this for every added, changed or deleted PersistentVolume. An object
   * from an informer cache is sufficient.
   */
  observe(volume: Observed<PersistentVolume>, isDeleted = false): void {
    const { name } = volume.metadata;
    const isFenced = !isDeleted && needsFencing(volume);
    if (!isFenced || replicaRecordOf(volume)?.holder !== this.#options.nodeName)
      this.#observedHeldVolumeNames.delete(name);
    else if (!this.#observedHeldVolumeNames.has(name)) {
      this.#observedHeldVolumeNames.add(name);
      this.#wake.abort();
    }
  }

  /**
   * Renews the leases until `signal` is aborted. While this node holds no volume with automatic failover
   * (`failoverAfter`), the loop waits without polling.
   */
  async run(signal: AbortSignal): Promise<void> {
    const { clock } = this.#options;
    signal.addEventListener("abort", () => this.#wake.abort(), { once: true });
    while (!signal.aborted) {
      const startedMs = clock.monotonicMs();
      await this.#requestPass();
      if (signal.aborted) return;
      const wake = new AbortController();
      this.#wake = wake;
      if (this.#isIdle()) await new Promise((resolve) => wake.signal.addEventListener("abort", resolve));
      else await sleep(clock, Math.max(renewEveryMs - (clock.monotonicMs() - startedMs), 100), wake.signal);
    }
  }

  /** Disarms all volumes and stops the guard, so that the pods keep running while Wherry is stopped. */
  async disarm(): Promise<void> {
    this.#isStopping = true;
    await this.#requestPass();
    // If the guard is still running, try once more. The write that disarms a volume may have conflicted with a write by
    // the replication controller.
    if (this.#confirmedInstructions !== undefined) await this.#requestPass();
    if (this.#confirmedInstructions !== undefined)
      this.#options.log.warn("cannot disarm automatic failover; its pods freeze until this node has a lease again");
  }

  /** The volumes that this node holds, or held when it last knew, and whose records may say `armed`. */
  armedVolumes(): string[] {
    return [...this.#leases].flatMap(([name, { epoch, mayBeArmed }]) => (mayBeArmed && epoch !== "lost" ? name : []));
  }

  isArmed(podUid: string): boolean {
    return this.armedVolumes().some((name) => this.#options.pods.get(podUid)?.epochs.has(name));
  }

  /** From now on, no container of a fenced pod starts in this process. */
  admitNoMore(): void {
    this.#isAdmitting = false;
  }

  /**
   * Gives up the leases of volumes that no pod uses, after `admitNoMore`. Nothing is left to freeze, so the caller may
   * arm them without a guard, and `disarm` leaves them alone.
   */
  async release(volumeNames: readonly string[]): Promise<void> {
    for (const name of volumeNames) this.#released.add(name);
    await this.#requestPass();
  }

  /**
   * Acquires a lease on each volume, and returns the volumes' epochs. Throws RuntimeError if a lease cannot be
   * acquired.
   */
  async acquire(volumeNames: readonly string[]): Promise<Epochs> {
    for (const name of volumeNames) if (!this.#leases.has(name)) this.#leases.set(name, noLease);
    const passFinished = this.#requestPass();
    this.#wake.abort();
    await passFinished;
    return new Map(volumeNames.map((name) => [name, this.#leasedEpoch(name)]));
  }

  /**
   * Checks that a container of the pod may start, and throws if the guard would be unable to freeze the pod when its
   * lease expires.
   */
  async admit(podUid: string): Promise<void> {
    const { pods } = this.#options;
    const volumeNames = [...(pods.get(podUid)?.epochs.keys() ?? [])];
    await pods.updateCanFreeze(podUid);
    await this.acquire(volumeNames);
    const pod = pods.get(podUid);
    if (!this.#isAdmitting) throw retryableError("the host is shutting down");
    if (pod === undefined || hasVolumeMoved(pod.epochs, this.#leases))
      throw retryableError("the pod's sandbox was stopped");
    const isGuarded = pod.canFreeze && this.#guardFailure === undefined && this.#confirmedInstructions?.has(podUid);
    if (!isGuarded && volumeNames.some((name) => this.#leases.get(name)?.mayBeArmed))
      throw retryableError("its volume is armed for automatic failover, but the guard does not protect the pod");
  }

  /** Returns the last monotonic time at which the pod may have been frozen, or undefined if it was never frozen. */
  lastFrozenMs(podUid: string): number | undefined {
    this.#updateFrozenState(podUid);
    return this.#frozenAtMs.get(podUid);
  }

  isFrozen(podUid: string): boolean {
    return this.#updateFrozenState(podUid);
  }

  #updateFrozenState(podUid: string): boolean {
    const { guard, clock } = this.#options;
    const until = this.#confirmedInstructions?.get(podUid)?.until;
    const isFrozen = until !== undefined && (until === "kill" || until <= guard.nowMs());
    if (isFrozen) this.#frozenAtMs.set(podUid, clock.monotonicMs());
    return isFrozen;
  }

  #leasedEpoch(name: string): number {
    const { epoch, expiresAtMs } = this.#leases.get(name) ?? noLease;
    if (typeof epoch === "number" && expiresAtMs > this.#options.guard.nowMs()) return epoch;
    const cause = this.#observedHeldVolumeNames.has(name)
      ? "there is no quorum, or the volume is failing over"
      : "it is not the holder";
    throw retryableError(`this node has no lease on volume ${name}: ${cause}`);
  }

  #isIdle(): boolean {
    return this.#observedHeldVolumeNames.size + this.#leases.size === 0 && this.#confirmedInstructions === undefined;
  }

  /**
   * Schedules a pass that renews all leases, and waits for it to finish. If a pass is already running, a new pass
   * follows it. Never throws.
   */
  #requestPass(): Promise<void> {
    this.#nextPass ??= this.#currentPass.then(() => {
      this.#nextPass = undefined;
      this.#currentPass = this.#runPass().catch((error: unknown) =>
        this.#options.log.error("cannot renew the volume leases", { error: describeError(error) }),
      );
      return this.#currentPass;
    });
    return this.#nextPass;
  }

  async #runPass(): Promise<void> {
    if (this.#isIdle()) return;
    const { pods } = this.#options;
    // If Docker cannot list the existing pods, renew the leases anyway. This is safe, because no volume is newly armed
    // until those pods are known (see `#shouldArm`).
    await this.#withTimeout(pods.discoverExisting()).catch(() => undefined);
    const names = new Set([...this.#observedHeldVolumeNames, ...this.#leases.keys(), ...pods.volumeNames()]);
    for (const name of this.#released) {
      names.delete(name);
      this.#leases.delete(name);
    }
    const heldVolumes = (await Promise.all([...names].map((name) => this.#renewLease(name)))).filter(
      (one) => one !== undefined,
    );
    const toArm = heldVolumes.filter((one) => this.#shouldArm(one)).map(({ volume }) => volume.metadata.name);
    await this.#sendInstructionsToGuard(toArm);
    const armResults = await Promise.all(heldVolumes.map((one) => this.#writeArmedFlag(one, toArm)));
    if (armResults.includes("disarmed")) await this.#sendInstructionsToGuard([]);
    this.#stopPodsOfMovedVolumes();
    const volumesInUse = pods.volumeNames();
    for (const name of names) {
      const { epoch, mayBeArmed } = this.#leases.get(name) ?? noLease;
      // The epoch is "lost" if this node is not the holder, and undefined if the record has not been read yet.
      const isLeaseObsolete = epoch === "lost" || (epoch === undefined && !mayBeArmed);
      if (!isLeaseObsolete || volumesInUse.has(name)) continue;
      this.#leases.delete(name);
      this.#reportedReasonsNotArmed.delete(name);
    }
  }

  /** Renews the volume's lease. Returns the volume and its record if this node is the holder. */
  async #renewLease(name: string): Promise<HeldVolume | undefined> {
    const { client, guard, nodeName, log } = this.#options;
    const requestedAtMs = guard.nowMs();
    try {
      const volume = await this.#withTimeout(client.get(persistentVolumeKind, { name })).catch(ignoreNotFound);
      const record = volume && replicaRecordOf(volume);
      if (volume !== undefined && record === undefined) throw new Error("its record is unreadable");
      const readResult = { record, requestedAtMs, mayRenew: volume !== undefined && this.#mayRenew(volume) };
      this.#leases.set(name, leaseAfterRead(this.#leases.get(name) ?? noLease, readResult, nodeName));
      if (volume === undefined || record?.holder !== nodeName) return undefined;
      return { volume, record, hasUnfencedPod: !record.armed && (await this.#hasUnfencedPod(volume)) };
    } catch (error) {
      log.debug("cannot renew a volume's lease", { volume: name, error: describeError(error) });
      return undefined;
    }
  }

  /**
   * A pod that is not listed here reads the volume later than this pass did. So it is fenced, unless the volume has
   * changed again, and then the write that arms it fails.
   */
  async #hasUnfencedPod(volume: Observed<PersistentVolume>): Promise<boolean> {
    const { name, annotations } = volume.metadata;
    if (annotations?.[failoverAfterAnnotation] === undefined) return false;
    return (await this.#options.podsUsing(volume)).some((uid) => !this.#options.pods.get(uid)?.epochs.has(name));
  }

  #shouldArm({ volume, record, hasUnfencedPod }: HeldVolume): boolean {
    const { pods, clock } = this.#options;
    if (this.#isStopping || hasUnfencedPod || !canFailOver(volume, record)) return false;
    if (!record.armed && !(pods.hasDiscoveredExisting && this.#mayArm(volume.metadata.name))) return false;
    if (clock.monotonicMs() < (this.#guardFailure?.retryAtMs ?? 0)) return false;
    return pods.findUnfreezablePod(volume.metadata.name) === undefined;
  }

  async #sendInstructionsToGuard(toArm: readonly string[]): Promise<void> {
    const { guard, pods, clock, log } = this.#options;
    const armed = [...this.#leases].filter(([, { mayBeArmed }]) => mayBeArmed).map(([name]) => name);
    const guarded = new Set([...armed, ...toArm]);
    const instructions = pods
      .list()
      .flatMap(({ uid, epochs }) => guardInstructionFor(uid, epochs, this.#leases, guarded) ?? []);
    try {
      if (guarded.size > 0) {
        this.#confirmedInstructions ??= new Map();
        await guard.enforce(instructions);
        if (toArm.length > 0) this.#guardFailure = undefined;
      } else if (this.#confirmedInstructions !== undefined) await guard.release();
    } catch (error) {
      const message = describeError(error);
      if (message !== this.#guardFailure?.message) log.error("the fencing guard failed", { error: message });
      this.#guardFailure = { message, retryAtMs: clock.monotonicMs() + guardRetryDelayMs };
      return;
    }
    for (const uid of this.#confirmedInstructions?.keys() ?? []) {
      if (!this.#updateFrozenState(uid) || this.#loggedAsFrozen.has(uid)) continue;
      this.#loggedAsFrozen.add(uid);
      log.warn("the guard has frozen a pod because its volume's lease expired", { podUid: uid });
    }
    this.#confirmedInstructions =
      guarded.size > 0 ? new Map(instructions.map((instruction) => [instruction.podUid, instruction])) : undefined;
    for (const uid of this.#loggedAsFrozen) {
      if (this.#updateFrozenState(uid)) continue;
      this.#loggedAsFrozen.delete(uid);
      if (pods.get(uid) !== undefined) log.info("thawed a pod", { podUid: uid });
    }
    for (const uid of this.#frozenAtMs.keys()) if (pods.get(uid) === undefined) this.#frozenAtMs.delete(uid);
  }

  async #writeArmedFlag(held: HeldVolume, toArm: readonly string[]): Promise<"disarmed" | undefined> {
    const { client, nodeName, clock, log } = this.#options;
    const { volume, record } = held;
    const { name } = volume.metadata;
    const armed = toArm.includes(name) && this.#guardFailure === undefined;
    this.#reportWhyNotArmed(held, armed);
    const lease = this.#leases.get(name) ?? noLease;
    const newRecord = withArmed(record, nodeName, armed);
    if (newRecord === undefined || (armed ? record.armed : !lease.mayBeArmed)) return undefined;
    this.#leases.set(name, { ...lease, mayBeArmed: true });
    try {
      const patch = replicaRecordPatch(volume, newRecord, clock.now());
      await this.#withTimeout(client.patch(persistentVolumeKind, { name }, "application/merge-patch+json", patch));
    } catch (error) {
      log.debug("cannot arm or disarm a volume; retrying", { volume: name, error: describeError(error) });
      return undefined;
    }
    log.info(`${armed ? "armed" : "disarmed"} automatic failover`, { volume: name });
    this.#leases.set(name, { ...lease, mayBeArmed: armed });
    return armed ? undefined : "disarmed";
  }

  #reportWhyNotArmed({ volume, record, hasUnfencedPod }: HeldVolume, isArmed: boolean): void {
    const { pods, events, nodeName } = this.#options;
    const { name } = volume.metadata;
    if (isArmed) this.#reportedReasonsNotArmed.delete(name);
    if (isArmed || !canFailOver(volume, record)) return;
    const uid = pods.findUnfreezablePod(name);
    const unfenced = hasUnfencedPod ? "a pod started before it was turned on. Restart the volume's pods" : undefined;
    const cause =
      uid === undefined ? (unfenced ?? this.#guardFailure?.message) : `the cgroup of pod ${uid} has no freezer`;
    if (cause === undefined || cause === this.#reportedReasonsNotArmed.get(name)) return;
    this.#reportedReasonsNotArmed.set(name, cause);
    events.report(volume, "Warning", "FailoverNotArmed", `Automatic failover is off on node ${nodeName}: ${cause}`);
  }

  /**
   * Stops the pods whose volume has moved to another node, and removes them from `pods`. This cannot be left to the
   * guard, because the guard kills only the pods of armed volumes.
   */
  #stopPodsOfMovedVolumes(): void {
    const { pods, runtime, log } = this.#options;
    for (const { uid, epochs, sandboxIds } of pods.list()) {
      if (!hasVolumeMoved(epochs, this.#leases)) continue;
      for (const id of sandboxIds) {
        if (this.#stoppingSandboxIds.has(id)) continue;
        this.#stoppingSandboxIds.add(id);
        log.warn("killing a pod because its volume has moved to another node", { podUid: uid });
        runtime
          .stopPodSandbox(id)
          .then(() => pods.removeSandbox(id))
          .catch((error: unknown) => log.warn("cannot stop a pod; retrying", { error: describeError(error) }))
          .finally(() => this.#stoppingSandboxIds.delete(id));
      }
    }
  }

  #withTimeout<T>(work: Promise<T>): Promise<T> {
    return new Promise((resolve, reject) => {
      const onTimeout = () => reject(new Error(`no response within ${requestTimeoutMs / 1000} s`));
      const timer = this.#options.clock.schedule(requestTimeoutMs, onTimeout);
      work.then(resolve, reject).finally(() => timer.cancel());
    });
  }
}

/** The kubelet retries after this error, and does not count it as a crash of the container. */
function retryableError(cause: string): RuntimeError {
  return new RuntimeError("Unavailable", `Cannot start the pod yet, because ${cause}`);
}
