/**
 * Limits the objects in a release (a stored deploy) to those that a user with the namespace's `edit` role may write.
 * Such a user can also modify a stored release, so a rollback must not apply anything that they could not apply
 * themselves.
 */
import type { ObjectRef } from "../manifest.ts";

/** The kinds that a release may contain, by API version. The `edit` role can write all of them. */
const editableKinds: ReadonlyMap<string, readonly string[]> = new Map([
  ["v1", ["ConfigMap", "PersistentVolumeClaim", "Pod", "ReplicationController", "Secret", "Service", "ServiceAccount"]],
  ["apps/v1", ["DaemonSet", "Deployment", "ReplicaSet", "StatefulSet"]],
  ["autoscaling/v1", ["HorizontalPodAutoscaler"]],
  ["autoscaling/v2", ["HorizontalPodAutoscaler"]],
  ["batch/v1", ["CronJob", "Job"]],
  ["networking.k8s.io/v1", ["Ingress", "NetworkPolicy"]],
  ["policy/v1", ["PodDisruptionBudget"]],
]);

export const isInScope = (namespace: string, object: ObjectRef): boolean =>
  object.namespace === namespace && editableKinds.get(object.apiVersion)?.includes(object.kind) === true;

/** Returns a string such as "Deployment/web". */
export const kindAndName = ({ kind, name }: Pick<ObjectRef, "kind" | "name">): string => `${kind}/${name}`;
