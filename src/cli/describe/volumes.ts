import type { ApiConnection } from "../../client/rest/api_connection.ts";
import { type AnyMeta, readList, readObject } from "../../client/rest/object.ts";
import { volumeOfClaim } from "../../cluster/inventory/volume_items.ts";
import { type PersistentVolume, persistentVolumeKind } from "../../kinds/core/persistent_volume.ts";
import {
  accessModesText,
  type PersistentVolumeClaimCondition,
  persistentVolumeClaimKind,
  storageClassAnnotation,
} from "../../kinds/core/persistent_volume_claim.ts";
import { volumeSourceOf } from "../../kinds/core/persistent_volume_spec.ts";
import { podReferences } from "../../kinds/core/pod/references.ts";
import { podKind } from "../../kinds/core/pod.ts";
import type { Observed } from "../../kinds/kind.ts";
import { addQuantities, formatQuantity, integerValue, parseQuantity } from "../../kinds/machinery/quantity.ts";
import { StatusError } from "../../kinds/meta/status_error.ts";
import type { DeepReadonly } from "../../kinds/schema.ts";
import { csiStorageCapacityKind } from "../../kinds/storage/csi_storage_capacity.ts";
import { isDefaultClass, storageClassKind } from "../../kinds/storage/storage_class.ts";
import { ageOf } from "../../lib/duration.ts";
import { localPathLocation } from "../../wherry_api/storage/local_path.ts";
import { eventLines } from "./events.ts";
import { annotationLines, formatRfc1123, keyValueLines } from "./lines.ts";
import { volumeTypeDescriptions } from "./pod_template.ts";
import type { DescribeTarget } from "./target.ts";

const storageClassOf = ({
  metadata,
  spec,
}: {
  readonly metadata: AnyMeta;
  readonly spec: { readonly storageClassName?: string | undefined };
}) => metadata.annotations?.[storageClassAnnotation] ?? spec.storageClassName ?? "";

const finalizersLine = ({ finalizers = [] }: { readonly finalizers?: readonly string[] | undefined }) =>
  `Finalizers:\t[${finalizers.join(" ")}]`;

const statusLine = (deletedAt: string | undefined, phase: string | undefined, nowMs: number) =>
  deletedAt === undefined ? `Status:\t${phase ?? ""}` : `Status:\tTerminating (lasts ${ageOf(deletedAt, nowMs)})`;

export async function describeClaim({ api, namespace, name, nowMs }: DescribeTarget): Promise<string[]> {
  const claim = await readObject(api, persistentVolumeClaimKind, namespace, name);
  const { metadata, spec, status } = claim;
  const consumerPods = (await readList(api, podKind, namespace)).filter((pod) =>
    podReferences(pod.spec, pod.metadata.name).claims.has(name),
  );
  const { dataSource } = spec;
  const referencedVolume = spec.volumeName
    ? await undefinedIfForbiddenOrMissing(readObject(api, persistentVolumeKind, undefined, spec.volumeName))
    : undefined;
  // Ignore the referenced volume unless it really belongs to this claim.
  const volume = referencedVolume && volumeOfClaim(claim, [referencedVolume]);
  return [
    `Name:\t${metadata.name}`,
    `Namespace:\t${metadata.namespace}`,
    `StorageClass:\t${storageClassOf(claim)}`,
    statusLine(metadata.deletionTimestamp, status.phase, nowMs),
    `Volume:\t${spec.volumeName ?? ""}`,
    ...keyValueLines("Labels", metadata.labels),
    ...annotationLines(metadata),
    finalizersLine(metadata),
    `Capacity:\t${spec.volumeName ? (status.capacity?.storage ?? "0") : ""}`,
    `Access Modes:\t${spec.volumeName ? accessModesText(status.accessModes) : ""}`,
    `VolumeMode:\t${spec.volumeMode ?? ""}`,
    ...(dataSource === undefined
      ? []
      : [
          "DataSource:",
          ...(dataSource.apiGroup === undefined ? [] : [`  APIGroup:\t${dataSource.apiGroup}`]),
          `  Kind:\t${dataSource.kind}`,
          `  Name:\t${dataSource.name}`,
        ]),
    ...(volume === undefined ? [] : await locationLines(api, volume)),
    ...(consumerPods.length === 0
      ? ["Used By:\t<none>"]
      : consumerPods.map((pod, position) => `${position === 0 ? "Used By:" : ""}\t${pod.metadata.name}`)),
    ...conditionLines(status.conditions),
    ...(await eventLines(api, { kind: "PersistentVolumeClaim", namespace, name, uids: [metadata.uid] }, nowMs)),
  ];
}

