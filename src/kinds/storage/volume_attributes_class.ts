import { defineKind } from "../kind.ts";
import { ageColumn, nameColumn } from "../machinery/columns.ts";
import { sameValue } from "../machinery/equality.ts";
import type { Errors } from "../machinery/validation.ts";
import { ObjectMeta } from "../meta/meta.ts";
import { forbiddenValue, requiredValue } from "../meta/status_error.ts";
import { type Infer, map, message, optional, required, string } from "../schema.ts";
import { checkParameters, checkProvisioner } from "./provisioner.ts";

export const VolumeAttributesClass = message("io.k8s.api.storage.v1.VolumeAttributesClass", {
  apiVersion: optional([], string),
  driverName: required(2, string),
  kind: optional([], string),
  metadata: optional(1, ObjectMeta),
  parameters: optional(3, map(string)),
});
export type VolumeAttributesClass = Infer<typeof VolumeAttributesClass>;

export const volumeAttributesClassKind = defineKind<typeof VolumeAttributesClass>({
  group: "storage.k8s.io",
  version: "v1",
  kind: "VolumeAttributesClass",
  plural: "volumeattributesclasses",
  singular: "volumeattributesclass",
  returnsDeletedObject: true,
  shortNames: ["vac"],
  namespaced: false,
  schema: VolumeAttributesClass,
  columns: [
    nameColumn,
    {
      name: "DriverName",
      type: "string",
      description: "The CSI driver that the parameters apply to.",
      cell: ({ driverName }) => driverName,
    },
    ageColumn,
  ],
  validate(attributes, { old }) {
    const errors: Errors = [];
    for (const field of ["driverName", "parameters"] as const)
      if (old !== undefined && !sameValue(attributes[field], old[field]))
        errors.push(forbiddenValue(field, `updates to ${field} are forbidden.`));
    const { driverName, parameters = {} } = attributes;
    errors.push(...checkProvisioner(driverName, "driverName"), ...checkParameters(parameters, "parameters"));
    if (Object.keys(parameters).length === 0)
      errors.push(requiredValue("parameters", "must contain at least one key/value pair"));
    return errors;
  },
});
