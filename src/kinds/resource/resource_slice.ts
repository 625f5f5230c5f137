import { defineKind } from "../kind.ts";
import { ageColumn, nameColumn } from "../machinery/columns.ts";
import { ObjectMeta } from "../meta/meta.ts";
import { type Infer, message, optional, required, string } from "../schema.ts";
import { ResourceSliceSpec } from "./resource_slice_spec.ts";
import { validateSliceSpec } from "./resource_slice_validation.ts";

export const ResourceSlice = message("io.k8s.api.resource.v1.ResourceSlice", {
  apiVersion: optional([], string),
  kind: optional([], string),
  metadata: optional(1, ObjectMeta),
  spec: required(2, ResourceSliceSpec),
});
export type ResourceSlice = Infer<typeof ResourceSlice>;

export const resourceSliceKind = defineKind<typeof ResourceSlice>({
  group: "resource.k8s.io",
  version: "v1",
  kind: "ResourceSlice",
  plural: "resourceslices",
  singular: "resourceslice",
  returnsDeletedObject: true,
  namespaced: false,
  schema: ResourceSlice,
  generation: true,
  columns: [
    nameColumn,
    {
      name: "Node",
      type: "string",
      description: "The node that provides the devices, if any.",
      cell: ({ spec }) => spec.nodeName ?? "",
    },
    {
      name: "Driver",
      type: "string",
      description: "The driver that provides the devices.",
      cell: ({ spec }) => spec.driver,
    },
    {
      name: "Pool",
      type: "string",
      description: "The pool that the slice is a part of.",
      cell: ({ spec }) => spec.pool.name,
    },
    ageColumn,
  ],
  selectableFields: {
    "spec.nodeName": ({ spec }) => spec.nodeName ?? "",
    "spec.driver": ({ spec }) => spec.driver,
    "spec.pool.name": ({ spec }) => spec.pool.name,
  },
  /** Defaults each taint's timeAdded to the slice's creation time. */
  prepareForCreate({ spec, metadata }) {
    for (const { taints = [] } of spec.devices ?? [])
      for (const taint of taints) taint.timeAdded ??= metadata?.creationTimestamp;
  },
  validate: ({ spec }, { old }) => validateSliceSpec(spec, old?.spec),
});
