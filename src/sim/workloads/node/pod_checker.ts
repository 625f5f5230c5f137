import type { Clock } from "../../../env/clock.ts";
import { type Deployment, deploymentKind } from "../../../kinds/apps/deployment.ts";
import { type ReplicaSet, replicaSetKind } from "../../../kinds/apps/replica_set.ts";
import { type Pod, podKind } from "../../../kinds/core/pod.ts";
import type { Observed } from "../../../kinds/kind.ts";
import type { SimulatedNode } from "../../node.ts";
import { Violation } from "../../violation.ts";
import type { Model } from "./model.ts";
import { WatchChecker } from "./watch_checker.ts";

/** How far the watch of one resource kind, such as Deployments, may lag behind the watch of another kind. */
const maxWatchLagMs = 500;

/** Checks that no Deployment has more pods than its strategy allows, and that no container runs twice. */
export class PodChecker {
  readonly watchCheckers: readonly { run(signal: AbortSignal): Promise<void> }[];
  readonly #clock: Clock;
  readonly #node: SimulatedNode;
  /** Maps the UID of each active pod to the UID of its ReplicaSet. */
  readonly #activePods = new Map<string, string>();
  /** The Deployment and the desired size of each ReplicaSet. */
  readonly #replicaSets = new Map<
    string,
    { readonly name: string; readonly deployment: string; readonly replicas: number }
  >();
  /**
   * The history of the maximum pod count of each Deployment and ReplicaSet, by UID. A history goes back to when the
   * object was last "steady" (neither rolling out nor scaling).
   */
  readonly #limitHistories = new Map<
    string,
    { readonly atMs: number; readonly max: number; readonly isSteady: boolean }[]
  >();
  #violation: Violation | undefined;

  constructor(node: SimulatedNode, model: Model, clock: Clock) {
    this.#node = node;
    this.#clock = clock;
    this.watchCheckers = [
      new WatchChecker(deploymentKind, node, model, clock, (type, object) => this.#onDeployment(type, object)),
      new WatchChecker(replicaSetKind, node, model, clock, (type, object) => this.#onReplicaSet(type, object)),
      new WatchChecker(podKind, node, model, clock, (type, object) => this.#onPod(type, object)),
    ];
    node.docker.listen((event) => {
      if (event !== "disconnected" && event.type === "started") this.#checkNoDuplicateContainers();
    });
  }

  /** Throws the first violation found so far. */
  check(): void {
    if (this.#violation) throw this.#violation;
  }

  #report(message: string): void {
    this.#violation ??= new Violation("correctness", message);
  }

  #onDeployment(type: string, { metadata, spec, status }: Observed<Deployment>): void {
    const replicas = spec.replicas ?? 1;
    const isSteady =
      status.observedGeneration === metadata.generation &&
      status.replicas === replicas &&
      status.updatedReplicas === replicas;
    const maxPods = replicas + surgeOf(spec.strategy?.rollingUpdate?.maxSurge ?? "25%", replicas);
    this.#recordLimit(metadata.uid, maxPods, isSteady || type === "ADDED");
  }

  #onReplicaSet(type: string, { metadata, spec, status }: Observed<ReplicaSet>): void {
    const owner = metadata.ownerReferences?.find(({ controller }) => controller);
    if (owner === undefined) return;
    const replicas = spec?.replicas ?? 1;
    const previousReplicas = this.#replicaSets.get(metadata.uid)?.replicas ?? 0;
    const isSteady = status?.observedGeneration === metadata.generation && status?.replicas === replicas;
    this.#recordLimit(metadata.uid, replicas, isSteady || type === "ADDED");
    if (type === "DELETED") this.#replicaSets.delete(metadata.uid);
    else this.#replicaSets.set(metadata.uid, { name: metadata.name, deployment: owner.uid, replicas });
    if (type === "DELETED" || replicas <= previousReplicas) return;
    // Add up the ReplicaSets' desired sizes instead of counting pods, because that is how Kubernetes applies maxSurge.
    let desiredPods = 0;
    for (const { deployment, replicas: size } of this.#replicaSets.values())
      if (deployment === owner.uid) desiredPods += size;
    this.#checkCountLater(
      owner.uid,
      desiredPods,
      `With ${metadata.name} the pods that its Deployment's ReplicaSets want`,
    );
  }

  #onPod(type: string, { metadata, status }: Observed<Pod>): void {
    const owner = metadata.ownerReferences?.find(({ controller }) => controller);
    const isFinished = status.phase === "Failed" || status.phase === "Succeeded";
    if (type === "DELETED" || metadata.deletionTimestamp !== undefined || isFinished || owner === undefined) {
      this.#activePods.delete(metadata.uid);
      return;
    }
    const isNew = !this.#activePods.has(metadata.uid);
    this.#activePods.set(metadata.uid, owner.uid);
    if (!isNew) return;
    let count = 0;
    for (const replicaSetUid of this.#activePods.values()) if (replicaSetUid === owner.uid) count++;
    this.#checkCountLater(owner.uid, count, `With ${metadata.name} the pods of its ReplicaSet`);
  }

  /**
   * Records a maximum pod count, and drops the limits from before the object was last steady. Old limits are retained a
   * little longer, because the watches catch up at different speeds after a restart.
   */
  #recordLimit(uid: string, max: number, isSteady: boolean): void {
    const atMs = this.#clock.monotonicMs();
    const history = this.#limitHistories.get(uid) ?? [];
    const from = history.findLastIndex((entry) => entry.isSteady && entry.atMs < atMs - 2 * maxWatchLagMs);
    this.#limitHistories.set(uid, [...history.slice(Math.max(0, from)), { atMs, max, isSteady }]);
  }

  /**
   * Checks a pod count against the object's limits after a delay. The delay is needed because the watch event that
   * raises the limit may arrive after the event that raised the count.
   */
  #checkCountLater(uid: string, count: number, description: string): void {
    this.#clock.schedule(maxWatchLagMs, () => {
      const history = this.#limitHistories.get(uid);
      if (history === undefined) return;
      const max = Math.max(...history.map((entry) => entry.max));
      if (count > max) this.#report(`${description} are ${count}, but ${max} are allowed`);
    });
  }

  #checkNoDuplicateContainers(): void {
    const runningIdsByName = new Map<string, string>();
    for (const { id, config, state } of this.#node.docker.containers.values()) {
      if (state !== "running") continue;
      const name = `container ${config.name} of pod ${config.pod.name} (${config.pod.uid})`;
      const other = runningIdsByName.get(name);
      if (other !== undefined) this.#report(`The ${name} runs twice: ${other} and ${id}`);
      runningIdsByName.set(name, id);
    }
  }
}

function surgeOf(value: number | string, replicas: number): number {
  if (typeof value === "number") return value;
  return value.endsWith("%") ? Math.ceil((Number(value.slice(0, -1)) * replicas) / 100) : Number(value);
}
