/** The setting `failover` only marks an app's objects. The planner and the leader do the rest (../plan/failover.ts). */
import type { AnyObject } from "../../../client/rest/object.ts";
import { failoverAnnotation, hasFailoverMark } from "../../../wherry_api/deploy/failover.ts";

export function withFailoverMark<T extends Pick<AnyObject, "kind" | "metadata">>(object: T, isOn: boolean): T {
  if (hasFailoverMark(object) === isOn || !/^(Deployment|PersistentVolumeClaim)$/.test(object.kind ?? ""))
    return object;
  const { annotations: before, ...metadata } = object.metadata ?? {};
  const { [failoverAnnotation]: _, ...others } = before ?? {};
  const annotations = isOn ? { ...others, [failoverAnnotation]: "true" } : others;
  return { ...object, metadata: Object.keys(annotations).length === 0 ? metadata : { ...metadata, annotations } };
}
