import type { Node } from "../../kinds/core/node.ts";
import type { Observed } from "../../kinds/kind.ts";
import type { ObservedPod } from "../pod_state.ts";
import { type NodeView, nodeView, withoutPods, withPod } from "./node_view.ts";

/**
 * Nodes and their pods, updated incrementally so that reading them is cheap. A pod may be assigned to a node that is
 * not known yet, or that has been deleted.
 */
export class ClusterState {
  readonly #views = new Map<string, NodeView>();
  /**
   * Each tracked pod and its node, by pod UID. `removePod` finds the pod in the node's view by identity, so `pod` must
   * be the same object as in the view.
   */
  readonly #placements = new Map<string, { readonly pod: ObservedPod; readonly nodeName: string }>();
  /** The sorted node names. Undefined if the cache must be rebuilt. */
  #sortedNames: readonly string[] | undefined;
  /** The cached result of `views`. Undefined if it must be rebuilt. */
  #sortedViews: readonly NodeView[] | undefined;

  /** The nodes that are not being deleted, sorted by name. */
  get views(): readonly NodeView[] {
    this.#sortedNames ??= [...this.#views.keys()].sort();
    this.#sortedViews ??= this.#sortedNames.flatMap((name) => {
      const view = this.#views.get(name);
      return view === undefined || view.node.metadata.deletionTimestamp !== undefined ? [] : [view];
    });
    return this.#sortedViews;
  }

  setNode(node: Observed<Node>): void {
    const { name } = node.metadata;
    const existing = this.#views.get(name);
    if (existing === undefined) this.#sortedNames = undefined;
    this.#setView(name, nodeView(node, existing?.pods ?? this.#podsOf(name)));
  }

  removeNode(name: string): void {
    this.#views.delete(name);
    this.#sortedNames = undefined;
    this.#sortedViews = undefined;
  }

  /** Adds the pod to the node's view, replacing any previous state of the pod. */
  setPod(pod: ObservedPod, nodeName: string): void {
    this.removePod(pod.metadata.uid);
    this.#placements.set(pod.metadata.uid, { pod, nodeName });
    const view = this.#views.get(nodeName);
    if (view !== undefined) this.#setView(nodeName, withPod(view, pod));
  }

  removePod(uid: string): void {
    const placement = this.#placements.get(uid);
    if (placement === undefined) return;
    this.#placements.delete(uid);
    const view = this.#views.get(placement.nodeName);
    if (view !== undefined)
      this.#setView(
        placement.nodeName,
        withoutPods(view, (pod) => pod === placement.pod),
      );
  }

  #podsOf(name: string): ObservedPod[] {
    return [...this.#placements.values()].filter(({ nodeName }) => nodeName === name).map(({ pod }) => pod);
  }

  #setView(name: string, view: NodeView): void {
    this.#views.set(name, view);
    this.#sortedViews = undefined;
  }
}
