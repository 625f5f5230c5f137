/**
 * Rewrites the objects of a namespace that is restored under a new name, so that the copy never writes to the
 * original's storage or takes its connections. These functions do no I/O.
 */

import { lastAppliedAnnotation } from "../../../apps/model/patch/last_applied.ts";
import { recordLabel, releasesKey } from "../../../apps/model/record/keys.ts";
import { savedFilesLabel } from "../../../apps/model/record/secret_names.ts";
import { releaseLabel } from "../../../apps/model/releases/content.ts";
import { settingsForCopy } from "../../../apps/model/settings/for_copy.ts";
import { parseSettingsSecret, settingsData, settingsLabel } from "../../../apps/model/settings/saved.ts";
import type { PodSpec } from "../../../kinds/core/pod/spec.ts";
import { networksAnnotation } from "../../../kinds/core/service/annotations.ts";
import { fieldOf, isRecord, listAt } from "../../../lib/record.ts";
import { composeProjectLabel } from "../../../wherry_api/deploy/compose_label.ts";
import {
  addressesOf,
  copyOfAnnotation,
  isScheduledCommand,
  originalAddressesAnnotation,
  originalPathsAnnotation,
} from "../../../wherry_api/storage/namespace_copy.ts";
import { type AnyRecord, type RestorableObject, withoutAllocatedAddresses } from "../../backup/restored_objects.ts";
import { podSpecsOf, withMappedPodSpecs } from "./pod_specs.ts";

/** Moves an object from the namespace `from` to `to`. References to `from` are updated only in RoleBinding subjects. */
export function movedToNamespace({ plural, object }: RestorableObject, from: string, to: string): RestorableObject {
  if (from === to) return { plural, object };
  const metadata = isRecord(object.metadata) ? object.metadata : {};
  if (plural === "namespaces") {
    const labels = { ...(isRecord(metadata.labels) ? metadata.labels : {}), "kubernetes.io/metadata.name": to };
    return { plural, object: { ...object, metadata: { ...metadata, name: to, labels } } };
  }
  const movedObject = { ...object, metadata: { ...metadata, namespace: to } };
  if (plural === "services" && isRecord(object.spec) && object.spec.clusterIP !== "None")
    return { plural, object: { ...movedObject, spec: withoutAllocatedAddresses(object.spec) } };
  if (plural !== "rolebindings" || !Array.isArray(object.subjects)) return { plural, object: movedObject };
  const subjects = object.subjects.map((subject: unknown) =>
    isRecord(subject) && subject.namespace === from ? { ...subject, namespace: to } : subject,
  );
  return { plural, object: { ...movedObject, subjects } };
}

/**
 * If a pod volume has any key besides these, it refers to storage that the copy would share with the original. The set
 * has "name" and the volume types that are private to a pod or a namespace. PVCs count as private, because a copied PVC
 * never binds to the original's volume.
 */
const privateVolumeKeys = new Set([
  ...["name", "configMap", "secret", "downwardAPI", "projected", "image", "gitRepo"],
  ...["emptyDir", "ephemeral", "persistentVolumeClaim"],
]);
/**
 * Host paths that are safe to share even if they are mounted writable. They hold no workload data, and many Compose
 * files mount them without ":ro".
 */
const statelessPaths = /^\/etc\/(localtime|timezone)$|\.sock$/;

/** Lists the pod's writable storage that is not namespaced, and that a copy would therefore share with the original. */
function sharedWritableLocations({ volumes, containers, initContainers }: PodSpec): string[] {
  const mounts = [...containers, ...(initContainers ?? [])].flatMap((container) => container?.volumeMounts ?? []);
  return (Array.isArray(volumes) ? volumes : []).flatMap((volume) => {
    const [kind, source]: [string?, unknown?] =
      Object.entries(volume).find(([key, value]) => value && !privateVolumeKeys.has(key)) ?? [];
    const isWritable = mounts.some(({ name, readOnly }) => name === volume.name && readOnly !== true);
    if (!isRecord(source) || source.readOnly === true || !isWritable) return [];
    const { hostPath, nfs } = volume;
    if (hostPath === undefined) return [nfs ? `${nfs.server}:${nfs.path}` : `the ${kind} volume ${volume.name}`];
    const path = hostPath.path ?? "";
    return /Socket|CharDevice/.test(hostPath.type ?? "") || statelessPaths.test(path) ? [] : [path];
  });
}

