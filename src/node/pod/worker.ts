/**
 * The sync loop of one pod: observe, plan (actions.ts), execute, report the status (status.ts), wait. One sync runs at
 * a time. Every sync starts from the runtime's state, so a failed sync is simply retried.
 */

import { sleep } from "../../env/clock.ts";
import { describeError } from "../../env/log.ts";
import type { PodStatus } from "../../kinds/core/pod/status.ts";
import type { Pod } from "../../kinds/core/pod.ts";
import type { Observed } from "../../kinds/kind.ts";
import { backoffDelayMs } from "../../lib/backoff.ts";
import { hasAddedHealthCheck, hasOwnHealthCheck } from "../../wherry_api/deploy/added_health_checks.ts";
import { composeProjectLabel } from "../../wherry_api/deploy/compose_label.ts";
import { composeSettingsOf } from "../../wherry_api/deploy/compose_settings.ts";
import { isAwaitedByDeploy, waitingToStart } from "../../wherry_api/node/memory_short.ts";
import { BackOff, dockerBackOff } from "../container/back_off.ts";
import { DatabaseSetupWatch } from "../container/database_setup.ts";
import type { PodIdentity } from "../container/names.ts";
import { ContainerResizer } from "../container/resize.ts";
import type { ObservedContainer } from "../container/runtime.ts";
import { ContainerStarter } from "../container/start.ts";
import { stopContainer, stopContainers } from "../container/stop.ts";
import { TerminationMessages } from "../container/termination_messages.ts";
import { waitForEndpointRemoval } from "../network/endpoint_withdrawal.ts";
import { Prober } from "../probes/prober.ts";
import type { Turn } from "../short_memory/restart_queue.ts";
import {
  ephemeralContainers,
  instancesOf,
  isSidecar,
  type PodObservation,
  type PodPlan,
  type ProbeState,
  planPod,
  runningSandbox,
} from "./actions.ts";
import { PodDirectory } from "./directory.ts";
import { PostgresImages } from "./postgres_images.ts";
import { grantResources, podAllocation, type ResourceGrant } from "./resize.ts";
import { PodSandboxes } from "./sandboxes.ts";
import { type PodFailure, podStatus } from "./status.ts";
import type { PodStatusReporter } from "./status_writer.ts";
import { containerSpec, PodContext, type WorkerContext } from "./worker_context.ts";

const firstRetryMs = 1000;
const maxRetryMs = 30_000;
/**
 * The grace period for a running pod that is force-deleted, as in Kubernetes. The pod object cannot supply this value,
 * because a force-deleted pod disappears from the API at once. The kubelet's last copy of the pod still has the normal
 * grace period.
 */
const forcedGraceSeconds = 2;

export class PodWorker {
  readonly #podContext: PodContext;
  readonly #context: WorkerContext;
  readonly #directory: PodDirectory;
  readonly #sandboxes: PodSandboxes;
  readonly #containerStarter: ContainerStarter;
  readonly #databaseSetup: DatabaseSetupWatch;
  readonly #terminationMessages: TerminationMessages;
  readonly #postgresImages: PostgresImages;
  readonly #resizer: ContainerResizer;
  readonly #prober: Prober;
  readonly #restartBackOff: BackOff;
  #crashLoopingContainers: readonly string[] = [];
  /** True if the pod does not exist in the API, so it can only be terminated. */
  #isDeletedFromApi: boolean;
  #isStopping = false;
  #hasStopped = false;
  /** The ID of the container that was last killed individually, for example after a failed probe. */
  #lastKilledId: string | undefined;
  /** When the current grace period expires, on the monotonic clock. */
  #graceDeadlineMs = 0;
  /**
   * Publishes readiness changes while the containers are being stopped, because no new sync can run during that time.
   */
  #reportWhileTerminating: () => void = () => {};
  #failure: PodFailure | undefined;
  /** True once the pod has been through admission. */
  #isAdmissionDone: boolean;
  #isCleanedUp = false;
  #isSyncRequested = true;
  /**
   * True if the next sync must run without waiting for the back-off. Set after a change that may let a failed sync
   * succeed, such as a new spec.
   */
  #shouldSkipBackOff = false;
  /**
   * True while backing off after a failed sync, so that Docker events caused by that sync do not trigger an immediate
   * retry.
   */
  #isSyncBackingOff = false;
  /** The delay until the pod's volumes must be refreshed, or undefined if they need no refresh. */
  #volumeRefreshDelayMs: number | undefined;
  /** The pod's turn to get a sandbox, for as long as it needs one. */
  #turn: Turn | undefined;
  #wake: () => void = () => undefined;

