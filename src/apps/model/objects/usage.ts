/**
 * Finds relationships between a workload and other objects: the objects it uses, the objects that select it, and the
 * objects it owns. Accepts manifests and live objects.
 */

import type { AnyObject } from "../../../client/rest/object.ts";
import { podReferences } from "../../../kinds/core/pod/references.ts";
import type { PodSpec } from "../../../kinds/core/pod/spec.ts";
import { writableStoragePaths } from "../../../kinds/core/pod/writable_data.ts";
import { matchesMap, matchesSelector } from "../../../kinds/meta/label_selector.ts";
import type { DeepReadonly } from "../../../kinds/schema.ts";
import { fieldOf, isRecord, listAt } from "../../../lib/record.ts";
import { scheduledForLabel } from "../../../wherry_api/deploy/compose_label.ts";
import { composeProjectLabel, imageVolumeOf } from "../../../wherry_api/storage/image_volumes.ts";
import { dependsOnAnnotation } from "../../compose/service/context.ts";
import { ingressRulesOf, ownersOf, rulePathsOf } from "./fields.ts";

export interface PodTemplate {
  readonly labels: Readonly<Record<string, string>>;
  readonly spec: DeepReadonly<PodSpec>;
}

const templatePaths: Readonly<Record<string, readonly string[]>> = {
  Pod: [],
  CronJob: ["spec", "jobTemplate", "spec", "template"],
  ...Object.fromEntries(
    ["Deployment", "DaemonSet", "StatefulSet", "ReplicaSet", "ReplicationController", "Job"].map((kind) => [
      kind,
      ["spec", "template"],
    ]),
  ),
};

/** Returns the labels and spec of the object's pods, or undefined if the object is not a pod or a workload. */
export function podTemplateOf(object: AnyObject): PodTemplate | undefined {
  const kind = object.kind ?? "";
  const template = Object.hasOwn(templatePaths, kind) ? fieldOf(object, ...(templatePaths[kind] ?? [])) : undefined;
  const labels = fieldOf(template, "metadata", "labels") ?? {};
  const spec = fieldOf(template, "spec");
  // The cast is safe, because the server rejects a manifest whose fields have the wrong types.
  return Array.isArray(fieldOf(spec, "containers")) ? ({ labels, spec } as PodTemplate) : undefined;
}

/** Returns keys that identify the volumes the object's pods can write to. Compare them with `storagePathsOverlap`. */
export function writableVolumeKeys(object: AnyObject): string[] {
  const template = podTemplateOf(object);
  return template === undefined ? [] : writableStoragePaths(template.spec);
}

const nameOf = (object: AnyObject) => object.metadata?.name ?? "";

/**
 * Whether both objects are in the same namespace. An object converted from Compose has no namespace yet, so it matches
 * every namespace.
 */
const isInSameNamespace = ({ metadata: a }: AnyObject, { metadata: b }: AnyObject) =>
  a?.namespace === undefined || b?.namespace === undefined || a.namespace === b.namespace;

/**
 * Whether `consumer` (a workload, Ingress or ServiceAccount) references `object`, which is a Secret, ConfigMap,
 * PVC or ServiceAccount.
 */
export function referencesObject(consumer: AnyObject, object: AnyObject): boolean {
  if (!isInSameNamespace(consumer, object)) return false;
  const name = nameOf(object);
  const template = podTemplateOf(consumer);
  if (template === undefined) return object.kind === "Secret" && secretsOf(consumer).includes(name);
  const { secrets, configMaps, claims, serviceAccount } = podReferences(
    normalizeLists(template.spec),
    nameOf(consumer),
  );
  switch (object.kind) {
    case "Secret":
      return secrets.has(name);
    case "ConfigMap":
      return configMaps.has(name);
    case "ServiceAccount":
      return serviceAccount === name;
    case "PersistentVolumeClaim":
      return claims.has(name) || isImplicitClaimOf(object, consumer);
    default:
      return false;
  }
}

const listFields = /^(containers|initContainers|ephemeralContainers|env|envFrom|imagePullSecrets|volumes|sources)$/;

/**
 * Makes sure that each list field is an array of objects. An unvalidated manifest may have other values there: for
 * example, an empty `env:` is parsed as null.
 */
function normalizeLists<T>(value: T): T {
  if (!isRecord(value)) return value;
  const fields = Object.entries(value).map(([key, inner]) => [
    key,
    listFields.test(key) ? [inner].flat().filter(isRecord).map(normalizeLists) : normalizeLists(inner ?? undefined),
  ]);
  return Object.fromEntries(fields);
}

/**
 * Whether the selector matches the labels. An invalid selector matches nothing; the server-side dry run reports it
 * later.
 */
function matches(selector: Selector, labels: PodTemplate["labels"]): boolean {
  try {
    return matchesSelector(selector, labels);
  } catch {
    return false;
  }
}

