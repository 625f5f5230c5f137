/**
 * Limits a release to what the editors of its namespace can write themselves, because they can also write the release.
 */
import type { ObjectRef } from "../manifest.ts";

/** The kinds of the `edit` role that a deployment can have, by API version. */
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

/** Such as "Deployment/web". */
export const titleOfObject = ({ kind, name }: Pick<ObjectRef, "kind" | "name">): string => `${kind}/${name}`;