  /** `pod` is undefined for an orphan, which has containers but no pod object. */
  constructor(
    context: WorkerContext,
    identity: PodIdentity,
    pod: Observed<Pod> | undefined,
    reporter?: PodStatusReporter,
  ) {
    const podContext = new PodContext(context, identity, pod, reporter);
    this.#podContext = podContext;
    this.#context = context;
    this.#restartBackOff = pod !== undefined && composeSettingsOf(pod) ? dockerBackOff() : new BackOff();
    this.#directory = new PodDirectory(podContext);
    this.#sandboxes = new PodSandboxes(podContext);
    this.#databaseSetup = new DatabaseSetupWatch(podContext, () => this.requestSync());
    this.#containerStarter = new ContainerStarter(
      podContext,
      this.#directory,
      this.#restartBackOff,
      this.#databaseSetup,
    );
    this.#terminationMessages = new TerminationMessages(podContext);
    this.#postgresImages = new PostgresImages(podContext);
    this.#resizer = new ContainerResizer(podContext);
    this.#isDeletedFromApi = pod === undefined;
    // A pod that was started before a kubelet restart stays admitted.
    this.#isAdmissionDone = pod?.status.startTime !== undefined || podContext.observation().sandboxes.length > 0;
    if (this.#isAdmissionDone) context.admission.markAdmitted(identity.uid);
    const lastProbeStates = new Map(
      [...(pod?.status.containerStatuses ?? []), ...(pod?.status.initContainerStatuses ?? [])].map((status) => [
        status.containerID,
        { ready: status.ready, started: status.started ?? false },
      ]),
    );
    this.#prober = new Prober({
      effects: context.probeEffects,
      isAwaited: () => this.#isComposeService && context.endpointGate.isHolding?.(identity.namespace) === true,
      probesPortEagerly: () => this.#isComposeService,
      maySlowDown: (container) => context.isMemoryShort() && this.#isComposeService && hasOwnHealthCheck(container),
      lastFrozenMs: () => context.lastFrozenMs?.(identity.uid),
      onAttempt: (container, probe, passed) => context.metrics.recordProbe(identity, container, probe, passed),
      isAddedPostgres: (container) =>
        this.#isComposeService && container.name === "postgres" && hasAddedHealthCheck(container),
      onStateChanged: () => {
        // Sync immediately, even during a back-off, because probe results must not be delayed. This cannot loop,
        // because a failed sync never changes a probe result.
        this.requestImmediateSync();
        this.#reportWhileTerminating();
      },
      onWarning: (container, message) => podContext.recordEvent("Warning", "ProbeWarning", message, container),
      onFailure: (container, message) => podContext.recordEvent("Warning", "Unhealthy", message, container),
      lastKnownState: (id) => lastProbeStates.get(`docker://${id}`) ?? { ready: false, started: false },
    });
  }

  get isCleanedUp(): boolean {
    return this.#isCleanedUp;
  }

  get isTerminating(): boolean {
    return this.#podContext.terminationSignal.aborted;
  }

  /** The latest known state of the pod. */
  get pod(): Observed<Pod> | undefined {
    return this.#podContext.pod;
  }

  /** Requests a sync. If the last sync failed, the next one still waits for the back-off. */
  requestSync(): void {
    this.#isSyncRequested = true;
    if (!this.#isSyncBackingOff) this.#wake();
  }

  /** Requests a sync immediately, even during a back-off. */
  requestImmediateSync(): void {
    this.#shouldSkipBackOff = true;
    this.#isSyncRequested = true;
    this.#wake();
  }

  update(pod: Observed<Pod>): void {
    const oldMetadata = this.pod?.metadata;
    this.#podContext.statusReporter?.observe(pod);
    const grace = pod.metadata.deletionGracePeriodSeconds;
    if (grace !== undefined) this.#shortenGracePeriod(Number(grace));
    if (pod.metadata.deletionTimestamp) this.#podContext.markTerminating();
    const { generation, deletionTimestamp } = pod.metadata;
    // A status change does not skip the back-off, because this worker may have written that status itself.
    if (generation !== oldMetadata?.generation || deletionTimestamp !== oldMetadata?.deletionTimestamp)
      this.requestImmediateSync();
    else this.requestSync();
  }

  /**
   * Terminates the pod permanently, regardless of its restart policy. The pod object stays in the API, with the reason
   * in its status.
   */
  fail(failure: PodFailure): void {
    this.#failure ??= failure;
    this.#podContext.markTerminating();
    this.requestImmediateSync();
  }

  /** Called when the pod object is gone. Terminates the pod, or shortens a termination that is in progress. */
  onDeletedFromApi(): void {
    this.#isDeletedFromApi = true;
    this.#podContext.markTerminating();
    this.#shortenGracePeriod(forcedGraceSeconds);
    this.requestImmediateSync();
  }

  /**
   * Shortens a termination that is in progress, if the new grace period expires before the current one. All terminating
   * containers are then stopped in parallel with the new grace period, without running their hooks.
   */
  #shortenGracePeriod(graceSeconds: number): void {
    const deadlineMs = this.#deadlineAfter(graceSeconds);
    if (deadlineMs >= this.#graceDeadlineMs) return;
    this.#graceDeadlineMs = deadlineMs;
    for (const { id, state } of this.#podContext.observation().containers)
      if (state === "running" && (this.#isStopping || id === this.#lastKilledId))
        this.#context.runtime.stopContainer(id, graceSeconds).catch(() => undefined);
  }

  #deadlineAfter(graceSeconds: number | bigint | undefined): number {
    const seconds = Number(graceSeconds ?? this.pod?.spec.terminationGracePeriodSeconds ?? 30);
    return this.#context.clock.monotonicMs() + seconds * 1000;
  }

  /** Runs until the pod has terminated and is cleaned up. If `signal` is aborted first, everything is left running. */
  async run(signal: AbortSignal): Promise<void> {
    let failures = 0;
    while (!signal.aborted && !this.#isCleanedUp) {
      this.#isSyncRequested = false;
      this.#shouldSkipBackOff = false;
      let retryMs: number | undefined;
      const { clock, metrics } = this.#context;
      const startedAtMs = clock.monotonicMs();
      try {
        retryMs = await this.#sync(signal);
        metrics.podSyncDurations.observe((clock.monotonicMs() - startedAtMs) / 1000, { operation_type: "sync" });
        failures = 0;
      } catch (error) {
        if (signal.aborted) break;
        // Refresh the cached container list, because the failed sync may have started or removed containers.
        this.#relist().catch(() => undefined);
        retryMs = backoffDelayMs(failures++, firstRetryMs, maxRetryMs);
        this.#podContext.log.warn("cannot sync a pod; retrying", {
          error: describeError(error),
          againMs: retryMs,
        });
      }
      this.#isSyncBackingOff = failures > 0;
      if (!this.#isCleanedUp) await this.#waitForNextSync(retryMs, signal);
      this.#isSyncBackingOff = false;
    }
    this.#prober.stop();
    this.#databaseSetup.stop();
  }

  /** Waits until a sync is requested or `ms` have passed. Volumes are refreshed meanwhile, without a full sync. */
  async #waitForNextSync(ms: number | undefined, signal: AbortSignal): Promise<void> {
    const { clock } = this.#context;
    const untilMs = ms === undefined ? Number.POSITIVE_INFINITY : clock.monotonicMs() + ms;
    for (;;) {
      const leftMs = untilMs - clock.monotonicMs();
      const refreshMs = this.#volumeRefreshDelayMs ?? Number.POSITIVE_INFINITY;
      const delayMs = Math.min(leftMs, refreshMs);
      await this.#sleep(Number.isFinite(delayMs) ? delayMs : undefined, signal);
      const { pod } = this;
      if (signal.aborted || this.#isSyncRequested || refreshMs >= leftMs || pod === undefined) return;
      this.#volumeRefreshDelayMs = await this.#directory.refresh(pod, this.#podContext.podIp(pod) ?? "");
    }
  }

  #sleep(ms: number | undefined, signal: AbortSignal): Promise<void> {
    const wakeController = new AbortController();
    const stop = () => wakeController.abort();
    this.#wake = stop;
    if (signal.aborted || this.#shouldSkipBackOff || (this.#isSyncRequested && !this.#isSyncBackingOff))
      return Promise.resolve();
    signal.addEventListener("abort", stop, { once: true });
    return sleep(this.#context.clock, ms ?? 24 * 3_600_000, wakeController.signal).finally(() => {
      signal.removeEventListener("abort", stop);
    });
  }

  /** Runs one sync. Returns the delay until the next sync is due, if any. */
  async #sync(signal: AbortSignal): Promise<number | undefined> {
    this.#volumeRefreshDelayMs = undefined;
    const pod = this.pod;
    if (pod === undefined || this.#isDeletedFromApi || pod.metadata.deletionTimestamp) {
      await this.#terminate(signal);
      return undefined;
    }
    if (!this.#isAdmissionDone) await this.#admit(pod);
    const msUntilDeadline = this.#msUntilActiveDeadline(pod);
    if (msUntilDeadline !== undefined && msUntilDeadline <= 0 && this.#failure === undefined) {
      this.#failure = {
        reason: "DeadlineExceeded",
        message: "Pod was active on the node longer than the specified deadline",
      };
      this.#podContext.recordEvent("Normal", "DeadlineExceeded", this.#failure.message);
    }
    const phase = pod.status.phase;
    if (this.#failure || phase === "Succeeded" || phase === "Failed") {
      await this.#stopEverything(pod, signal, this.#failure?.graceSeconds);
      this.#context.allocations.free(this.#podContext.identity.uid);
      await this.#refreshAndPublishStatus(signal);
      await this.#directory.release();
      return undefined;
    }
    const plan = this.#plan(pod);
    this.#crashLoopingContainers = plan.backingOff;
    this.#reportBackOff(pod, plan);
    const isWaitingForTurn = this.#takeTurn(pod, plan);
    this.#publishStatus(signal);
    let retryMs = soonest(plan.retryMs, msUntilDeadline);
    for (const { id, name, message, mustRestart, graceSeconds } of plan.kill) {
      const spec = containerSpec(pod, name);
      if (mustRestart) this.#podContext.markForRestart(id);
      this.#podContext.recordEvent("Normal", "Killing", message, name);
      this.#lastKilledId = id;
      this.#graceDeadlineMs = this.#deadlineAfter(graceSeconds);
      await stopContainer(this.#podContext, pod, spec, id, graceSeconds);
    }
    if (plan.finished) {
      await this.#stopEverything(pod, signal);
      this.#context.allocations.free(this.#podContext.identity.uid);
      await this.#refreshAndPublishStatus(signal);
      await this.#directory.release();
      return undefined;
    }
    if (plan.sandboxIdsToStop.length > 0) {
      this.#podContext.recordEvent(
        "Normal",
        "SandboxChanged",
        "Pod sandbox changed, it will be killed and re-created.",
      );
      this.#prober.stop();
      await this.#sandboxes.stop(plan.sandboxIdsToStop);
    }
    // These containers never ran, and their sandbox is gone.
    for (const id of plan.unstartedIdsToRemove) await this.#context.runtime.removeContainer(id);
    // Remove old sandboxes before creating another, so that repeated failures do not accumulate sandboxes and IPs.
    for (const id of plan.sandboxIdsToRemove) await this.#context.runtime.removePodSandbox(id);
    const current = runningSandbox(this.#podContext.observation());
    const needsNetworkAttach = current !== undefined && !this.#sandboxes.isAttached(current.id);
    const mustStart = plan.newSandboxAttempt !== undefined || plan.start.length > 0 || needsNetworkAttach;
    if (mustStart && !isWaitingForTurn) {
      const startRetryMs = await this.#start(pod, plan, signal);
      retryMs = soonest(retryMs, startRetryMs);
    }
    if (runningSandbox(this.#podContext.observation()) !== undefined)
      this.#volumeRefreshDelayMs = await this.#directory.refresh(pod, this.#podContext.podIp(pod) ?? "");
    for (const id of plan.containerIdsToRemove) {
      await this.#context.runtime.removeContainer(id);
      this.#terminationMessages.forget(id);
      this.#resizer.forget(id);
      this.#podContext.forgetContainer(id);
    }
    retryMs = soonest(retryMs, await this.#resizer.apply(pod, plan.resize));
    const steps = [
      plan.kill,
      isWaitingForTurn ? plan.sandboxIdsToStop : plan.start,
      plan.unstartedIdsToRemove,
      plan.containerIdsToRemove,
      plan.sandboxIdsToRemove,
    ];
    await this.#refreshAndPublishStatus(
      signal,
      (plan.newSandboxAttempt !== undefined && !isWaitingForTurn) || steps.some(({ length }) => length > 0),
    );
    return retryMs;
  }

  async #admit(pod: Observed<Pod>): Promise<void> {
    const { admission, devices } = this.#context;
    const reportWaiting = (error: unknown) => {
      this.#podContext.recordEvent("Warning", "WaitingForDevices", describeError(error));
      throw error;
    };
    // Assign devices outside the admission queue, so that a slow device plugin delays only the pods that use it.
    const rejection = (await admission.admit(pod)) ?? (await devices.admit(pod).catch(reportWaiting));
    this.#isAdmissionDone = true;
    if (rejection === undefined) return;
    const { reason, message } = rejection;
    this.#failure = { reason, message: `Pod was rejected: ${message}`, isRejection: true };
    this.#podContext.recordEvent("Warning", reason, message);
  }

  /** Returns the milliseconds left until activeDeadlineSeconds expires, or undefined if there is no deadline. */
  #msUntilActiveDeadline(pod: Observed<Pod>): number | undefined {
    const seconds = pod.spec.activeDeadlineSeconds;
    const { startTime } = pod.status;
    if (seconds === undefined || !startTime) return undefined;
    return Date.parse(startTime) + Number(seconds) * 1000 - this.#context.clock.now();
  }

  /** Lists the containers again if needed, reads termination messages, updates the probes and publishes the status. */
  async #refreshAndPublishStatus(signal: AbortSignal, mustRelist = true): Promise<void> {
    if (mustRelist) await this.#relist();
    const pod = this.pod;
    if (pod === undefined) return;
    await this.#postgresImages.read();
    const observation = this.#podContext.observation();
    await Promise.all([this.#terminationMessages.read(pod), this.#databaseSetup.settle()]);
    const sandbox = runningSandbox(observation);
    const running = sandbox
      ? [
          ...(pod.spec.initContainers ?? []).filter(isSidecar),
          ...pod.spec.containers,
          ...ephemeralContainers(pod),
        ].flatMap((spec) => {
          const [latest] = instancesOf(observation, spec.name);
          return latest?.state === "running" && latest.sandboxId === sandbox.id ? [{ spec, container: latest }] : [];
        })
      : [];
    for (const { spec } of running) this.#containerStarter.clearWaiting(spec.name);
    this.#prober.sync(running, this.#podContext.podIp(pod) ?? "");
    this.#publishStatus(signal);
  }

  #relist(): Promise<void> {
    return this.#context.runtimeCache.refresh(this.#podContext.identity.uid);
  }

  #probeState(container: ObservedContainer): ProbeState {
    const pod = this.pod;
    const spec = pod && containerSpec(pod, container.name);
    const state = spec ? this.#prober.state(container, spec) : { started: true, ready: true };
    return this.#context.runtimeCache.hasDiedUnobserved(container.sandboxId) ? { ...state, ready: false } : state;
  }

  /** Decides which resources the pod's containers are allocated. */
  #grantResources(pod: Observed<Pod>, observed: PodObservation): ResourceGrant {
    const appliedResourcesOf = (name: string) => {
      const [latest] = instancesOf(observed, name);
      return latest && this.#resizer.appliedResources(latest);
    };
    const { allocatable, allocations } = this.#context;
    const { uid } = this.#podContext.identity;
    return grantResources(pod, appliedResourcesOf, {
      allocatable,
      podAllocated: allocations.allocationOf(uid),
      otherPodsAllocated: allocations.totalOfOtherPods(uid, allocatable),
    });
  }

  /**
   * Records the pod's resource allocation. If a resize is deferred for lack of resources, also arranges a new sync for
   * when resources are freed.
   */
  #allocate(desiredPod: Observed<Pod>, observed: PodObservation): Observed<Pod> {
    const { pod, pending } = this.#grantResources(desiredPod, observed);
    const { allocations } = this.#context;
    const { uid } = this.#podContext.identity;
    if (pending?.reason === "Deferred")
      allocations.addResizeWaiter(uid, {
        priority: pod.spec.priority ?? 0,
        isGuaranteed: pod.status.qosClass === "Guaranteed",
        desired: podAllocation(desiredPod.spec),
        wake: () => this.requestSync(),
      });
    else allocations.removeResizeWaiter(uid);
    allocations.allocate(uid, podAllocation(pod.spec));
    return pod;
  }

  #plan(pod: Observed<Pod>): PodPlan {
    const nowMs = this.#context.clock.now();
    const observed = this.#podContext.observation();
    const grantedPod = this.#allocate(pod, observed);
    for (const { name, image, resources } of [...(grantedPod.spec.initContainers ?? []), ...grantedPod.spec.containers])
      this.#restartBackOff.resetIfChanged(name, JSON.stringify([image, resources?.requests, resources?.limits]));
    return planPod({
      pod: grantedPod,
      observed,
      probeStateOf: (container) => this.#probeState(container),
      appliedResources: (container) => this.#resizer.appliedResources(container),
      backOffMs: (name, finishedAtMs) => this.#restartBackOff.remainingDelayMs(name, finishedAtMs, nowMs),
      nowMs,
    });
  }

  #reportBackOff(pod: Observed<Pod>, plan: PodPlan): void {
    const { name, namespace, uid } = this.#podContext.identity;
    for (const container of plan.backingOff) {
      const containerRef = `${container} in pod ${name}_${namespace}(${uid})`;
      this.#podContext.recordEvent(
        "Warning",
        "BackOff",
        `Back-off restarting failed container ${containerRef}`,
        container,
      );
      this.#containerStarter.clearWaiting(container);
    }
    if (pod.spec.containers.length === 0) this.#podContext.log.warn("a pod has no containers");
  }

  #status(): PodStatus {
    const pod = this.pod;
    if (pod === undefined) throw new Error("an orphaned pod has no status");
    const podIp = this.#podContext.podIp(pod);
    const observed = this.#podContext.observation();
    const grant = this.#grantResources(pod, observed);
    const isQueued = (this.#turn?.state ?? "over") !== "over" && runningSandbox(observed) === undefined;
    return podStatus({
      pod: grant.pod,
      observed,
      probeStateOf: (container) => this.#probeState(container),
      appliedResources: (container) => this.#resizer.appliedResources(container),
      resize: { pending: grant.pending, errorMessage: this.#resizer.errorMessage },
      nowMs: this.#context.clock.now(),
      waitingState: (name) => this.#containerStarter.waitingState(name) ?? (isQueued ? waitingToStart : undefined),
      crashLoopDelayMs: (name) =>
        this.#crashLoopingContainers.includes(name) ? this.#restartBackOff.delayMs(name) : undefined,
      terminationMessage: (id) => this.#terminationMessages.get(id),
      postgresImages: this.#postgresImages.message,
      databaseSetup: this.#databaseSetup.status,
      // Another pod may get its last IP while it waits.
      podIp: isQueued ? undefined : podIp,
      nodeIp: this.#context.nodeIp,
      isTerminating: pod.metadata.deletionTimestamp !== undefined || this.#failure !== undefined,
      hasStopped: this.#hasStopped,
      ...(this.#failure ? { failure: this.#failure } : {}),
    });
  }

  #publishStatus(signal: AbortSignal): void {
    if (!this.#isDeletedFromApi) this.#podContext.statusReporter?.write(() => this.#status(), signal);
  }

  // Starting

  /** Returns true while the pod must wait for its turn. A start that fails is repeated without another wait. */
  #takeTurn(pod: Observed<Pod>, plan: PodPlan): boolean {
    const { restartQueue, runtimeCache } = this.#context;
    const needsSandbox = plan.newSandboxAttempt !== undefined;
    if (!needsSandbox) this.#turn = undefined;
    else
      this.#turn ??= restartQueue.request(pod, this.#podContext.observation().containers.length > 0, {
        progress: () => this.#startProgress(),
        isAwaitedByDeploy: () => isAwaitedByDeploy(this.pod ?? pod),
        wake: () => this.requestImmediateSync(),
      });
    const isWaiting = this.#turn?.state === "waiting";
    if (runtimeCache.isDown) this.#turn = undefined;
    return isWaiting;
  }

  #startProgress(): "starting" | "ready" | "over" {
    if (this.isTerminating || this.#crashLoopingContainers.length > 0) return "over";
    const { phase, containerStatuses = [] } = this.#status();
    if (phase === "Succeeded" || phase === "Failed") return "over";
    return containerStatuses.every(({ ready }) => ready) ? "ready" : "starting";
  }

  /** Starts the planned sandbox and containers. Returns a retry delay if a container could not be started. */
  async #start(pod: Observed<Pod>, plan: PodPlan, signal: AbortSignal): Promise<number | undefined> {
    const { runtime } = this.#context;
    const existingSandbox = runningSandbox(this.#podContext.observation());
    let sandboxId = existingSandbox?.id;
    let podIp = this.#podContext.podIp(pod);
    let sandboxReady: Promise<void> = Promise.resolve();
    if (plan.newSandboxAttempt !== undefined) {
      this.#directory.reset();
      const created = await this.#sandboxes.create(pod, plan.newSandboxAttempt);
      sandboxId = created.id;
      podIp = created.podIp;
      sandboxReady = created.ready;
      // `sandboxReady` is awaited below. Prevent an unhandled rejection if it fails before then.
      sandboxReady.catch(() => undefined);
    } else if (existingSandbox !== undefined && !this.#sandboxes.isAttached(existingSandbox.id)) {
      // An earlier kubelet process started this sandbox. That process may have exited before attaching the network, or
      // the veth or bridge may have been removed since.
      sandboxReady = this.#sandboxes.attach(existingSandbox.id, existingSandbox.pid ?? 0, existingSandbox.podAddress);
      sandboxReady.catch(() => undefined);
    }
    if (sandboxId === undefined) return undefined;
    const targetSandboxId = sandboxId;
    const address = podIp ?? "";
    const preparations = plan.start.map((start) =>
      this.#containerStarter.prepare(pod, start, targetSandboxId, address, sandboxReady),
    );
    const outcomes = await Promise.all([sandboxReady, ...preparations]).catch(async (error: unknown) => {
      // Wait until no container is still being created, then stop the new sandbox. Otherwise these leftovers could
      // conflict with the sandbox that the next sync creates.
      await Promise.allSettled(preparations);
      if (plan.newSandboxAttempt !== undefined) await runtime.stopPodSandbox(targetSandboxId).catch(() => undefined);
      throw error;
    });
    let retryMs: number | undefined;
    for (const outcome of outcomes) {
      if (outcome === undefined) continue;
      if ("retryMs" in outcome) retryMs = soonest(retryMs, outcome.retryMs);
      else if (!signal.aborted && !this.#podContext.terminationSignal.aborted)
        await this.#containerStarter.start(pod, outcome, address);
    }
    return retryMs;
  }

  // Termination

  /** Stops the main containers, then the sidecars, then the sandbox. Exited containers stay for their logs. */
  async #stopEverything(
    pod: Observed<Pod> | undefined,
    signal: AbortSignal,
    graceSeconds?: number | bigint,
  ): Promise<void> {
    this.#isStopping = true;
    this.#graceDeadlineMs = this.#deadlineAfter(graceSeconds);
    this.#reportWhileTerminating = () => this.#publishStatus(signal);
    const sandboxes = this.#podContext.observation().sandboxes.filter(({ state }) => state !== "exited");
    await stopContainers(this.#podContext, pod, graceSeconds);
    this.#prober.stop();
    await this.#context.devices.release((uid) => uid === this.#podContext.identity.uid);
    if (sandboxes.length === 0) return;
    await this.#relist();
    if (pod) {
      await this.#terminationMessages.read(pod);
      this.#publishStatus(signal);
    }
    await this.#sandboxes.stop(sandboxes.map(({ id }) => id));
    await this.#relist();
  }

  get #isComposeService(): boolean {
    return this.pod?.metadata.labels?.[composeProjectLabel] !== undefined;
  }

  async #terminate(signal: AbortSignal): Promise<void> {
    const { runtime, ipAllocator, puller } = this.#context;
    const { uid } = this.#podContext.identity;
    const pod = this.pod;
    this.#podContext.markTerminating();
    // List again, because containers that were created since the last successful list must be stopped too.
    await this.#relist();
    const address = pod && !pod.spec.hostNetwork ? this.#podContext.podIp(pod) : undefined;
    const currentGraceSeconds = (currentPod = this.pod) =>
      currentPod?.metadata.deletionGracePeriodSeconds ?? currentPod?.spec.terminationGracePeriodSeconds;
    const drain = { graceSeconds: Number(currentGraceSeconds() ?? 30), isComposeService: this.#isComposeService };
    if (address !== undefined && this.#podContext.observation().containers.some(({ state }) => state === "running"))
      await waitForEndpointRemoval(this.#podContext, address, drain, signal);
    if (signal.aborted) return;
    const graceSeconds = this.#isDeletedFromApi && pod !== undefined ? forcedGraceSeconds : currentGraceSeconds();
    await this.#stopEverything(pod, signal, graceSeconds);
    const { sandboxes, containers } = this.#podContext.observation();
    this.#hasStopped = true;
    if (pod !== undefined && !this.#isDeletedFromApi) {
      await this.#refreshAndPublishStatus(signal, /* mustRelist */ false);
      // Release the volumes before deleting the object, because a replacement pod expects them to be free.
      await this.#directory.release();
      await this.#podContext.statusReporter?.flushed();
      await this.#podContext.statusReporter?.deletePod();
    }
    await Promise.all(containers.map(({ id }) => runtime.removeContainer(id)));
    await Promise.all(sandboxes.map(({ id }) => runtime.removePodSandbox(id)));
    await this.#directory.remove();
    this.#context.policies.releasePod(uid);
    ipAllocator.free(uid);
    this.#context.allocations.free(uid);
    puller.forget(uid);
    await this.#relist();
    this.#isCleanedUp = true;
  }
}

function soonest(a: number | undefined, b: number | undefined): number | undefined {
  if (a === undefined) return b;
  return b === undefined ? a : Math.min(a, b);
}
