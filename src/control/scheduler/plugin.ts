import type { Node } from "../../kinds/core/node.ts";
import type { Observed } from "../../kinds/kind.ts";
import type { ControlContext } from "../context.ts";
import type { ObservedPod } from "../pod_state.ts";
import type { NodeView } from "./node_view.ts";

export interface FilterFailure {
  /** Kubernetes' reason texts, which are counted in the message that users see. */
  readonly reasons: readonly string[];
  /** Removing pods from the node could help. */
  readonly resolvable: boolean;
}

/** Why the pod that a rule was prepared for cannot run on the node; undefined: it can, as far as this rule goes. */
export type NodeCheck = (view: NodeView) => FilterFailure | undefined;

/** What became of a node, or of a pod that takes room on one: it came (nothing before), changed, or went (nothing now). */
export type ClusterChange =
  | { readonly what: "node"; readonly before: Observed<Node> | undefined; readonly now: Observed<Node> | undefined }
  | { readonly what: "pod"; readonly before: ObservedPod | undefined; readonly now: ObservedPod | undefined };

/**
 * One rule about where a pod may run, and what must be done before it may. What it may assume:
 * - One pod is looked at at a time. `prepare` is called first, then its check for some of the nodes, then `reserve` for the chosen one.
 * - `prepare` is also called with pods taken away in thought, to learn whether that would help: it changes nothing.
 */
export interface SchedulerPlugin {
  /** Kubernetes' name of it: "VolumeBinding". */
  readonly name: string;
  /**
   * Looks at the pod and at all nodes once. undefined: the rule says nothing about this pod. `refusal`: no node will do whatever it is
   * like; the words stand in the pod's condition after "0/3 nodes are available: ".
   */
  prepare(pod: ObservedPod, nodes: readonly NodeView[]): NodeCheck | { readonly refusal: string } | undefined;
  /**
   * Whether a pod that this rule refused may have a node now. Once too often costs an attempt, once too seldom leaves the pod waiting for
   * five minutes. Without it every change of a node and every pod that goes may help. What else does, `retry` says.
   */
  mayHelp?(pod: ObservedPod, change: ClusterChange): boolean;
  /** The pod gets this node. Done at once, so that the next pod sees what this one takes. undefined: there is nothing to do. */
  reserve?(pod: ObservedPod, nodeName: string): Reservation | undefined;
}

export interface Reservation {
  /**
   * What must be true on the server before the pod is bound; other pods are scheduled meanwhile. When it rejects, the pod is tried again
   * later, and the error's words are in its event.
   */
  preBind?(signal: AbortSignal): Promise<void>;
  /** The pod does not get the node after all, or `preBind` failed. */
  release(): void;
}

/** What a plugin is made with. Informers that it asks for are there, with their first list, before the first pod is looked at. */
export interface PluginHost extends ControlContext {
  /** Retries the pods that this plugin rejected and that match `concerns`. `atOnce` skips their backoff. */
  retry(concerns?: (pod: ObservedPod) => boolean, options?: { readonly atOnce?: boolean }): void;
}

export type PluginFactory = (host: PluginHost) => SchedulerPlugin;