function conditionLines(conditions: readonly DeepReadonly<PersistentVolumeClaimCondition>[] = []): string[] {
  if (conditions.length === 0) return [];
  return [
    "Conditions:",
    "  Type\tStatus\tLastProbeTime\tLastTransitionTime\tReason\tMessage",
    "  ----\t------\t-----------------\t------------------\t------\t-------",
    ...conditions.map(({ type, status, lastProbeTime, lastTransitionTime, reason = "", message = "" }) =>
      [
        `  ${type} `,
        `${status} `,
        `${formatRfc1123(lastProbeTime)} `,
        `${formatRfc1123(lastTransitionTime)} `,
        `${reason} `,
        message,
      ].join("\t"),
    ),
  ];
}

export async function describeVolume({ api, name, nowMs }: DescribeTarget): Promise<string[]> {
  const volume = await readObject(api, persistentVolumeKind, undefined, name);
  const { metadata, spec, status } = volume;
  const { claimRef } = spec;
  return [
    `Name:\t${metadata.name}`,
    ...keyValueLines("Labels", metadata.labels),
    ...annotationLines(metadata),
    finalizersLine(metadata),
    `StorageClass:\t${storageClassOf(volume)}`,
    statusLine(metadata.deletionTimestamp, status.phase, nowMs),
    `Claim:\t${claimRef === undefined ? "" : `${claimRef.namespace}/${claimRef.name}`}`,
    `Reclaim Policy:\t${spec.persistentVolumeReclaimPolicy ?? ""}`,
    `Access Modes:\t${accessModesText(spec.accessModes)}`,
    `VolumeMode:\t${spec.volumeMode ?? ""}`,
    `Capacity:\t${spec.capacity?.storage ?? "0"}`,
    ...affinityLines(spec.nodeAffinity),
    `Message:\t${status.message ?? ""}`,
    ...(await locationLines(api, volume)),
    "Source:",
    ...sourceLines(spec),
    ...(await eventLines(api, { kind: "PersistentVolume", namespace: undefined, name, uids: [metadata.uid] }, nowMs)),
  ];
}

function affinityLines(affinity: Observed<PersistentVolume>["spec"]["nodeAffinity"]): string[] {
  const terms = affinity?.required?.nodeSelectorTerms;
  if (terms === undefined) return ["Node Affinity:\t<none>"];
  return [
    "Node Affinity:\t",
    `  Required Terms:\t${terms.length === 0 ? "<none>" : ""}`,
    ...terms.flatMap(({ matchExpressions = [] }, index) =>
      matchExpressions.map(({ key, operator, values = [] }, position) => {
        const text = `${key} ${operator.toLowerCase()}${values.length > 0 ? ` [${values.join(", ")}]` : ""}`;
        return `${position === 0 ? `    Term ${index}:` : "    "}\t${text}`;
      }),
    ),
  ];
}

/** The volume source's type and fields, under the names that kubectl uses. */
function sourceLines(spec: Observed<PersistentVolume>["spec"]): string[] {
  const [[field, source] = ["", {}]] = Object.entries(volumeSourceOf(spec));
  const type = volumeTypeDescriptions[field] ?? field;
  const { hostPath, local, nfs, csi } = spec;
  if (hostPath !== undefined)
    return [`    Type:\t${type}`, `    Path:\t${hostPath.path}`, `    HostPathType:\t${hostPath.type ?? ""}`];
  if (local !== undefined)
    return [
      "    Type:\tLocalVolume (a persistent volume backed by local storage on a node)",
      `    Path:\t${local.path}`,
    ];
  if (nfs !== undefined)
    return [
      `    Type:\t${type}`,
      `    Server:\t${nfs.server}`,
      `    Path:\t${nfs.path}`,
      `    ReadOnly:\t${nfs.readOnly ?? false}`,
    ];
  if (csi !== undefined)
    return [
      "    Type:\tCSI (a Container Storage Interface (CSI) volume source)",
      `    Driver:\t${csi.driver}`,
      `    FSType:\t${csi.fsType ?? ""}`,
      `    VolumeHandle:\t${csi.volumeHandle}`,
      `    ReadOnly:\t${csi.readOnly ?? false}`,
      ...keyValueLines("    VolumeAttributes", csi.volumeAttributes),
    ];
  return [
    `    Type:\t${type}`,
    ...Object.entries(Object(source)).map(([name, value]) => `    ${name}:\t${JSON.stringify(value)}`),
  ];
}

