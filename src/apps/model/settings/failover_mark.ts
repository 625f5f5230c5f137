/**
 * The setting `failover` only marks an app's objects. The planner and the leader do the rest
 * (../../plan/volumes/failover.ts).
 */
import type { AnyObject } from "../../../client/rest/object.ts";
import type { AnyKind } from "../../../kinds/kind.ts";
import { failoverAnnotation, hasFailoverMark } from "../../../wherry_api/deploy/failover.ts";

/**
 * Whether an app's live objects have failover. Old ReplicaSets and unused claims keep their mark, so claims count only
 * if the app has no Deployment.
 */
export function isFailoverOn(live: readonly { readonly kind: AnyKind; readonly object: AnyObject }[]): boolean {
  const { Deployment, PersistentVolumeClaim } = Object.groupBy(live, ({ kind }) => kind.kind);
  return (Deployment ?? PersistentVolumeClaim ?? []).some(({ object }) => hasFailoverMark(object));
}

export function withFailoverMark<T extends Pick<AnyObject, "kind" | "metadata">>(object: T, isOn: boolean): T {
  if (hasFailoverMark(object) === isOn || !/^(Deployment|PersistentVolumeClaim)$/.test(object.kind ?? ""))
    return object;
  return withAnnotation(object, failoverAnnotation, isOn ? "true" : undefined);
}

/** Removes the annotation if `value` is undefined. */
export function withAnnotation<T extends Pick<AnyObject, "metadata">>(object: T, key: string, value?: string): T {
  const { annotations: before, ...metadata } = object.metadata ?? {};
  const { [key]: _, ...others } = before ?? {};
  const annotations = value === undefined ? others : { ...others, [key]: value };
  return { ...object, metadata: Object.keys(annotations).length === 0 ? metadata : { ...metadata, annotations } };
}
