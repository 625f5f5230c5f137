/** Decides which objects of a backed-up namespace are re-created, in which order and with which fields. Does no I/O. */

import { ipv6Annotation, isPublishedService } from "../../kinds/core/service/annotations.ts";
import { isRecord } from "../../lib/record.ts";
import type { BackedUpObject } from "./objects.ts";

export interface RestorableObject {
  readonly plural: string;
  readonly object: AnyRecord;
}

/** Resources that are not restored, because the cluster regenerates them or because they are quickly outdated. */
const transientResources = new Set([
  "events",
  "endpointslices",
  "leases",
  "controllerrevisions",
  "podmetrics",
  "podcertificaterequests",
]);
const autoCreatedObjects: Readonly<Record<string, string>> = {
  serviceaccounts: "default",
  configmaps: "kube-root-ca.crt",
};
/**
 * The creation order. Dependencies such as Secrets come first. LimitRanges and ResourceQuotas come last, because they
 * could block the creation of other objects.
 */
const createdFirst = ["namespaces", "serviceaccounts", "secrets", "configmaps", "persistentvolumeclaims", "services"];
const createdLast = ["pods", "limitranges", "resourcequotas"];

const jobLabels = ["controller-uid", "job-name", "batch.kubernetes.io/controller-uid", "batch.kubernetes.io/job-name"];
const volumeBindingAnnotationPattern = /^(pv\.kubernetes\.io|volume\.(beta\.)?kubernetes\.io)\//;

/**
 * Whether objects of this resource may hold generated data, such as passwords. Such objects are restored even if a
 * controller owns them, because the controller would generate new passwords that do not match the restored volume data.
 */
export const mayHoldGeneratedData = (plural: string): boolean => plural === "secrets" || plural === "configmaps";

/** Returns the objects to restore, in creation order. */
export function restorableObjects(objects: readonly BackedUpObject[]): RestorableObject[] {
  const uids = new Set(objects.map(({ object }) => asRecord(object.metadata).uid));
  const services = new Set(
    objects.filter(({ plural }) => plural === "services").map(({ object }) => asRecord(object.metadata).name),
  );
  const scaledToZeroTargets = new Set(objects.flatMap(scaledToZeroTarget));
  const isAutoscaledToZero = ({ apiVersion, kind, metadata, spec }: AnyRecord) =>
    asRecord(spec).replicas === 0 &&
    scaledToZeroTargets.has(targetKey({ apiVersion, kind, name: asRecord(metadata).name }));
  const rank = (plural: string) => {
    const createdFirstIndex = createdFirst.indexOf(plural);
    return createdFirstIndex >= 0 ? createdFirstIndex - createdFirst.length : createdLast.indexOf(plural) + 1;
  };
  return objects
    .filter(({ plural, object }) => {
      const metadata = asRecord(object.metadata);
      const owners = Array.isArray(metadata.ownerReferences) ? metadata.ownerReferences.map(asRecord) : [];
      // Skip an object if its controller will re-create it. A PersistentVolumeClaim is an exception: it is restored,
      // because a re-created claim would be empty. The claim of an ephemeral volume, which a pod owns, is still
      // skipped.
      const willBeRecreated =
        !mayHoldGeneratedData(plural) &&
        owners.some(
          ({ controller, uid, kind }) =>
            controller === true && uids.has(uid) && (plural !== "persistentvolumeclaims" || kind === "Pod"),
        );
      const belongsToService = plural === "endpoints" && services.has(metadata.name);
      const isTerminating = metadata.deletionTimestamp !== undefined && plural !== "namespaces";
      return !(
        willBeRecreated ||
        belongsToService ||
        isTerminating ||
        transientResources.has(plural) ||
        autoCreatedObjects[plural] === metadata.name ||
        hasFinished(plural, asRecord(object.status))
      );
    })
    .map(({ plural, object }) => ({
      plural,
      object: withoutClusterState(plural, isAutoscaledToZero(object) ? withOneReplica(object) : object),
    }))
    .sort((a, b) => rank(a.plural) - rank(b.plural));
}

/**
 * If the object is an autoscaler that has scaled its target to zero, returns the target's key. Otherwise returns [].
 */
function scaledToZeroTarget({ plural, object: { spec, status } }: BackedUpObject): string[] {
  const { conditions } = asRecord(status);
  if (plural !== "horizontalpodautoscalers" || !Array.isArray(conditions)) return [];
  const isAtZero = conditions.map(asRecord).some(({ type, status }) => type === "ScaledToZero" && status === "True");
  return isAtZero ? [targetKey(asRecord(asRecord(spec).scaleTargetRef))] : [];
}