/**
 * Formats the location of a volume's data. For a local-path volume, also shows the disk's free space and the total size
 * requested by the volumes on that disk.
 */
async function locationLines(api: ApiConnection, volume: Observed<PersistentVolume>): Promise<string[]> {
  const { local, hostPath, nfs, csi } = volume.spec;
  const location = localPathLocation(volume);
  if (location === undefined) {
    const text =
      local?.path ??
      hostPath?.path ??
      (nfs && `${nfs.server}:${nfs.path}`) ??
      (csi && `volume ${csi.volumeHandle} of driver ${csi.driver}`);
    return text === undefined ? [] : [`Location:\t${text}`];
  }
  const lines = [`Location:\t${location.path} on node ${location.nodeName}`];
  const className = storageClassOf(volume);
  const capacities = await undefinedIfForbiddenOrMissing(readList(api, csiStorageCapacityKind, "kube-system"));
  const storageCapacity = capacities?.find(
    ({ storageClassName, nodeTopology }) =>
      storageClassName === className && Object.values(nodeTopology?.matchLabels ?? {}).includes(location.nodeName),
  );
  const volumes = await undefinedIfForbiddenOrMissing(readList(api, persistentVolumeKind, undefined));
  if (storageCapacity?.capacity === undefined || volumes === undefined) return lines;
  const volumesOnSameDisk = volumes.filter(
    (item) => localPathLocation(item)?.nodeName === location.nodeName && storageClassOf(item) === className,
  );
  const requested = volumesOnSameDisk.reduce(
    (sum, { spec }) => addQuantities(sum, parseQuantity(spec.capacity?.storage ?? "0")),
    parseQuantity("0"),
  );
  const count = `${volumesOnSameDisk.length} volume${volumesOnSameDisk.length === 1 ? "" : "s"}`;
  return [
    ...lines,
    `Free Space:\t${formatGibibytes(storageCapacity.capacity)}; ${count} of this class requested ${formatQuantity(requested)}`,
  ];
}

/** Formats a quantity such as "61.3Gi". */
const formatGibibytes = (quantity: string) => `${(integerValue(parseQuantity(quantity)) / 2 ** 30).toFixed(1)}Gi`;

/**
 * Returns undefined if the read is forbidden or the resource is not found, so that the other sections can still be
 * shown.
 */
async function undefinedIfForbiddenOrMissing<T>(reading: Promise<T>): Promise<T | undefined> {
  try {
    return await reading;
  } catch (error) {
    if (error instanceof StatusError && (error.code === 403 || error.code === 404)) return undefined;
    throw error;
  }
}

export async function describeStorageClass({ api, name, nowMs }: DescribeTarget): Promise<string[]> {
  const storageClass = await readObject(api, storageClassKind, undefined, name);
  const { metadata, parameters = {}, mountOptions = [], allowVolumeExpansion } = storageClass;
  const expansionText = allowVolumeExpansion === undefined ? "<unset>" : allowVolumeExpansion ? "True" : "False";
  const pairs = Object.entries(parameters).sort(([a], [b]) => (a < b ? -1 : 1));
  return [
    `Name:\t${metadata.name}`,
    `IsDefaultClass:\t${isDefaultClass(storageClass) ? "Yes" : "No"}`,
    `Annotations:\t${
      Object.entries(metadata.annotations ?? {})
        .map(([key, value]) => `${key}=${value}`)
        .sort()
        .join(",") || "<none>"
    }`,
    `Provisioner:\t${storageClass.provisioner}`,
    `Parameters:\t${pairs.map(([key, value]) => `${key}=${value}`).join(",") || "<none>"}`,
    `AllowVolumeExpansion:\t${expansionText}`,
    ...(mountOptions.length === 0
      ? ["MountOptions:\t<none>"]
      : ["MountOptions:", ...mountOptions.map((item) => `  ${item}`)]),
    `ReclaimPolicy:\t${storageClass.reclaimPolicy ?? ""}`,
    `VolumeBindingMode:\t${storageClass.volumeBindingMode ?? ""}`,
    ...(await eventLines(api, { kind: "StorageClass", namespace: undefined, name, uids: [metadata.uid] }, nowMs)),
  ];
}
