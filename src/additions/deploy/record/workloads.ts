/** Reads the fields of workloads that records and plans compare. It works on manifests and on live objects. */
import type { AnyObject } from "../../../client/rest/object.ts";
import { fieldOf } from "../../../lib/record.ts";
import { composeProjectLabel } from "../../wherry_api/deploy/compose_label.ts";
import { isFinished, isStopped } from "../execute/stopped.ts";
import { keyOf, refOf, type Target } from "../manifest.ts";
import type { LiveObject } from "../plan/plan.ts";
import { podTemplateOf } from "../plan/usage.ts";

export const targetKey = (target: Target): string => keyOf(refOf(target));
export const projectOf = ({ object }: LiveObject): string | undefined => object.metadata?.labels?.[composeProjectLabel];
export const isKind = ({ kind }: Target, ...kinds: readonly string[]): boolean => kinds.includes(kind.kind);
/** Whether a Compose service can run as this kind. It takes a Target's `kind`, an ObjectRef or an object. */
export const isWorkload = ({ kind = "" }: { readonly kind?: string | undefined }): boolean =>
  ["Deployment", "DaemonSet", "Job"].includes(kind);
export const listAt = (value: unknown, ...path: readonly string[]): unknown[] => [fieldOf(value, ...path) ?? []].flat();

export function findIn<T extends Target>(
  objects: readonly T[],
  kind: string,
  namespace: string | undefined,
  name: string | undefined,
): T | undefined {
  return objects.find((one) => one.name === name && one.kind.kind === kind && one.namespace === namespace);
}

/** Whether it runs pods, and is not itself a ReplicaSet, Job or pod of another workload. */
export function isTopWorkload(one: LiveObject): boolean {
  if (podTemplateOf(one.object) === undefined) return false;
  return !isKind(one, "Pod", "ReplicaSet", "Job") || listAt(one.object, "metadata", "ownerReferences").length === 0;
}

/** A project's bare pods, such as those of `compose run`, are not its services. */
export const isServiceOf = (project: string | undefined, one: LiveObject): boolean =>
  project !== undefined && projectOf(one) === project && isWorkload(one.kind);

export function containersOf(object: AnyObject) {
  const { initContainers, containers } = podTemplateOf(object)?.spec ?? {};
  // Skip malformed containers, because a manifest has not been validated yet.
  return [initContainers ?? [], containers ?? []].flat().filter((one) => typeof one?.name === "string");
}
export type Container = ReturnType<typeof containersOf>[number];

export const hostnameLabel = "kubernetes.io/hostname";

export const replicasOf = (object: AnyObject): number =>
  Number(fieldOf(object, "spec", "replicas") ?? fieldOf(object, "spec", "parallelism") ?? 1);

/** False if it is stopped, has finished or is being deleted. */
export function isActive({ object }: LiveObject): boolean {
  return !object.metadata?.deletionTimestamp && !isFinished(object) && !isStopped(object);
}
