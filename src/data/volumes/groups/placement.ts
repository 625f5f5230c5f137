/**
 * Checks whether a volume group's workloads could run on another node after the volumes have moved there. A group is a
 * set of volumes that must be on the same node. The check uses the scheduler's filter plugins.
 */
import type { Client } from "../../../client/client.ts";
import { syncedOrAborted } from "../../../client/controller.ts";
import type { Informer } from "../../../client/informer.ts";
import { Informers } from "../../../client/informers.ts";
import type { Group } from "../../../cluster/inventory/inventory.ts";
import type { Workload } from "../../../cluster/inventory/workloads.ts";
import { isPodActive, type ObservedPod } from "../../../control/pod_state.ts";
import { runFiltersOnNode } from "../../../control/scheduler/filter.ts";
import { type NodeView, nodeView, withoutPods, withPod } from "../../../control/scheduler/node_view.ts";
import type { SchedulerPlugin } from "../../../control/scheduler/plugin.ts";
import { plugins } from "../../../control/scheduler/plugins.ts";
import { claimNameOf } from "../../../control/storage/pod_claims.ts";
import { abortAfter, type Clock } from "../../../env/clock.ts";
import type { Log } from "../../../env/log.ts";
import type { Random } from "../../../env/random.ts";
import { deploymentKind } from "../../../kinds/apps/deployment.ts";
import { statefulSetKind } from "../../../kinds/apps/stateful_set.ts";
import { type Node, nodeKind } from "../../../kinds/core/node.ts";
import { persistentVolumeKind } from "../../../kinds/core/persistent_volume.ts";
import { type PersistentVolumeClaim, persistentVolumeClaimKind } from "../../../kinds/core/persistent_volume_claim.ts";
import { type Pod, podKind } from "../../../kinds/core/pod.ts";
import type { Observed } from "../../../kinds/kind.ts";
import { StatusError } from "../../../kinds/meta/status_error.ts";
import { type ClusterObjects, expectedPods } from "./expected_pods.ts";

type GroupContents = Pick<Group, "items" | "workloads">;

export interface PlacementOptions {
  /** Evaluates the node as if it were not cordoned. */
  readonly ignoreCordon?: boolean;
}

/** A stub random source. The filter plugins use no randomness, and informers use it only for retry jitter. */
const noRandom: Random = { bytes: (length) => new Uint8Array(length), fraction: () => 0 };

function warningLog(warn: Log["warn"]): Log {
  const log: Log = { debug: () => undefined, info: () => undefined, warn, error: warn, with: () => log };
  return log;
}

export class PlacementChecker {
  readonly #nodes: Informer<Node>;
  readonly #pods: Informer<Pod>;
  readonly #claims: Informer<PersistentVolumeClaim>;
  readonly #objects: () => ClusterObjects;
  readonly #plugins: readonly SchedulerPlugin[];