/** No node has this label, so a DaemonSet that selects it has no pods. */
const stoppedLabel = "wherry.io/stopped-copy";

function asStoppedWorkload({
  plural,
  object,
}: RestorableObject): { readonly object: AnyRecord; readonly description: string } | undefined {
  const spec = isRecord(object.spec) ? object.spec : {};
  const group = String(object.apiVersion).replace(/\/?v1$/, "");
  if (group === "batch")
    return { object: { ...object, spec: { ...spec, suspend: true } }, description: "is suspended" };
  if (group === "apps" && plural === "daemonsets")
    return {
      object: withMappedPodSpecs(object, (pod) => ({
        ...pod,
        nodeSelector: { ...pod.nodeSelector, [stoppedLabel]: "" },
      })),
      description: `is stopped by the node selector ${stoppedLabel}`,
    };
  if (group === "apps" || (group === "" && plural === "replicationcontrollers"))
    return { object: { ...object, spec: { ...spec, replicas: 0 } }, description: "is scaled to zero" };
  return undefined;
}

export interface CopiedObject {
  /**
   * The object to create. Undefined if it must be skipped, because it would write to shared storage and cannot be
   * created in a stopped state.
   */
  readonly copy: RestorableObject | undefined;
  /** A warning to print after the object's name, such as "is scaled to zero, because ...". */
  readonly warning?: string;
}

/** Such a pod waits for the original's ports, and would take them as soon as the original restarts. */
const usesHostPorts = ({ hostNetwork, containers }: PodSpec): boolean =>
  hostNetwork === true || containers.some((container) => container?.ports?.some(({ hostPort }) => hostPort));

/** Stops a workload whose pods would use the original's storage or host ports. Other objects are returned unchanged. */
export function withoutSharedWrites(original: RestorableObject): CopiedObject {
  const specs = podSpecsOf(original.object);
  const sharedLocations = [...new Set(specs.flatMap(sharedWritableLocations))];
  if ((sharedLocations.length === 0 && !specs.some(usesHostPorts)) || original.plural === "podtemplates")
    return { copy: original };
  const reason =
    sharedLocations.length === 0
      ? "take the original's ports on the host. Give it other ports"
      : `write to the original's ${sharedLocations.join(", ")}. Give it other storage`;
  const { object, description = "is not restored" } = asStoppedWorkload(original) ?? {};
  return {
    copy: object && { plural: original.plural, object },
    warning: `${description}, because it would ${reason} before you start it`,
  };
}

/** The annotations that take a copy's Services off the original's networks, and guard what is the original's. */
export function copyMarkFor(from: string, originals: readonly RestorableObject[]): Record<string, string> {
  const locations = originals.flatMap(({ object }) => podSpecsOf(object)).flatMap(sharedWritableLocations);
  const paths = new Set(locations.filter((location) => location.startsWith("/")));
  const addresses = new Set(originals.flatMap(({ object }) => addressesOf(object)));
  return {
    [copyOfAnnotation]: from,
    ...(paths.size > 0 && { [originalPathsAnnotation]: JSON.stringify([...paths]) }),
    ...(addresses.size > 0 && { [originalAddressesAnnotation]: JSON.stringify([...addresses]) }),
  };
}

export function markedAsCopy({ plural, object }: RestorableObject, mark: AnyRecord): RestorableObject {
  if (plural !== "namespaces") return { plural, object };
  const metadata = isRecord(object.metadata) ? object.metadata : {};
  const annotations = { ...(isRecord(metadata.annotations) ? metadata.annotations : {}), ...mark };
  return { plural, object: { ...object, metadata: { ...metadata, annotations } } };
}

const omitting = (value: unknown, key: string) =>
  Object.fromEntries(Object.entries(isRecord(value) ? value : {}).filter(([each]) => each !== key));

/**
 * Leaves out the apps' releases, saved files and saved domains. A rollback or a change of settings would deploy the
 * original's ports, domains and host paths from them.
 */
export function withoutDeployHistory(objects: readonly RestorableObject[]): RestorableObject[] {
  return objects.flatMap(({ plural, object }) => {
    const hasLabel = (label: string) => fieldOf(object, "metadata", "labels", label) !== undefined;
    if (plural === "configmaps" && hasLabel(recordLabel))
      return { plural, object: { ...object, data: omitting(object.data, releasesKey) } };
    if (plural !== "secrets") return { plural, object };
    if (hasLabel(releaseLabel) || hasLabel(savedFilesLabel)) return [];
    const saved = hasLabel(settingsLabel) ? parseSettingsSecret(object) : undefined;
    if (saved === undefined || !isRecord(object.metadata)) return { plural, object };
    const metadata = { ...object.metadata, annotations: omitting(object.metadata.annotations, lastAppliedAnnotation) };
    return { plural, object: { ...object, metadata, data: settingsData(settingsForCopy(saved)) } };
  });
}

