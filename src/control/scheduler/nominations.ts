import type { ObservedPod } from "../pod_state.ts";
import type { NominatedPods } from "./filter.ts";
import { type NodeView, withPod } from "./node_view.ts";

/** Nodes that are reserved for pods while their preemption victims terminate. */
export class Nominations {
  /** The nominations, keyed by pod UID. */
  readonly #byUid = new Map<string, { readonly pod: ObservedPod; readonly nodeName: string }>();

  set(pod: ObservedPod, nodeName: string): void {
    this.#byUid.set(pod.metadata.uid, { pod, nodeName });
  }

  /** Removes a nomination. Returns the pod if it had one. */
  remove(uid: string): ObservedPod | undefined {
    const pod = this.#byUid.get(uid)?.pod;
    this.#byUid.delete(uid);
    return pod;
  }

  nodeOf({ metadata }: ObservedPod): string | undefined {
    return this.#byUid.get(metadata.uid)?.nodeName;
  }

  /** The other nominated pods of equal or higher priority, for which `pod` must leave resources free. */
  competingWith(pod: ObservedPod): NominatedPods {
    const nominated = new Map<string, ObservedPod[]>();
    for (const nomination of this.#byUid.values()) {
      if (nomination.pod.metadata.uid === pod.metadata.uid || priorityOf(nomination.pod) < priorityOf(pod)) continue;
      nominated.set(nomination.nodeName, [...(nominated.get(nomination.nodeName) ?? []), nomination.pod]);
    }
    return nominated;
  }

  /** Adds the pods from `competingWith(pod)` to the views of their nominated nodes, and returns the resulting views. */
  addToViews(views: readonly NodeView[], pod: ObservedPod): readonly NodeView[] {
    const nominated = this.competingWith(pod);
    if (nominated.size === 0) return views;
    return views.map((view) => (nominated.get(view.node.metadata.name) ?? []).reduce(withPod, view));
  }

  /** Returns the pods that are nominated to `nodeName` and have a lower priority than `pod`. */
  outrankedBy(pod: ObservedPod, nodeName: string): ObservedPod[] {
    return [...this.#byUid.values()]
      .filter((nomination) => nomination.nodeName === nodeName && priorityOf(nomination.pod) < priorityOf(pod))
      .map((nomination) => nomination.pod);
  }
}

const priorityOf = ({ spec }: ObservedPod) => spec.priority ?? 0;
