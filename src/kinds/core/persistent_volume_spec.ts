import { parseQuantity } from "../machinery/quantity.ts";
import { checkDnsSubdomain, checkNoBacksteps, checkOneOf, type Errors } from "../machinery/validation.ts";
import { forbiddenValue, invalidValue, notSupportedValue, requiredValue } from "../meta/status_error.ts";
import {
  boolean,
  type DeepReadonly,
  fieldType,
  type Infer,
  int32,
  list,
  map,
  message,
  optional,
  quantity,
  required,
  string,
} from "../schema.ts";
import { checkAccessModes, volumeModes } from "./persistent_volume_claim.ts";
import { NodeSelector } from "./pod/node_selector.ts";
import { validateNodeSelector } from "./pod/scheduling_validation.ts";
import {
  AWSElasticBlockStoreVolumeSource,
  AzureDiskVolumeSource,
  FCVolumeSource,
  FlockerVolumeSource,
  GCEPersistentDiskVolumeSource,
  HostPathVolumeSource,
  NFSVolumeSource,
  PhotonPersistentDiskVolumeSource,
  PortworxVolumeSource,
  QuobyteVolumeSource,
  VsphereVirtualDiskVolumeSource,
} from "./pod/volume.ts";
import { hostPathTypes } from "./pod/volume_validation.ts";
import { ObjectReference, SecretReference } from "./reference.ts";

export const AzureFilePersistentVolumeSource = message("io.k8s.api.core.v1.AzureFilePersistentVolumeSource", {
  readOnly: optional(3, boolean),
  secretName: required(1, string),
  secretNamespace: optional(4, string),
  shareName: required(2, string),
});
export type AzureFilePersistentVolumeSource = Infer<typeof AzureFilePersistentVolumeSource>;

export const CSIPersistentVolumeSource = message("io.k8s.api.core.v1.CSIPersistentVolumeSource", {
  controllerExpandSecretRef: optional(9, SecretReference),
  controllerPublishSecretRef: optional(6, SecretReference),
  driver: required(1, string),
  fsType: optional(4, string),
  nodeExpandSecretRef: optional(10, SecretReference),
  nodePublishSecretRef: optional(8, SecretReference),
  nodeStageSecretRef: optional(7, SecretReference),
  readOnly: optional(3, boolean),
  volumeAttributes: optional(5, map(string)),
  volumeHandle: required(2, string),
});
export type CSIPersistentVolumeSource = Infer<typeof CSIPersistentVolumeSource>;

export const CephFSPersistentVolumeSource = message("io.k8s.api.core.v1.CephFSPersistentVolumeSource", {
  monitors: required(1, list(string), { listType: "atomic" }),
  path: optional(2, string),
  readOnly: optional(6, boolean),
  secretFile: optional(4, string),
  secretRef: optional(5, SecretReference),
  user: optional(3, string),
});
export type CephFSPersistentVolumeSource = Infer<typeof CephFSPersistentVolumeSource>;

export const CinderPersistentVolumeSource = message("io.k8s.api.core.v1.CinderPersistentVolumeSource", {
  fsType: optional(2, string),
  readOnly: optional(3, boolean),
  secretRef: optional(4, SecretReference),
  volumeID: required(1, string),
});
export type CinderPersistentVolumeSource = Infer<typeof CinderPersistentVolumeSource>;

export const FlexPersistentVolumeSource = message("io.k8s.api.core.v1.FlexPersistentVolumeSource", {
  driver: required(1, string),
  fsType: optional(2, string),
  options: optional(5, map(string)),
  readOnly: optional(4, boolean),
  secretRef: optional(3, SecretReference),
});
export type FlexPersistentVolumeSource = Infer<typeof FlexPersistentVolumeSource>;

export const GlusterfsPersistentVolumeSource = message("io.k8s.api.core.v1.GlusterfsPersistentVolumeSource", {
  endpoints: required(1, string),
  endpointsNamespace: optional(4, string),
  path: required(2, string),
  readOnly: optional(3, boolean),
});
export type GlusterfsPersistentVolumeSource = Infer<typeof GlusterfsPersistentVolumeSource>;

export const ISCSIPersistentVolumeSource = message("io.k8s.api.core.v1.ISCSIPersistentVolumeSource", {
  chapAuthDiscovery: optional(8, boolean),
  chapAuthSession: optional(11, boolean),
  fsType: optional(5, string),
  initiatorName: optional(12, string),
  iqn: required(2, string),
  iscsiInterface: optional(4, string),
  lun: required(3, int32),
  portals: optional(7, list(string), { listType: "atomic" }),
  readOnly: optional(6, boolean),
  secretRef: optional(10, SecretReference),
  targetPortal: required(1, string),
});
export type ISCSIPersistentVolumeSource = Infer<typeof ISCSIPersistentVolumeSource>;