  /** Call `whyUnschedulable` only after the informers have synced. */
  constructor(context: { readonly client: Client; readonly informers: Informers; readonly clock: Clock }) {
    const { informers } = context;
    this.#nodes = informers.of(nodeKind);
    this.#pods = informers.of(podKind);
    this.#claims = informers.of(persistentVolumeClaimKind);
    const volumes = informers.of(persistentVolumeKind);
    const deployments = informers.of(deploymentKind);
    const statefulSets = informers.of(statefulSetKind);
    this.#objects = () => ({
      nodes: this.#nodes.list(),
      pods: this.#pods.list(),
      claims: this.#claims.list(),
      volumes: volumes.list(),
      deployments: deployments.list(),
      statefulSets: statefulSets.list(),
    });
    const pluginContext = { ...context, random: noRandom, log: warningLog(() => undefined), retry: () => undefined };
    this.#plugins = plugins.map((create) => create(pluginContext));
  }

  /** Returns why a workload could not run on the node, or undefined if all workloads could. */
  whyUnschedulable(
    group: GroupContents,
    nodeName: string,
    { ignoreCordon = false }: PlacementOptions = {},
  ): string | undefined {
    const groupPodUids = new Set(group.workloads.map(({ pod }) => pod?.metadata.uid));
    const otherPods = this.#pods.list().filter((pod) => isPodActive(pod) && !groupPodUids.has(pod.metadata.uid));
    const byNode = Map.groupBy(otherPods, ({ spec }) => spec.nodeName);
    const views = this.#nodes.list().map((node) => {
      const { name } = node.metadata;
      return nodeView(ignoreCordon && name === nodeName ? uncordoned(node) : node, byNode.get(name) ?? []);
    });
    let target = views.find(({ node }) => node.metadata.name === nodeName && !node.metadata.deletionTimestamp);
    if (target === undefined) return `there is no node ${nodeName}`;
    const otherNodes = views.filter((view) => view !== target);
    const volumes = group.items.flatMap(({ volume }) => volume ?? []);
    // Reserve capacity for other workloads that are expected to move to this node.
    const arrivingWorkloads = expectedPods(this.#objects(), volumes, nodeName).filter(
      (other) => !group.workloads.some(({ namespace, name }) => namespace === other.namespace && name === other.name),
    );
    const podCountBefore = target.pods.length;
    for (const workload of withoutReplacedPods(arrivingWorkloads)) {
      const pod = this.#podFor(workload, workload.movingClaims);
      if (filterFailureReason(pod, target, otherNodes, this.#plugins) !== undefined) continue;
      target = withPod(target, pod);
    }
    const hasArrivals = target.pods.length > podCountBefore;
    const movingClaims = group.items.flatMap(({ claim }) => claim?.metadata.name ?? []);
    // Wherry creates an "image volume" (a Docker volume) for each VOLUME instruction in a Compose service's image. The
    // ComposeImageVolumes plugin would reject every node except the one that currently stores these volumes. Skip that
    // plugin, because the volumes will move to the target node with the group.
    const hasImageVolumes = group.items.some(({ kind }) => kind === "image-volume");
    const filterPlugins = this.#plugins.filter(({ name }) => !hasImageVolumes || name !== "ComposeImageVolumes");
    // Place the workloads in several rounds. A workload with a pod affinity may fit only after another workload has
    // been placed. Give up if a round places nothing.
    for (let unplaced = withoutReplacedPods(group.workloads); unplaced.length > 0;) {
      const failed: { readonly workload: Workload; readonly reason: string }[] = [];
      for (const workload of unplaced) {
        const pod = this.#podFor(workload, movingClaims);
        const reason =
          nodeNameConflict(workload, nodeName) ?? filterFailureReason(pod, target, otherNodes, filterPlugins);
        if (reason !== undefined) failed.push({ workload, reason });
        // An idle workload, such as a Deployment that is scaled to zero, takes up no capacity.
        else if (!workload.isIdle) target = withPod(target, pod);
      }
      const [first] = failed;
      const note = hasArrivals && first?.reason.includes("Insufficient") ? ", beside the others that move there" : "";
      if (first !== undefined && failed.length === unplaced.length)
        return `${first.workload.name} cannot run on node ${nodeName}: ${first.reason}${note}`;
      unplaced = failed.map(({ workload }) => workload);
    }
    return undefined;
  }

  /**
   * Builds the pod that the workload would create after the move, as input for the scheduler's filters. The pod omits
   * `movingClaims` and unbound claims, so that they do not restrict the choice of node.
   */
  #podFor({ namespace, name, labels, annotations, spec, pod }: Workload, movingClaims: readonly string[]): ObservedPod {
    const podName = pod?.metadata.name ?? name.slice(name.indexOf("/") + 1);
    const volumes = (spec.volumes ?? []).filter((volume) => {
      const claim = claimNameOf(podName, volume);
      if (claim === undefined) return true;
      if (volume.ephemeral !== undefined || movingClaims.includes(claim)) return false;
      return this.#claims.get(namespace, claim)?.status.phase === "Bound";
    });
    // Default the requests to the limits, as the API server does for a pod but not for a template.
    const containers = spec.containers.map(({ resources, ...container }) => ({
      ...container,
      resources: { ...resources, requests: { ...resources?.limits, ...resources?.requests } },
    }));
    const identity = { uid: `${namespace}/${name}`, resourceVersion: "", creationTimestamp: "" };
    const metadata = { ...identity, ...pod?.metadata, namespace, name: podName, labels, annotations };
    const { nodeName: _, ...unscheduledSpec } = spec;
    // Safe cast: the filters read only the metadata and the spec.
    return {
      apiVersion: "v1",
      kind: "Pod",
      metadata,
      spec: { ...unscheduledSpec, volumes, containers },
      status: {},
    } as ObservedPod;
  }
}

