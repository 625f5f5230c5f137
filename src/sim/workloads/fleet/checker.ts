import { isPodReady, isPodTerminal, podCondition } from "../../../control/pod_state.ts";
import type { Clock } from "../../../env/clock.ts";
import { type DaemonSet, daemonSetKind } from "../../../kinds/apps/daemon_set.ts";
import { type Deployment, deploymentKind } from "../../../kinds/apps/deployment.ts";
import { type StatefulSet, statefulSetKind } from "../../../kinds/apps/stateful_set.ts";
import { type Pod, podKind } from "../../../kinds/core/pod.ts";
import type { Observed } from "../../../kinds/kind.ts";
import { timeMs } from "../../../kinds/meta/timestamp.ts";
import type { ContainerConfig } from "../../../node/container/runtime.ts";
import type { SimulatedNode } from "../../node.ts";
import type { SeededRandom } from "../../random.ts";
import { Violation } from "../../violation.ts";
import type { Model } from "../node/model.ts";
import { WatchChecker } from "../node/watch_checker.ts";
import { ledgerNamespace } from "./ledger.ts";
import { workloadLabel } from "./objects.ts";

/** How far the watch of one resource kind, such as Deployments, may lag behind the watch of another kind. */
const maxWatchLagMs = 2000;
/** How long a controller may take to notice that a pod became unready. */
const cacheLagMs = 10_000;

/** How many pods of a workload had to be available, according to its spec at `atMs`. */
interface AvailabilityBound {
  readonly atMs: number;
  /** The desired number of pods. */
  readonly desiredCount: number;
  /** How many of the desired pods may be unavailable. */
  readonly maxUnavailable: number;
  /** True if the workload had exactly the desired number of pods, and all were up to date. */
  readonly isSteady: boolean;
}

/**
 * Checks these invariants on a simulated cluster of several servers:
 * - No two pods with the same name run at once, so a StatefulSet ordinal never runs twice.
 * - A claim is used on only one node.
 * - No rollout or eviction terminates a ready pod if too few others are ready.
 * - A Job index that has succeeded never runs again.
 */
export class FleetChecker {
  readonly watchCheckers: readonly { run(signal: AbortSignal): Promise<void> }[];
  readonly #nodes: readonly SimulatedNode[];
  readonly #clock: Clock;
  /** The pods by UID. */
  readonly #pods = new Map<string, Observed<Pod>>();
  /** The availability bounds of each workload, from all of its recent specs. */
  readonly #bounds = new Map<string, AvailabilityBound[]>();
  /** Recently terminated pods that were ready. */
  #terminated: { readonly workload: string; readonly atMs: number; readonly isEvicted: boolean }[] = [];
  /** When each Job index succeeded, by "uid/index". */
  readonly #succeededAtMs = new Map<string, number>();
  /** The UIDs of pods that users have tried to evict. */
  readonly evictionRequestedUids = new Set<string>();
  #violation: Violation | undefined;

  constructor(nodes: readonly SimulatedNode[], apiNode: SimulatedNode, model: Model, clock: Clock) {
    this.#nodes = nodes;
    this.#clock = clock;
    this.watchCheckers = [
      new WatchChecker(deploymentKind, apiNode, model, clock, (type, object) => this.#onDeployment(type, object)),
      new WatchChecker(statefulSetKind, apiNode, model, clock, (type, object) => this.#onStatefulSet(type, object)),
      new WatchChecker(daemonSetKind, apiNode, model, clock, (type, object) => this.#onDaemonSet(type, object)),
      new WatchChecker(podKind, apiNode, model, clock, (type, object) => this.#onPod(type, object)),
    ];
    for (const node of nodes)
      node.docker.listen((event) => {
        if (event !== "disconnected" && event.type === "started") this.#onContainerStarted(node, event.podUid);
      });
  }

  /** Throws the first violation found so far. */
  check(): void {
    if (this.#violation) throw this.#violation;
  }

  #report(message: string): void {
    this.#violation ??= new Violation("correctness", message);
  }

  /** Picks a ready pod for a user to evict. */
  pickReadyPod(random: SeededRandom, workloads: ReadonlySet<string>): Observed<Pod> | undefined {
    const candidates = [...this.#pods.values()].filter(
      (pod) => isPodReady(pod) && workloads.has(pod.metadata.labels?.[workloadLabel] ?? ""),
    );
    return candidates[random.below(candidates.length)];
  }

  /** Checks that no other pod runs with this pod's name, or uses its volumes on another node. */
  #onContainerStarted(node: SimulatedNode, podUid: string): void {
    for (const { config, state } of node.docker.containers.values())
      if (config.pod.uid === podUid && state === "running") this.#checkForConflicts(node, config);
  }

  #checkForConflicts(node: SimulatedNode, config: ContainerConfig): void {
    const { name, uid } = config.pod;
    // Skip the replicated-volume workload, which ledger.ts checks. Its pod may exist twice, because a failover starts
    // the new pod while the old pod is still frozen.
    if (config.pod.namespace === ledgerNamespace) return;
    const volumes = volumesOf(config);
    for (const otherNode of this.#nodes)
      for (const { config: other, state } of otherNode.docker.containers.values()) {
        if (state !== "running") continue;
        if (other.pod.name === name && (other.pod.uid !== uid || otherNode !== node))
          this.#report(
            `Two pods named ${name} are running: ${other.pod.uid} on ${otherNode.name} and ${uid} on ${node.name}`,
          );
        for (const volume of otherNode === node ? [] : volumes)
          if (volumesOf(other).includes(volume))
            this.#report(`The volume ${volume} is used on ${otherNode.name} and ${node.name}`);
      }
  }

  #onDeployment(type: string, { metadata, spec, status }: Observed<Deployment>): void {
    const { replicas = 1, strategy } = spec;
    const maxUnavailable = Number(strategy?.rollingUpdate?.maxUnavailable ?? 0);
    this.#recordBound(
      type,
      metadata,
      replicas,
      maxUnavailable,
      status.replicas === replicas && status.updatedReplicas === replicas,
    );
  }

