import { defineKind } from "../kind.ts";
import { nameColumn } from "../machinery/columns.ts";
import { parseQuantity } from "../machinery/quantity.ts";
import { checkDnsSubdomain, checkImmutable, validateLabelSelector } from "../machinery/validation.ts";
import { LabelSelector, ObjectMeta } from "../meta/meta.ts";
import { invalidValue } from "../meta/status_error.ts";
import { type Infer, message, optional, quantity, required, string } from "../schema.ts";

export const CSIStorageCapacity = message("io.k8s.api.storage.v1.CSIStorageCapacity", {
  apiVersion: optional([], string),
  capacity: optional(4, quantity),
  kind: optional([], string),
  maximumVolumeSize: optional(5, quantity),
  metadata: optional(1, ObjectMeta),
  nodeTopology: optional(2, LabelSelector),
  storageClassName: required(3, string),
});
export type CSIStorageCapacity = Infer<typeof CSIStorageCapacity>;

export const csiStorageCapacityKind = defineKind<typeof CSIStorageCapacity>({
  group: "storage.k8s.io",
  version: "v1",
  kind: "CSIStorageCapacity",
  plural: "csistoragecapacities",
  singular: "csistoragecapacity",
  namespaced: true,
  schema: CSIStorageCapacity,
  columns: [
    nameColumn,
    {
      name: "StorageClassName",
      type: "string",
      description: "The StorageClass that the capacity applies to.",
      cell: ({ storageClassName }) => storageClassName,
    },
    {
      name: "Capacity",
      type: "string",
      description: "The available capacity.",
      cell: ({ capacity }) => capacity ?? "",
    },
  ],
  validate({ nodeTopology, storageClassName, capacity }, { old }) {
    const errors = [
      ...(nodeTopology === undefined ? [] : validateLabelSelector(nodeTopology, "nodeTopology")),
      ...checkDnsSubdomain(storageClassName, "storageClassName"),
    ];
    if (capacity !== undefined && parseQuantity(capacity).nanos < 0n)
      errors.push(invalidValue("capacity", capacity, "must be greater than or equal to 0"));
    if (old === undefined) return errors;
    return [
      ...errors,
      ...checkImmutable(nodeTopology, old.nodeTopology, "nodeTopology"),
      ...checkImmutable(storageClassName, old.storageClassName, "storageClassName"),
    ];
  },
});
