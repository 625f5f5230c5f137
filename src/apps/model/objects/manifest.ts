import type { AnyObject } from "../../../client/rest/object.ts";
import type { PodSpec } from "../../../kinds/core/pod/spec.ts";
import type { AnyKind } from "../../../kinds/kind.ts";
import type { DeepReadonly } from "../../../kinds/schema.ts";
import type { ExactImage } from "../../../wherry_api/deploy/exact_images.ts";

/** Identifies one Kubernetes object. */
export interface Target {
  readonly kind: AnyKind;
  /** Undefined for a cluster-scoped kind. */
  readonly namespace: string | undefined;
  readonly name: string;
}

export interface Manifest extends Target {
  /** The file's path, or "STDIN". */
  readonly source: string;
  readonly object: AnyObject;
  /** The object as it was read, before its namespace was set. */
  readonly originalObject: AnyObject;
  /** Annotations to write outside the last applied configuration, so that later applies keep them. */
  readonly addedAnnotations?: Readonly<Record<string, string>> | undefined;
  /** For an Ingress: the objects to write just before it, which close the ports that would lead around it. */
  readonly portClosers?: readonly Manifest[] | undefined;
  /** What the workload's tags stand for (images/DESIGN.md). If undefined, an apply keeps the live workload's. */
  readonly exactImages?: readonly ExactImage[] | undefined;
  /** True if this deploy has pulled the new ones already. */
  readonly hasPulledImages?: boolean | undefined;
  /** The line in `source` of each field path, such as "spec.replicas". The path "" is the object itself. */
  readonly lines?: Readonly<Record<string, number>> | undefined;
}

/**
 * The server-managed metadata fields. `get -o yaml` prints them, but they must be removed before that output can be
 * used to create an object.
 */
export const serverManagedMetadataFields: readonly string[] = [
  "managedFields",
  "resourceVersion",
  "generation",
  "uid",
  "creationTimestamp",
];

/** The JSON-serializable form of a `Target`. */
export interface ObjectRef {
  readonly apiVersion: string;
  readonly kind: string;
  readonly namespace?: string | undefined;
  readonly name: string;
}

export function refOf({ kind, namespace, name }: Target): ObjectRef {
  return { apiVersion: kind.apiVersion, kind: kind.kind, ...(namespace === undefined ? {} : { namespace }), name };
}

/** Returns a key that identifies the object regardless of its API version. */
export function keyOf({ apiVersion, kind, namespace = "", name }: ObjectRef): string {
  return [apiVersion.slice(0, Math.max(0, apiVersion.indexOf("/"))), kind, namespace, name].join("/");
}

/** The spec of a pod, or of a workload's pod template. */
export function podSpecOf(object: AnyObject): DeepReadonly<PodSpec> | undefined {
  // Safe cast: objects of these kinds were checked by the server against the published types.
  if (object.kind === "Pod") return object.spec as DeepReadonly<PodSpec>;
  const spec = object.spec as { readonly template?: { readonly spec?: DeepReadonly<PodSpec> } } | undefined;
  return spec?.template?.spec;
}

/** Returns a copy with only the `ObjectRef` fields. Extra fields, such as a UID, are dropped. */
export const pickObjectRefFields = ({ apiVersion, kind, namespace, name }: ObjectRef): ObjectRef => ({
  apiVersion,
  kind,
  namespace,
  name,
});

/** An object that was read from the cluster. `object` always includes `apiVersion` and `kind`. */
export interface LiveObject extends Target {
  readonly object: AnyObject;
}