  #onStatefulSet(type: string, { metadata, spec, status }: Observed<StatefulSet>): void {
    const { replicas = 1 } = spec;
    this.#recordBound(type, metadata, replicas, 1, status.replicas === replicas && status.updatedReplicas === replicas);
  }

  #onDaemonSet(type: string, { metadata, spec, status }: Observed<DaemonSet>): void {
    const maxUnavailable = Number(spec.updateStrategy?.rollingUpdate?.maxUnavailable ?? 1);
    this.#recordBound(type, metadata, status.desiredNumberScheduled, maxUnavailable, false);
  }

  /**
   * Records how many of a workload's pods must be available under its current spec. Bounds from earlier specs are kept
   * until the workload is steady, and then a little longer, because the pod watch may lag behind the workload's watch.
   */
  #recordBound(
    type: string,
    { name }: { readonly name: string },
    desiredCount: number,
    maxUnavailable: number,
    isSteady: boolean,
  ): void {
    const atMs = this.#clock.monotonicMs();
    const history = this.#bounds.get(name) ?? [];
    const from = history.findLastIndex((entry) => entry.isSteady && entry.atMs < atMs - 2 * maxWatchLagMs);
    const bound = { atMs, desiredCount: type === "DELETED" ? 0 : desiredCount, maxUnavailable, isSteady };
    this.#bounds.set(name, [...history.slice(Math.max(0, from)), bound]);
  }

  #onPod(type: string, pod: Observed<Pod>): void {
    const { uid } = pod.metadata;
    const before = this.#pods.get(uid);
    if (type === "DELETED") this.#pods.delete(uid);
    else this.#pods.set(uid, pod);
    this.#checkJobIndex(type, pod);
    const isTerminating = pod.metadata.deletionTimestamp !== undefined || type === "DELETED";
    if (!isTerminating || before === undefined || before.metadata.deletionTimestamp !== undefined) return;
    const isInvoluntary = podCondition(pod, "DisruptionTarget") !== undefined && !this.evictionRequestedUids.has(uid);
    if (isPodReady(before) && !isPodTerminal(before) && !isInvoluntary) this.#checkTermination(pod);
  }

  /**
   * Checks that enough other pods are available when a ready pod is terminated. A pod that became unready within
   * `cacheLagMs` still counts as available.
   */
  #checkTermination({ metadata }: Observed<Pod>): void {
    const workload = metadata.labels?.[workloadLabel] ?? "";
    const isEvicted = this.evictionRequestedUids.has(metadata.uid);
    const atMs = (timeMs(metadata.deletionTimestamp) ?? 0) - Number(metadata.deletionGracePeriodSeconds ?? 0) * 1000;
    this.#terminated = this.#terminated.filter((other) => other.atMs > atMs - cacheLagMs);
    const availableCount = [...this.#pods.values()].filter((other) => {
      if (other.metadata.labels?.[workloadLabel] !== workload || other.metadata.uid === metadata.uid) return false;
      if (other.metadata.deletionTimestamp !== undefined) return false;
      const ready = podCondition(other, "Ready");
      return ready?.status === "True" || (timeMs(ready?.lastTransitionTime) ?? 0) > atMs - cacheLagMs;
    }).length;
    // As in Kubernetes, rollouts and evictions are not coordinated, so together they may exceed a limit. Do not blame
    // one for the other's terminations: a rollout's check counts recently evicted pods as available, and an eviction's
    // check does the same for pods that a rollout recently terminated.
    const terminatedByOtherCauseCount = this.#terminated.filter(
      (other) => other.workload === workload && other.isEvicted !== isEvicted,
    ).length;
    this.#terminated.push({ workload, atMs, isEvicted });
    this.#clock.schedule(maxWatchLagMs, () => {
      const bounds = this.#bounds.get(workload) ?? [];
      if (bounds.length === 0) return;
      // For an eviction, the limit is the disruption budget, which always allows one unavailable pod.
      const requiredCount = Math.min(
        ...bounds.map(({ desiredCount, maxUnavailable }) => desiredCount - (isEvicted ? 1 : maxUnavailable)),
      );
      if (availableCount + terminatedByOtherCauseCount < requiredCount)
        this.#report(
          `${metadata.name} was terminated while ${availableCount} other pods of ${workload} were available, but ${requiredCount} are required`,
        );
    });
  }

  #checkJobIndex(type: string, { metadata, status }: Observed<Pod>): void {
    const job = metadata.ownerReferences?.find(({ kind }) => kind === "Job");
    const index = metadata.annotations?.["batch.kubernetes.io/job-completion-index"];
    if (job === undefined || index === undefined) return;
    const key = `${job.uid}/${index}`;
    const nowMs = this.#clock.monotonicMs();
    const succeededMs = this.#succeededAtMs.get(key);
    if (type === "ADDED" && succeededMs !== undefined && succeededMs < nowMs - maxWatchLagMs)
      this.#report(`Index ${index} of ${job.name} runs again as ${metadata.name}, although it has succeeded`);
    if (status.phase === "Succeeded" && succeededMs === undefined) this.#succeededAtMs.set(key, nowMs);
  }
}

function volumesOf({ mounts }: ContainerConfig): string[] {
  return mounts.flatMap(({ hostPath }) => /pvc-[^/]*$/.exec(hostPath) ?? []);
}
