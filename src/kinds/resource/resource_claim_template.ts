import { defineKind } from "../kind.ts";
import { ageColumn, nameColumn } from "../machinery/columns.ts";
import { checkImmutable } from "../machinery/validation.ts";
import { ObjectMeta } from "../meta/meta.ts";
import { validateAnnotations, validateLabels } from "../meta/metadata_validation.ts";
import { type Infer, message, optional, required, string } from "../schema.ts";
import { ResourceClaimSpec } from "./device_request.ts";
import { applyDeviceClaimDefaults, validateDeviceClaim } from "./device_validation.ts";

export const ResourceClaimTemplateSpec = message("io.k8s.api.resource.v1.ResourceClaimTemplateSpec", {
  metadata: optional(1, ObjectMeta),
  spec: required(2, ResourceClaimSpec),
});
export type ResourceClaimTemplateSpec = Infer<typeof ResourceClaimTemplateSpec>;

export const ResourceClaimTemplate = message("io.k8s.api.resource.v1.ResourceClaimTemplate", {
  apiVersion: optional([], string),
  kind: optional([], string),
  metadata: optional(1, ObjectMeta),
  spec: required(2, ResourceClaimTemplateSpec),
});
export type ResourceClaimTemplate = Infer<typeof ResourceClaimTemplate>;

export const resourceClaimTemplateKind = defineKind<typeof ResourceClaimTemplate>({
  group: "resource.k8s.io",
  version: "v1",
  kind: "ResourceClaimTemplate",
  plural: "resourceclaimtemplates",
  singular: "resourceclaimtemplate",
  returnsDeletedObject: true,
  namespaced: true,
  schema: ResourceClaimTemplate,
  columns: [nameColumn, ageColumn],
  defaults({ spec: { spec } }) {
    spec.devices ??= {};
    applyDeviceClaimDefaults(spec.devices);
  },
  validate: ({ spec }, { old }) =>
    old === undefined
      ? [
          ...validateLabels(spec.metadata?.labels, "spec.metadata.labels"),
          ...validateAnnotations(spec.metadata?.annotations, "spec.metadata.annotations"),
          ...validateDeviceClaim(spec.spec.devices ?? {}, "spec.spec.devices"),
        ]
      : checkImmutable(spec, old.spec, "spec"),
});