/** Drops terminating pods that already have a replacement, so that each workload is counted once. */
function withoutReplacedPods<T extends Workload>(workloads: readonly T[]): T[] {
  const isTerminating = ({ pod }: Workload) => pod?.metadata.deletionTimestamp !== undefined;
  return workloads.filter(
    (one) =>
      !isTerminating(one) ||
      !workloads.some((other) => other.name === one.name && other.namespace === one.namespace && !isTerminating(other)),
  );
}

function nodeNameConflict({ templateNodeName }: Workload, nodeName: string): string | undefined {
  return templateNodeName === undefined || templateNodeName === nodeName
    ? undefined
    : `its template has nodeName: ${templateNodeName}`;
}

function filterFailureReason(
  pod: ObservedPod,
  target: NodeView,
  otherNodes: readonly NodeView[],
  filterPlugins: readonly SchedulerPlugin[],
): string | undefined {
  const failure = runFiltersOnNode(pod, target, [target, ...otherNodes], filterPlugins);
  if (failure === undefined) return undefined;
  const afterPreemption = withoutPods(target, ({ spec }) => (spec.priority ?? 0) < (pod.spec.priority ?? 0));
  const mayPreempt = failure.isResolvableByPreemption && pod.spec.preemptionPolicy !== "Never";
  if (
    mayPreempt &&
    runFiltersOnNode(pod, afterPreemption, [afterPreemption, ...otherNodes], filterPlugins) === undefined
  )
    return undefined;
  return failure.reasons.map((reason) => reason.replace(/^node\(s\) /, "the node ")).join(", ");
}

function uncordoned(node: Observed<Node>): Observed<Node> {
  const taints = (node.spec.taints ?? []).filter(({ key }) => key !== "node.kubernetes.io/unschedulable");
  return { ...node, spec: { ...node.spec, unschedulable: false, taints } };
}

const syncTimeoutMs = 30_000;

/** Returns, by node name, why the group cannot move to that node. Suitable nodes are absent from the result. */
export function unschedulableReasonsByNode(
  context: { readonly client: Client; readonly clock: Clock },
  group: GroupContents,
  nodeNames: readonly string[],
  options: PlacementOptions = {},
): Promise<Map<string, string>> {
  const entriesOf = (placement: PlacementChecker) =>
    nodeNames.flatMap((name) => {
      const reason = placement.whyUnschedulable(group, name, options);
      return reason === undefined ? [] : [[name, reason] as const];
    });
  return withPlacementChecker(context, (placement) => new Map(entriesOf(placement)));
}

/** Reads the cluster once for `check`, which must not keep the checker. */
export async function withPlacementChecker<T>(
  { client, clock }: { readonly client: Client; readonly clock: Clock },
  check: (placement: PlacementChecker) => T,
): Promise<T> {
  const stop = new AbortController();
  const timeout = abortAfter(clock, syncTimeoutMs);
  let cause = `no response within ${syncTimeoutMs / 1000}s`;
  const log = warningLog((_, fields) => {
    cause = String(fields?.error);
    if (/forbidden/i.test(cause)) stop.abort();
  });
  const informers = new Informers({ client, clock, random: noRandom, log });
  const placement = new PlacementChecker({ client, informers, clock });
  const signal = AbortSignal.any([stop.signal, timeout.signal]);
  try {
    informers.start(signal);
    await syncedOrAborted([informers.synced()], signal);
    if (signal.aborted)
      throw new StatusError(503, "ServiceUnavailable", `cannot check where the pods can run: ${cause}`);
    return check(placement);
  } finally {
    timeout.cancel();
    stop.abort();
  }
}
