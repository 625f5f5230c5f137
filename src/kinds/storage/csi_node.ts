import { defineKind } from "../kind.ts";
import { ageColumn, nameColumn } from "../machinery/columns.ts";
import { sameValue } from "../machinery/equality.ts";
import { byteLength } from "../machinery/names.ts";
import { checkDriverName, checkNotNegative, checkQualifiedName, type Errors } from "../machinery/validation.ts";
import { ObjectMeta } from "../meta/meta.ts";
import { duplicateValue, invalidValue, requiredValue } from "../meta/status_error.ts";
import { type Infer, int32, list, message, optional, required, string } from "../schema.ts";
import { StorageHealth } from "./gated_messages.ts";

export const VolumeNodeResources = message("io.k8s.api.storage.v1.VolumeNodeResources", {
  count: optional(1, int32),
});
export type VolumeNodeResources = Infer<typeof VolumeNodeResources>;

export const CSINodeDriver = message("io.k8s.api.storage.v1.CSINodeDriver", {
  allocatable: optional(4, VolumeNodeResources),
  name: required(1, string),
  nodeID: required(2, string),
  topologyKeys: optional(3, list(string), { listType: "atomic" }),
});
export type CSINodeDriver = Infer<typeof CSINodeDriver>;

export const CSINodeSpec = message("io.k8s.api.storage.v1.CSINodeSpec", {
  drivers: required(1, list(CSINodeDriver), {
    patchMergeKey: "name",
    patchStrategy: "merge",
    listType: "map",
    listMapKeys: ["name"],
  }),
});
export type CSINodeSpec = Infer<typeof CSINodeSpec>;

export const CSINodeStatus = message("io.k8s.api.storage.v1.CSINodeStatus", {
  storageHealth: optional(1, list(StorageHealth), {
    patchMergeKey: "name",
    patchStrategy: "merge",
    listType: "map",
    listMapKeys: ["name"],
    disabledGate: "CSIVolumeHealth",
  }),
});

export const CSINode = message("io.k8s.api.storage.v1.CSINode", {
  apiVersion: optional([], string),
  kind: optional([], string),
  metadata: optional(1, ObjectMeta),
  spec: required(2, CSINodeSpec),
  status: optional(3, CSINodeStatus),
});
export type CSINode = Infer<typeof CSINode>;

const maxNodeIdBytes = 256;

function validateDriver({ name, nodeID, topologyKeys = [], allocatable }: CSINodeDriver, path: string): Errors {
  const errors = checkDriverName(name, `${path}.name`);
  if (nodeID === "") errors.push(requiredValue(`${path}.nodeID`));
  if (byteLength(nodeID) > maxNodeIdBytes)
    errors.push(invalidValue(`${path}.nodeID`, nodeID, `must be ${maxNodeIdBytes} characters or less`));
  errors.push(...checkNotNegative(allocatable?.count, `${path}.allocatable.count`));
  for (const [index, key] of topologyKeys.entries()) {
    if (key === "") errors.push(requiredValue(path));
    if (topologyKeys.indexOf(key) < index) errors.push(duplicateValue(path, key));
    errors.push(...checkQualifiedName(key, path));
  }
  return errors;
}

export const csiNodeKind = defineKind<typeof CSINode>({
  group: "storage.k8s.io",
  version: "v1",
  kind: "CSINode",
  plural: "csinodes",
  singular: "csinode",
  returnsDeletedObject: true,
  namespaced: false,
  schema: CSINode,
  status: true,
  columns: [
    nameColumn,
    {
      name: "Drivers",
      type: "integer",
      description: "How many CSI drivers run on the node.",
      cell: ({ spec }) => spec.drivers.length,
    },
    ageColumn,
  ],
  validate({ spec: { drivers } }, { old }) {
    const errors: Errors = [];
    const oldDrivers = new Map(old?.spec.drivers.map((driver) => [driver.name, driver]));
    const names = new Set<string>();
    for (const [index, driver] of drivers.entries()) {
      const at = `spec.drivers[${index}]`;
      errors.push(...validateDriver(driver, at));
      if (names.has(driver.name)) errors.push(duplicateValue(`${at}.name`, driver.name));
      names.add(driver.name);
      const oldDriver = oldDrivers.get(driver.name);
      if (oldDriver !== undefined && !sameValue(driver, oldDriver))
        errors.push(invalidValue("CSINodeDriver", driver, "field is immutable"));
    }
    return errors;
  },
});