function secretsOf(consumer: AnyObject): unknown[] {
  if (consumer.kind === "ServiceAccount")
    return listAt(consumer, "imagePullSecrets").map((one) => fieldOf(one, "name"));
  if (consumer.kind !== "Ingress") return [];
  const annotationSecrets = Object.entries(consumer.metadata?.annotations ?? {})
    .filter(([key]) => key.endsWith("-secret"))
    .map(([, value]) => value.replace(/^.*\//, ""));
  return [...listAt(consumer, "spec", "tls").map((one) => fieldOf(one, "secretName")), ...annotationSecrets];
}

/**
 * Whether the PVC belongs to the workload without appearing in its pod template. This is the case for a StatefulSet's
 * PVCs, and for the PVCs that Wherry creates for an image's VOLUME paths.
 */
function isImplicitClaimOf(claim: AnyObject, workload: AnyObject): boolean {
  const volume = imageVolumeOf(claim);
  if (volume !== undefined)
    return volume.service === nameOf(workload) && volume.project === workload.metadata?.labels?.[composeProjectLabel];
  return listAt(workload, "spec", "volumeClaimTemplates").some(
    (one) => nameOf(claim).replace(/-\d+$/, "") === `${fieldOf(one, "metadata", "name")}-${nameOf(workload)}`,
  );
}

type Selector = Parameters<typeof matchesSelector>[0];

/** Whether the Service, NetworkPolicy, PodDisruptionBudget or autoscaler `object` applies to the workload's pods. */
export function selects(object: AnyObject, workload: AnyObject): boolean {
  const labels = isInSameNamespace(object, workload) ? podTemplateOf(workload)?.labels : undefined;
  if (labels === undefined) return false;
  const field = (...path: readonly string[]) => fieldOf(object, "spec", ...path);
  // The casts are safe, because the server rejects a manifest whose fields have the wrong types.
  switch (object.kind) {
    case "Service": {
      const selector = (field("selector") ?? {}) as PodTemplate["labels"];
      return Object.keys(selector).length > 0 && matchesMap(selector, labels);
    }
    case "NetworkPolicy":
      return matches((field("podSelector") ?? {}) as Selector, labels);
    case "PodDisruptionBudget":
      return matches((field("selector") ?? undefined) as Selector, labels);
    case "HorizontalPodAutoscaler":
      return field("scaleTargetRef", "kind") === workload.kind && field("scaleTargetRef", "name") === nameOf(workload);
    default:
      return false;
  }
}

/** The names of the Services that an Ingress or a Gateway route leads to in its own namespace. */
export function backendNames(ingress: AnyObject): string[] {
  if (ingress.kind?.endsWith("Route"))
    return listAt(ingress, "spec", "rules")
      .flatMap((rule) => listAt(rule, "backendRefs"))
      .filter((one) => (fieldOf(one, "kind") ?? "Service") === "Service")
      .filter((one) => [undefined, ingress.metadata?.namespace].some((name) => name === fieldOf(one, "namespace")))
      .map((one) => String(fieldOf(one, "name")));
  const paths = ingressRulesOf(ingress).flatMap(rulePathsOf);
  return [fieldOf(ingress, "spec", "defaultBackend"), ...paths.map((path) => path.backend)]
    .map((backend) => fieldOf(backend, "service", "name"))
    .filter((name) => typeof name === "string");
}

/** Returns the workload of the service whose scheduled commands the object is for. */
export const scheduledFor = (object: AnyObject): string | undefined => object.metadata?.labels?.[scheduledForLabel];

/**
 * Whether `object`, from a Compose project, belongs to the workload. That is the case if the object:
 * - is the workload itself,
 * - is for its scheduled commands,
 * - selects the workload's pods or routes to them, or
 * - is used by the workload's pods.
 */
export function belongsTo(object: AnyObject, workload: AnyObject): boolean {
  if (scheduledFor(object) !== undefined) return scheduledFor(object) === nameOf(workload);
  if (object.kind === "Ingress") return backendNames(object).includes(nameOf(workload));
  if (podTemplateOf(object) !== undefined) return nameOf(object) === nameOf(workload);
  return selects(object, workload) || referencesObject(workload, object);
}

export const belongsToAny = (object: AnyObject, workloads: readonly AnyObject[]): boolean =>
  workloads.some((workload) => belongsTo(object, workload));

/** Whether `owner` owns `object`, either directly or through a Deployment's ReplicaSet. */
export function isOwnedBy(object: AnyObject, owner: AnyObject): boolean {
  const replicaSetName = `${nameOf(owner)}-${object.metadata?.labels?.["pod-template-hash"]}`;
  return ownersOf(object).some((reference) =>
    reference.kind === "ReplicaSet" && owner.kind === "Deployment"
      ? reference.name === replicaSetName && isInSameNamespace(object, owner)
      : reference.uid === owner.metadata?.uid,
  );
}

/** Returns the `depends_on` conditions of a Compose workload, keyed by the dependency's name. */
export function dependenciesOf(workload: AnyObject): Readonly<Record<string, string>> {
  try {
    const needs: unknown = JSON.parse(workload.metadata?.annotations?.[dependsOnAnnotation] ?? "{}");
    return Object.fromEntries(
      Object.entries(isRecord(needs) ? needs : {}).map(([name, condition]) => [name, String(condition)]),
    );
  } catch {
    return {}; // The JSON may be invalid, because users can edit the annotation.
  }
}