export const LocalVolumeSource = message("io.k8s.api.core.v1.LocalVolumeSource", {
  fsType: optional(2, string),
  path: required(1, string),
});
export type LocalVolumeSource = Infer<typeof LocalVolumeSource>;

export const VolumeNodeAffinity = message("io.k8s.api.core.v1.VolumeNodeAffinity", {
  required: optional(1, NodeSelector),
});
export type VolumeNodeAffinity = Infer<typeof VolumeNodeAffinity>;

export const RBDPersistentVolumeSource = message("io.k8s.api.core.v1.RBDPersistentVolumeSource", {
  fsType: optional(3, string),
  image: required(2, string),
  keyring: optional(6, string),
  monitors: required(1, list(string), { listType: "atomic" }),
  pool: optional(4, string),
  readOnly: optional(8, boolean),
  secretRef: optional(7, SecretReference),
  user: optional(5, string),
});
export type RBDPersistentVolumeSource = Infer<typeof RBDPersistentVolumeSource>;

export const ScaleIOPersistentVolumeSource = message("io.k8s.api.core.v1.ScaleIOPersistentVolumeSource", {
  fsType: optional(9, string),
  gateway: required(1, string),
  protectionDomain: optional(5, string),
  readOnly: optional(10, boolean),
  secretRef: required(3, SecretReference),
  sslEnabled: optional(4, boolean),
  storageMode: optional(7, string),
  storagePool: optional(6, string),
  system: required(2, string),
  volumeName: optional(8, string),
});
export type ScaleIOPersistentVolumeSource = Infer<typeof ScaleIOPersistentVolumeSource>;

export const StorageOSPersistentVolumeSource = message("io.k8s.api.core.v1.StorageOSPersistentVolumeSource", {
  fsType: optional(3, string),
  readOnly: optional(4, boolean),
  secretRef: optional(5, ObjectReference),
  volumeName: optional(1, string),
  volumeNamespace: optional(2, string),
});
export type StorageOSPersistentVolumeSource = Infer<typeof StorageOSPersistentVolumeSource>;

export const PersistentVolumeSpec = message("io.k8s.api.core.v1.PersistentVolumeSpec", {
  accessModes: optional(3, list(string), { listType: "atomic" }),
  awsElasticBlockStore: optional([2, 2], AWSElasticBlockStoreVolumeSource),
  azureDisk: optional([2, 16], AzureDiskVolumeSource),
  azureFile: optional([2, 13], AzureFilePersistentVolumeSource),
  capacity: optional(1, map(quantity)),
  cephfs: optional([2, 9], CephFSPersistentVolumeSource),
  cinder: optional([2, 8], CinderPersistentVolumeSource),
  claimRef: optional(4, ObjectReference, { mapType: "granular" }),
  csi: optional([2, 22], CSIPersistentVolumeSource),
  fc: optional([2, 10], FCVolumeSource),
  flexVolume: optional([2, 12], FlexPersistentVolumeSource),
  flocker: optional([2, 11], FlockerVolumeSource),
  gcePersistentDisk: optional([2, 1], GCEPersistentDiskVolumeSource),
  glusterfs: optional([2, 4], GlusterfsPersistentVolumeSource),
  hostPath: optional([2, 3], HostPathVolumeSource),
  iscsi: optional([2, 7], ISCSIPersistentVolumeSource),
  local: optional([2, 20], LocalVolumeSource),
  mountOptions: optional(7, list(string), { listType: "atomic" }),
  nfs: optional([2, 5], NFSVolumeSource),
  nodeAffinity: optional(9, VolumeNodeAffinity),
  persistentVolumeReclaimPolicy: optional(5, string),
  photonPersistentDisk: optional([2, 17], PhotonPersistentDiskVolumeSource),
  portworxVolume: optional([2, 18], PortworxVolumeSource),
  quobyte: optional([2, 15], QuobyteVolumeSource),
  rbd: optional([2, 6], RBDPersistentVolumeSource),
  scaleIO: optional([2, 19], ScaleIOPersistentVolumeSource),
  storageClassName: optional(6, string),
  storageos: optional([2, 21], StorageOSPersistentVolumeSource),
  volumeAttributesClassName: optional(10, string),
  volumeMode: optional(8, string),
  vsphereVolume: optional([2, 14], VsphereVirtualDiskVolumeSource),
});
export type PersistentVolumeSpec = Infer<typeof PersistentVolumeSpec>;

const nonSourceFields = new Set([
  "accessModes",
  "capacity",
  "claimRef",
  "mountOptions",
  "nodeAffinity",
  "persistentVolumeReclaimPolicy",
  "storageClassName",
  "volumeAttributesClassName",
  "volumeMode",
]);

/** The volume's immutable source, such as `{ hostPath: ... }`. */
export function volumeSourceOf(spec: DeepReadonly<PersistentVolumeSpec>): Record<string, unknown> {
  return Object.fromEntries(
    Object.entries(spec).filter(([field, value]) => value !== undefined && !nonSourceFields.has(field)),
  );
}

