import { defineKind } from "../kind.ts";
import { ageColumn, nameColumn } from "../machinery/columns.ts";
import { dnsSubdomainProblems } from "../machinery/names.ts";
import { type Errors, requireName } from "../machinery/validation.ts";
import { ObjectMeta } from "../meta/meta.ts";
import { validateAnnotations, validateLabels } from "../meta/metadata_validation.ts";
import { notSupportedValue } from "../meta/status_error.ts";
import { type Infer, message, optional, required, string } from "../schema.ts";
import { ObjectReference } from "./reference.ts";

export const Binding = message("io.k8s.api.core.v1.Binding", {
  apiVersion: optional([], string),
  kind: optional([], string),
  metadata: optional(1, ObjectMeta),
  target: required(2, ObjectReference),
});
export type Binding = Infer<typeof Binding>;

export const bindingKind = defineKind<typeof Binding>({
  group: "",
  version: "v1",
  kind: "Binding",
  plural: "bindings",
  singular: "binding",
  namespaced: true,
  schema: Binding,
  verbs: ["create"],
  columns: [nameColumn, ageColumn],
  validate: ({ metadata, target }) => {
    const errors: Errors = [];
    if (target.kind && target.kind !== "Node")
      errors.push(notSupportedValue("target.kind", target.kind, ["Node", "<empty>"]));
    errors.push(...requireName(dnsSubdomainProblems, target.name, "target.name"));
    // Validate the annotations and labels, because Kubernetes copies them to the pod.
    errors.push(...validateAnnotations(metadata?.annotations, "metadata.annotations"));
    return [...errors, ...validateLabels(metadata?.labels, "metadata.labels")];
  },
});
