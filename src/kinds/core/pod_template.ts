import { defineKind } from "../kind.ts";
import { nameColumn } from "../machinery/columns.ts";
import { displayLabels } from "../meta/label_selector.ts";
import { ObjectMeta } from "../meta/meta.ts";
import { type Infer, message, optional, string } from "../schema.ts";
import { setPodTemplateDefaults } from "./pod/defaults.ts";
import { PodTemplateSpec } from "./pod/spec.ts";
import { templateColumns } from "./pod/template_columns.ts";
import { validatePodTemplate } from "./pod/validation.ts";
import { podTemplateWarnings } from "./pod/warnings.ts";

export const PodTemplate = message("io.k8s.api.core.v1.PodTemplate", {
  apiVersion: optional([], string),
  kind: optional([], string),
  metadata: optional(1, ObjectMeta),
  template: optional(2, PodTemplateSpec),
});
export type PodTemplate = Infer<typeof PodTemplate>;

export const podTemplateKind = defineKind<typeof PodTemplate>({
  group: "",
  version: "v1",
  kind: "PodTemplate",
  plural: "podtemplates",
  singular: "podtemplate",
  returnsDeletedObject: true,
  namespaced: true,
  schema: PodTemplate,
  generation: true,
  columns: [
    nameColumn,
    ...templateColumns<PodTemplate>(({ template }) => template?.spec?.containers).map((column) => ({
      ...column,
      priority: 0 as const,
    })),
    {
      name: "Pod Labels",
      type: "string",
      description: "The labels of its pods.",
      cell: ({ template }) => displayLabels(template?.metadata?.labels),
    },
  ],
  defaults(object) {
    object.template ??= {};
    setPodTemplateDefaults(object.template);
  },
  validate: ({ template }) => validatePodTemplate(template ?? {}, "template"),
  warnsOnlyOnGenerationChange: true,
  warnings: ({ template }) => podTemplateWarnings(template ?? {}, "template."),
});
