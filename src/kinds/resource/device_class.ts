import { isExtendedResource } from "../core/pod/resource_validation.ts";
import { defineKind } from "../kind.ts";
import { ageColumn, nameColumn } from "../machinery/columns.ts";
import { ObjectMeta } from "../meta/meta.ts";
import { invalidValue } from "../meta/status_error.ts";
import { type Infer, list, message, optional, required, string } from "../schema.ts";
import { DeviceSelector, OpaqueDeviceConfiguration } from "./device_request.ts";
import { checkList, maxDraListItems, validateConfiguration, validateSelector } from "./device_validation.ts";

export const DeviceClassConfiguration = message("io.k8s.api.resource.v1.DeviceClassConfiguration", {
  opaque: optional([1, 1], OpaqueDeviceConfiguration),
});
export type DeviceClassConfiguration = Infer<typeof DeviceClassConfiguration>;

export const DeviceClassSpec = message("io.k8s.api.resource.v1.DeviceClassSpec", {
  config: optional(2, list(DeviceClassConfiguration), { listType: "atomic" }),
  extendedResourceName: optional(4, string),
  selectors: optional(1, list(DeviceSelector), { listType: "atomic" }),
});
export type DeviceClassSpec = Infer<typeof DeviceClassSpec>;

export const DeviceClass = message("io.k8s.api.resource.v1.DeviceClass", {
  apiVersion: optional([], string),
  kind: optional([], string),
  metadata: optional(1, ObjectMeta),
  spec: required(2, DeviceClassSpec),
});
export type DeviceClass = Infer<typeof DeviceClass>;

export const deviceClassKind = defineKind<typeof DeviceClass>({
  group: "resource.k8s.io",
  version: "v1",
  kind: "DeviceClass",
  plural: "deviceclasses",
  singular: "deviceclass",
  returnsDeletedObject: true,
  namespaced: false,
  schema: DeviceClass,
  generation: true,
  columns: [nameColumn, ageColumn],
  validate({ spec: { selectors, config, extendedResourceName: resource } }) {
    const errors = [
      ...checkList(selectors, maxDraListItems, "spec.selectors", validateSelector),
      ...checkList(config, maxDraListItems, "spec.config", ({ opaque }, path) => validateConfiguration(opaque, path)),
    ];
    if (resource !== undefined && !isExtendedResource(resource))
      errors.push(invalidValue("spec.extendedResourceName", resource, "must be a valid extended resource name"));
    return errors;
  },
});
