/** Helpers for reading workload fields during deploy planning. They accept manifests and live objects. */

import type { AnyObject } from "../../../client/rest/object.ts";
import { fieldOf } from "../../../lib/record.ts";
import { composeProjectLabel } from "../../../wherry_api/deploy/compose_label.ts";
import { ownersOf } from "./fields.ts";
import type { LiveObject } from "./manifest.ts";
import { keyOf, refOf, type Target } from "./manifest.ts";
import { isFinished, isStopped } from "./stopped.ts";
import { podTemplateOf, scheduledFor } from "./usage.ts";

export const targetKey = (target: Target): string => keyOf(refOf(target));
export const projectOf = ({ object }: LiveObject): string | undefined => object.metadata?.labels?.[composeProjectLabel];
export const isKind = ({ kind }: Target, ...kinds: readonly string[]): boolean => kinds.includes(kind.kind);
/** Whether a Compose service can run as this kind. Accepts any value with a `kind` string. */
export const isComposeWorkloadKind = ({ kind = "" }: { readonly kind?: string | undefined }): boolean =>
  ["Deployment", "DaemonSet", "Job"].includes(kind);

export function findByKindAndName<T extends Target>(
  objects: readonly T[],
  kind: string,
  namespace: string | undefined,
  name: string | undefined,
): T | undefined {
  return objects.find((one) => one.name === name && one.kind.kind === kind && one.namespace === namespace);
}

/**
 * Whether the object is a top-level workload: it runs pods, and is not a ReplicaSet, Job or pod owned by another
 * object, or a scheduled command of a service.
 */
export function isTopLevelWorkload(one: LiveObject): boolean {
  if (podTemplateOf(one.object) === undefined || scheduledFor(one.object) !== undefined) return false;
  return !isKind(one, "Pod", "ReplicaSet", "Job") || ownersOf(one.object).length === 0;
}

/**
 * Whether the object is a service of the Compose project. Bare pods, such as those from `compose run`, are not
 * services.
 */
export const isServiceOf = (project: string | undefined, one: LiveObject): boolean =>
  project !== undefined && projectOf(one) === project && isComposeWorkloadKind(one.kind);

export function containersOf(object: AnyObject) {
  const { initContainers, containers } = podTemplateOf(object)?.spec ?? {};
  // Skip malformed containers, because a manifest has not been validated yet.
  return [initContainers ?? [], containers ?? []].flat().filter((one) => typeof one?.name === "string");
}
export type Container = ReturnType<typeof containersOf>[number];

export const hostnameLabel = "kubernetes.io/hostname";

export const replicasOf = (object: AnyObject): number =>
  Number(fieldOf(object, "spec", "replicas") ?? fieldOf(object, "spec", "parallelism") ?? 1);

/** Whether the workload is meant to be running: it is not stopped, finished or being deleted. */
export function isActive({ object }: LiveObject): boolean {
  return !object.metadata?.deletionTimestamp && !isFinished(object) && !isStopped(object);
}
