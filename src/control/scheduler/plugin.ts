import type { Node } from "../../kinds/core/node.ts";
import type { Observed } from "../../kinds/kind.ts";
import type { ControlContext } from "../context.ts";
import type { ObservedPod } from "../pod_state.ts";
import type { NodeView } from "./node_view.ts";

export interface FilterFailure {
  /** The reasons, worded as in Kubernetes. The FailedScheduling message shows how many nodes failed for each reason. */
  readonly reasons: readonly string[];
  /** Whether removing pods from the node could resolve the failure. */
  readonly isResolvableByPreemption: boolean;
}

/** Checks one node for the pod that was passed to `prepare`. Returns the failure, or undefined if the node passes. */
export type NodeCheck = (view: NodeView) => FilterFailure | undefined;

/**
 * A change to a node, or to a pod on a node. `before` is undefined for an addition, and `after` is undefined for a
 * removal.
 */
export type ClusterChange =
  | { readonly kind: "node"; readonly before: Observed<Node> | undefined; readonly after: Observed<Node> | undefined }
  | { readonly kind: "pod"; readonly before: ObservedPod | undefined; readonly after: ObservedPod | undefined };

/**
 * A scheduling constraint, and any work that is needed before a pod is bound.
 * - Pods are scheduled one at a time. The scheduler calls `prepare`, runs the returned check on the nodes, and then
 *   calls `reserve` for the chosen node.
 * - `prepare` must have no side effects, because preemption also calls it with simulated nodes.
 */
export interface SchedulerPlugin {
  /** The plugin's name in Kubernetes, such as "VolumeBinding". */
  readonly name: string;
  /**
   * Called once per attempt, like Kubernetes' PreFilter. Returns the check for each node, or undefined if the plugin
   * does not apply to this pod. Returning a `rejection` rejects all nodes. Its text appears in the pod's condition
   * after "0/3 nodes are available: ".
   */
  prepare(pod: ObservedPod, nodes: readonly NodeView[]): NodeCheck | { readonly rejection: string } | undefined;
  /**
   * A queueing hint for a pod that this plugin rejected: whether the pod might fit after this change. A false positive
   * costs one attempt, but a false negative leaves the pod pending for five minutes. Without this method, the pod is
   * retried after every node change and every pod removal. To react to other kinds of objects, call `PluginHost.retry`.
   */
  mayMakeSchedulable?(pod: ObservedPod, change: ClusterChange): boolean;
  /**
   * Reserves resources on the chosen node. It is synchronous, so that the next pod sees the reservation. Returns
   * undefined if there is nothing to reserve.
   */
  reserve?(pod: ObservedPod, nodeName: string): Reservation | undefined;
}

export interface Reservation {
  /**
   * Makes the API changes that must precede binding. Runs concurrently with the scheduling of other pods. If it throws,
   * the error is reported in an event and the pod is retried later.
   */
  preBind?(signal: AbortSignal): Promise<void>;
  /** Releases the reserved resources. Called if `preBind` or the binding fails. */
  release(): void;
}

/** The dependencies of a plugin. Informers that the plugin requests are synced before the first pod is scheduled. */
export interface PluginHost extends ControlContext {
  /**
   * Retries the pods that this plugin rejected and that match the `filter` predicate. Set `skipBackoff` to skip their
   * backoff.
   */
  retry(filter?: (pod: ObservedPod) => boolean, options?: { readonly skipBackoff?: boolean }): void;
}

export type PluginFactory = (host: PluginHost) => SchedulerPlugin;