/** Matches "GROUP/VERSION/PLURAL" of the kinds that claim a domain or a port. */
const routingResources =
  /^networking\.k8s\.io\/\w+\/ingresses$|^traefik\.io\/\w+\/ingressroute\w+$|^gateway\.networking\.k8s\.io\/\w+\/(gateways|listenersets|\w+routes)$/;

const isRouting = ({ plural, object }: RestorableObject) => routingResources.test(`${object.apiVersion}/${plural}`);

const isPublishedService = ({ plural, object }: RestorableObject) =>
  plural === "services" &&
  (fieldOf(object, "spec", "type") === "LoadBalancer" || listAt(object, "spec", "externalIPs").length > 0);

const publishingFields = new Set([
  ...["externalIPs", "externalTrafficPolicy", "allocateLoadBalancerNodePorts"],
  ...["loadBalancerClass", "loadBalancerIP", "loadBalancerSourceRanges"],
]);

/**
 * Leaves out routes, and makes published Services internal. They would wait for the original's domains and ports, and
 * take them at its next `compose down`. Leaves out scheduled commands too, which would send its mail a second time.
 */
export function unpublished(objects: readonly RestorableObject[]): RestorableObject[] {
  return objects
    .filter((each) => !isRouting(each) && !isScheduledCommand(each.object))
    .map((each) => {
      const { plural, object } = each;
      if (!isPublishedService(each) || !isRecord(object.spec)) return each;
      const kept = Object.entries(object.spec).filter(([field]) => !publishingFields.has(field));
      return { plural, object: { ...object, spec: { ...Object.fromEntries(kept), type: "ClusterIP" } } };
    });
}

/** Returns a warning if `unpublished` changes any of the objects. */
export function unpublishedWarnings(objects: readonly RestorableObject[], namespace: string): string[] {
  const changed = objects.filter((each) => isRouting(each) || isPublishedService(each));
  if (changed.length === 0) return [];
  // The owner of a Compose project does not know the names of the objects that were generated for it.
  const names = changed
    .filter(({ object }) => fieldOf(object, "metadata", "labels", composeProjectLabel) === undefined)
    .map(({ plural, object }) => `${plural}/${fieldOf(object, "metadata", "name")}`);
  const list = names.length === 0 ? "" : ` (${names.join(", ")})`;
  return [
    `the copy does not get the original's published ports and domains${list}. To publish it, deploy the app's files to the namespace ${namespace}, with other ports and domains unless it replaces the original`,
  ];
}

export function scheduleWarnings(objects: readonly RestorableObject[]): string[] {
  const names = objects.flatMap(({ object }) =>
    isScheduledCommand(object) ? fieldOf(object, "metadata", "name") : [],
  );
  if (names.length === 0) return [];
  return [
    `the copy does not run the original's scheduled commands (${names.join(", ")}). If it replaces the original, deploy it with them again`,
  ];
}

/** Returns a warning if the copy leaves a network that its Compose file shares with other projects. */
export function sharedNetworkWarnings(objects: readonly RestorableObject[], namespace: string): string[] {
  const shared = objects
    .flatMap(({ object }) => String(fieldOf(object, "metadata", "annotations", networksAnnotation)).split(","))
    .flatMap((network) => /^shared:(.+)/.exec(network)?.[1] ?? []);
  if (shared.length === 0) return [];
  return [
    `the copy is not on the shared network ${[...new Set(shared)].join(", ")}, so it and other projects do not find each other's services. If it replaces the original, run: wherry annotate namespace ${namespace} ${copyOfAnnotation}-`,
  ];
}

/** Returns a warning for each host path whose data the copy does not get. */
export const hostPathWarnings = (paths: readonly string[]): string[] =>
  [...new Set(paths)].map(
    (path) =>
      `the data of ${path} is NOT restored, because that path is the original's. To put it in another directory, run "restic restore latest --tag path=${path} --target DIRECTORY", as "Get files back without Wherry" in the backup guide describes`,
  );