function targetKey({ apiVersion, kind, name }: AnyRecord): string {
  const [, group = ""] = String(apiVersion).split("/").reverse();
  return `${group}/${kind}/${name}`;
}

/**
 * Gives one replica to a workload that an autoscaler had scaled to zero. A restore drops the autoscaler's status,
 * including its ScaledToZero condition. If the workload still had zero replicas, the autoscaler would assume that a
 * user had paused it, and would never scale it up.
 */
const withOneReplica = (object: AnyRecord): AnyRecord => ({
  ...object,
  spec: { ...asRecord(object.spec), replicas: 1 },
});

/** Whether a pod or Job has finished. Finished pods and Jobs are not restored, because they would run again. */
function hasFinished(plural: string, { phase, conditions }: AnyRecord): boolean {
  if (plural === "pods") return phase === "Succeeded" || phase === "Failed";
  if (plural !== "jobs" || !Array.isArray(conditions)) return false;
  return conditions
    .map(asRecord)
    .some(({ type, status }) => status === "True" && (type === "Complete" || type === "Failed"));
}

export type AnyRecord = Readonly<Record<string, unknown>>;
const asRecord = (value: unknown): AnyRecord => (isRecord(value) ? value : {});

function without(value: unknown, ...names: readonly string[]): Record<string, unknown> {
  return Object.fromEntries(Object.entries(asRecord(value)).filter(([name]) => !names.includes(name)));
}

/**
 * Removes the fields that the cluster assigned, such as the UID, the status, a pod's node and a claim's volume. The
 * caller decides which volume a restored claim is bound to.
 */
function withoutClusterState(plural: string, object: AnyRecord): AnyRecord {
  const { name, namespace, labels, annotations, finalizers } = asRecord(object.metadata);
  const metadata = { name, namespace, labels, annotations, finalizers };
  const base = { ...without(object, "status"), metadata };
  const { spec } = object;
  switch (plural) {
    case "namespaces":
      return { ...without(base, "spec"), metadata: { name, labels, annotations } };
    case "services":
      // The API would take it for a new Service, and open its ports for IPv6.
      if (!isPublishedService(object)) return base;
      return {
        ...base,
        metadata: { ...metadata, annotations: { [ipv6Annotation]: "false", ...asRecord(annotations) } },
      };
    case "pods":
      return { ...base, spec: without(spec, "nodeName") };
    case "persistentvolumeclaims": {
      const keptAnnotations = Object.entries(asRecord(annotations)).filter(
        ([key]) => !volumeBindingAnnotationPattern.test(key),
      );
      const newMetadata = { name, namespace, labels, annotations: Object.fromEntries(keptAnnotations) };
      return { ...base, metadata: newMetadata, spec: without(spec, "volumeName") };
    }
    case "secrets": {
      if (object.type !== "kubernetes.io/service-account-token") return base;
      // Drop the old UID and token, because the restored ServiceAccount has a new UID. The token controller fills in
      // both again.
      const newMetadata = { ...metadata, annotations: without(annotations, "kubernetes.io/service-account.uid") };
      return { ...without(base, "data"), metadata: newMetadata };
    }
    case "jobs": {
      const { manualSelector, template } = asRecord(spec);
      if (manualSelector === true) return base;
      const { metadata: templateMetadata, ...templateFields } = asRecord(template);
      const podLabels = without(asRecord(templateMetadata).labels, ...jobLabels);
      return {
        ...base,
        metadata: { ...metadata, labels: without(labels, ...jobLabels) },
        spec: {
          ...without(spec, "selector"),
          template: { ...templateFields, metadata: { ...asRecord(templateMetadata), labels: podLabels } },
        },
      };
    }
    default:
      return base;
  }
}

/** A Service's spec without its cluster IPs and node ports. */
export function withoutAllocatedAddresses(spec: unknown): AnyRecord {
  if (!isRecord(spec)) return {};
  const { clusterIP: _ip, clusterIPs: _ips, healthCheckNodePort: _port, ports, ...specFields } = spec;
  const portsWithoutNodePort = Array.isArray(ports)
    ? ports.map((port: unknown) => {
        if (!isRecord(port)) return port;
        const { nodePort: _, ...others } = port;
        return others;
      })
    : ports;
  return { ...specFields, ports: portsWithoutNodePort };
}