/** Reports an error for each required field that the volume source leaves empty. */
function checkRequiredSourceFields(field: string, source: unknown, path: string): Errors {
  const descriptor = Object.hasOwn(PersistentVolumeSpec.fields, field)
    ? PersistentVolumeSpec.fields[field as keyof typeof PersistentVolumeSpec.fields]
    : undefined;
  const type = descriptor && fieldType(descriptor);
  if (type?.type !== "message") return [];
  const values: Readonly<Record<string, unknown>> = Object(source);
  return Object.entries(type.fields).flatMap(([name, { required }]) => {
    const value = values[name];
    const empty = value === undefined || value === "" || (Array.isArray(value) && value.length === 0);
    return required && empty ? [requiredValue(`${path}.${name}`)] : [];
  });
}

function validateSource(spec: DeepReadonly<PersistentVolumeSpec>, path: string): Errors {
  const sources = Object.entries(volumeSourceOf(spec));
  const [first, ...others] = sources;
  if (first === undefined) return [requiredValue(path, "must specify a volume type")];
  const errors = checkRequiredSourceFields(first[0], first[1], `${path}.${first[0]}`);
  for (const [field] of others)
    errors.push(forbiddenValue(`${path}.${field}`, "may not specify more than 1 volume type"));
  const { hostPath, local, nfs } = spec;
  if (hostPath !== undefined) {
    errors.push(...checkNoBacksteps(hostPath.path, `${path}.hostPath.path`));
    errors.push(...checkOneOf(hostPath.type, hostPathTypes, `${path}.hostPath.type`, "optional"));
    if (/^\/*$/.test(hostPath.path) && spec.persistentVolumeReclaimPolicy === "Recycle")
      errors.push(
        forbiddenValue(`${path}.persistentVolumeReclaimPolicy`, "may not be 'recycle' for a hostPath mount of '/'"),
      );
  }
  if (nfs !== undefined && nfs.path !== "" && !nfs.path.startsWith("/"))
    errors.push(invalidValue(`${path}.nfs.path`, nfs.path, "must be an absolute path"));
  if (local !== undefined) {
    errors.push(...checkNoBacksteps(local.path, `${path}.local.path`));
    if (spec.nodeAffinity?.required === undefined)
      errors.push(requiredValue(`${path}.nodeAffinity`, "Local volume requires node affinity"));
  }
  return errors;
}

export function validatePersistentVolumeSpec(spec: DeepReadonly<PersistentVolumeSpec>, path: string): Errors {
  const errors: Errors = [];
  if ((spec.accessModes ?? []).length === 0) errors.push(requiredValue(`${path}.accessModes`));
  errors.push(...checkAccessModes(spec.accessModes, `${path}.accessModes`));
  const capacity = spec.capacity ?? {};
  const resources = Object.keys(capacity);
  if (resources.length === 0) errors.push(requiredValue(`${path}.capacity`));
  if (resources.length !== 1 || resources[0] !== "storage")
    errors.push(notSupportedValue(`${path}.capacity`, spec.capacity ?? null, ["storage"]));
  for (const [name, amount] of Object.entries(capacity))
    if (parseQuantity(amount).nanos <= 0n)
      errors.push(invalidValue(`${path}.capacity[${name}]`, amount, "must be greater than zero"));
  errors.push(
    ...checkOneOf(
      spec.persistentVolumeReclaimPolicy,
      ["Delete", "Recycle", "Retain"],
      `${path}.persistentVolumeReclaimPolicy`,
      "optional",
    ),
  );
  if (spec.nodeAffinity !== undefined)
    errors.push(
      ...(spec.nodeAffinity.required === undefined
        ? [requiredValue(`${path}.nodeAffinity.required`, "must specify required node constraints")]
        : validateNodeSelector(spec.nodeAffinity.required, `${path}.nodeAffinity.required`)),
    );
  errors.push(...validateSource(spec, path));
  if (spec.storageClassName) errors.push(...checkDnsSubdomain(spec.storageClassName, `${path}.storageClassName`));
  errors.push(...checkOneOf(spec.volumeMode, volumeModes, `${path}.volumeMode`, "optional"));
  const attributesClassName = spec.volumeAttributesClassName;
  if (attributesClassName === undefined) return errors;
  const attributesClassPath = `${path}.volumeAttributesClassName`;
  errors.push(
    ...(attributesClassName === ""
      ? [requiredValue(attributesClassPath, "an empty string is disallowed")]
      : checkDnsSubdomain(attributesClassName, attributesClassPath)),
  );
  if (spec.csi === undefined)
    errors.push(requiredValue(`${path}.csi`, "has to be specified when using volumeAttributesClassName"));
  return errors;
}
