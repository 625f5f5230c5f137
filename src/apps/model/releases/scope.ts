/**
 * Limits which objects a release (a stored deploy) may contain. Any user with the namespace's `edit` role can modify a
 * stored release, and a rollback then applies it. To prevent privilege escalation, a release may contain only objects
 * that the `edit` role can write.
 */

import { limitsPolicyName } from "../../../wherry_api/access/names.ts";
import { DeployError } from "../api/context.ts";
import type { ObjectRef } from "../objects/manifest.ts";
import { type Manifest, refOf } from "../objects/manifest.ts";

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

/** An app's limits are a NetworkPolicy, but only an administrator can write that one. */
export const isAllowedInRelease = (namespace: string, object: ObjectRef): boolean =>
  object.namespace === namespace &&
  editableKinds.get(object.apiVersion)?.includes(object.kind) === true &&
  !(object.kind === "NetworkPolicy" && object.name === limitsPolicyName);

/** Returns a string such as "Deployment/web". */
export const kindAndName = ({ kind, name }: Pick<ObjectRef, "kind" | "name">): string => `${kind}/${name}`;

/** Returns an object that saved files may not define. The app's own Namespace is allowed, but never applied. */
export const findOutOfScope = (namespace: string, objects: readonly ObjectRef[]): ObjectRef | undefined =>
  objects.find((one) => !isAllowedInRelease(namespace, one) && !(one.kind === "Namespace" && one.name === namespace));

export function requireEditorsScope({ namespace, manifests }: { namespace: string; manifests: readonly Manifest[] }) {
  const outOfScope = findOutOfScope(namespace, manifests.map(refOf));
  if (outOfScope !== undefined)
    throw new DeployError(
      `${kindAndName(outOfScope)} cannot be deployed from saved files, because editors of the namespace ${namespace} can change those files. Review the files, and deploy them as new files`,
    );
}
