import { defineKind } from "../kind.ts";
import { ageColumn, nameColumn } from "../machinery/columns.ts";
import { byteLength } from "../machinery/names.ts";
import { checkDnsLabel, checkDomainPrefixedPath, checkImmutable, type Errors } from "../machinery/validation.ts";
import { ObjectMeta } from "../meta/meta.ts";
import { forbiddenValue, notSupportedValue, requiredValue, tooLongValue } from "../meta/status_error.ts";
import { type Infer, message, optional, required, string } from "../schema.ts";
import { checkLocalReference } from "./ingress.ts";

export const IngressClassParametersReference = message("io.k8s.api.networking.v1.IngressClassParametersReference", {
  apiGroup: optional(1, string),
  kind: required(2, string),
  name: required(3, string),
  namespace: optional(5, string),
  scope: optional(4, string),
});
export type IngressClassParametersReference = Infer<typeof IngressClassParametersReference>;

export const IngressClassSpec = message("io.k8s.api.networking.v1.IngressClassSpec", {
  controller: optional(1, string),
  parameters: optional(2, IngressClassParametersReference),
});
export type IngressClassSpec = Infer<typeof IngressClassSpec>;

export const IngressClass = message("io.k8s.api.networking.v1.IngressClass", {
  apiVersion: optional([], string),
  kind: optional([], string),
  metadata: optional(1, ObjectMeta),
  spec: optional(2, IngressClassSpec),
});
export type IngressClass = Infer<typeof IngressClass>;

const maxControllerBytes = 250;

function validateParameters(parameters: IngressClassParametersReference, path: string): Errors {
  const { scope, namespace } = parameters;
  const errors = checkLocalReference(parameters, path);
  if (scope === undefined) return [...errors, requiredValue(`${path}.scope`)];
  if (scope === "Namespace") {
    if (namespace === undefined)
      errors.push(requiredValue(`${path}.namespace`, "`parameters.scope` is set to 'Namespace'"));
    else errors.push(...checkDnsLabel(namespace, `${path}.namespace`));
  } else if (scope !== "Cluster") errors.push(notSupportedValue(`${path}.scope`, scope, ["Cluster", "Namespace"]));
  else if (namespace !== undefined)
    errors.push(forbiddenValue(`${path}.namespace`, "`parameters.scope` is set to 'Cluster'"));
  return errors;
}

export const ingressClassKind = defineKind<typeof IngressClass>({
  group: "networking.k8s.io",
  version: "v1",
  kind: "IngressClass",
  plural: "ingressclasses",
  singular: "ingressclass",
  namespaced: false,
  schema: IngressClass,
  generation: true,
  columns: [
    {
      ...nameColumn,
      cell: ({ metadata: { name, annotations } }) =>
        annotations?.["ingressclass.kubernetes.io/is-default-class"] === "true" ? `${name} (default)` : name,
    },
    {
      name: "Controller",
      type: "string",
      description: "The controller that serves Ingresses of this class.",
      cell: ({ spec }) => spec.controller ?? "",
    },
    {
      name: "Parameters",
      type: "string",
      description: "An object with more settings for the controller.",
      cell({ spec: { parameters } }) {
        if (parameters === undefined) return "<none>";
        const { apiGroup, kind, name } = parameters;
        return `${kind}${apiGroup === undefined ? "" : `.${apiGroup}`}/${name}`;
      },
    },
    ageColumn,
  ],
  defaults({ spec }) {
    if (spec?.parameters !== undefined) spec.parameters.scope ??= "Cluster";
  },
  validate({ spec = {} }, { old }) {
    const { controller = "", parameters } = spec;
    return [
      ...(old === undefined ? [] : checkImmutable(controller, old.spec.controller ?? "", "spec.controller")),
      ...(byteLength(controller) > maxControllerBytes ? [tooLongValue("spec.controller", maxControllerBytes)] : []),
      ...checkDomainPrefixedPath(controller, "spec.controller"),
      ...(parameters === undefined ? [] : validateParameters(parameters, "spec.parameters")),
    ];
  },
});
