import { defineKind } from "../kind.ts";
import { ageColumn, nameColumn } from "../machinery/columns.ts";
import { checkDnsSubdomain } from "../machinery/validation.ts";
import { ObjectMeta } from "../meta/meta.ts";
import { type FieldError, forbiddenValue, invalidValue, requiredValue } from "../meta/status_error.ts";
import { boolean, bytes, type Infer, int32, list, message, optional, required, string, time } from "../schema.ts";

export const ServiceReference = message("io.k8s.kube-aggregator.pkg.apis.apiregistration.v1.ServiceReference", {
  name: optional(2, string),
  namespace: optional(1, string),
  port: optional(3, int32),
});
export type ServiceReference = Infer<typeof ServiceReference>;

export const APIServiceSpec = message("io.k8s.kube-aggregator.pkg.apis.apiregistration.v1.APIServiceSpec", {
  caBundle: optional(5, bytes, { listType: "atomic" }),
  group: optional(2, string),
  groupPriorityMinimum: required(7, int32),
  insecureSkipTLSVerify: optional(4, boolean),
  service: optional(1, ServiceReference),
  version: optional(3, string),
  versionPriority: required(8, int32),
});
export type APIServiceSpec = Infer<typeof APIServiceSpec>;

export const APIServiceCondition = message("io.k8s.kube-aggregator.pkg.apis.apiregistration.v1.APIServiceCondition", {
  lastTransitionTime: optional(3, time),
  message: optional(5, string),
  reason: optional(4, string),
  status: required(2, string),
  type: required(1, string),
});
export type APIServiceCondition = Infer<typeof APIServiceCondition>;

export const APIServiceStatus = message("io.k8s.kube-aggregator.pkg.apis.apiregistration.v1.APIServiceStatus", {
  conditions: optional(1, list(APIServiceCondition), {
    patchMergeKey: "type",
    patchStrategy: "merge",
    listType: "map",
    listMapKeys: ["type"],
  }),
});
export type APIServiceStatus = Infer<typeof APIServiceStatus>;

export const APIService = message("io.k8s.kube-aggregator.pkg.apis.apiregistration.v1.APIService", {
  apiVersion: optional([], string),
  kind: optional([], string),
  metadata: optional(1, ObjectMeta),
  spec: optional(2, APIServiceSpec),
  status: optional(3, APIServiceStatus),
});
export type APIService = Infer<typeof APIService>;

/**
 * An APIService specifies where an API group version is served: by this API server ("Local"), or by an extension API
 * server behind a Service.
 */
export const apiServiceKind = defineKind<typeof APIService>({
  group: "apiregistration.k8s.io",
  version: "v1",
  kind: "APIService",
  plural: "apiservices",
  singular: "apiservice",
  categories: ["api-extensions"],
  namespaced: false,
  schema: APIService,
  status: true,
  nameRule: "path",
  columns: [
    nameColumn,
    {
      name: "Service",
      type: "string",
      description: "The Service of the extension API server, or Local if this server serves the API.",
      cell: ({ spec: { service } }) => (service ? `${service.namespace}/${service.name}` : "Local"),
    },
    {
      name: "Available",
      type: "string",
      description: "Whether the API is available, and the reason if it is not.",
      cell({ status }) {
        const condition = status.conditions?.find(({ type }) => type === "Available");
        if (!condition) return "Unknown";
        return condition.status === "True" ? "True" : `${condition.status} (${condition.reason ?? ""})`;
      },
    },
    ageColumn,
  ],
  defaults({ spec: { service } = { groupPriorityMinimum: 0, versionPriority: 0 } }) {
    if (service) service.port ??= 443;
  },
  validate({ metadata = {}, spec = { groupPriorityMinimum: 0, versionPriority: 0 } }) {
    const { group = "", version = "", service, caBundle = "", insecureSkipTLSVerify = false } = spec;
    const errors: FieldError[] = [];
    const name = `${version}.${group}`;
    if (metadata.name !== name)
      errors.push(invalidValue("metadata.name", metadata.name, `must be \`spec.version+"."+spec.group\`: "${name}"`));
    if (group !== "") errors.push(...checkDnsSubdomain(group, "spec.group"));
    // Only the core API, v1, may have an empty group.
    else if (version !== "v1")
      errors.push(requiredValue("spec.group", "only v1 may have an empty group and it better be legacy kube"));
    if (version === "") errors.push(requiredValue("spec.version"));
    if (spec.groupPriorityMinimum <= 0 || spec.groupPriorityMinimum > 20000)
      errors.push(
        invalidValue("spec.groupPriorityMinimum", spec.groupPriorityMinimum, "must be positive and less than 20000"),
      );
    if (spec.versionPriority <= 0 || spec.versionPriority > 1000)
      errors.push(invalidValue("spec.versionPriority", spec.versionPriority, "must be positive and less than 1000"));
    if (!service) {
      if (caBundle !== "") errors.push(forbiddenValue("spec.caBundle", "local APIServices may not have a caBundle"));
      if (insecureSkipTLSVerify)
        errors.push(
          forbiddenValue("spec.insecureSkipTLSVerify", "local APIServices may not have insecureSkipTLSVerify"),
        );
      return errors;
    }
    if (!service.namespace) errors.push(requiredValue("spec.service.namespace"));
    if (!service.name) errors.push(requiredValue("spec.service.name"));
    const { port = 443 } = service;
    if (port < 1 || port > 65535)
      errors.push(invalidValue("spec.service.port", port, "port is not valid: must be between 1 and 65535, inclusive"));
    if (insecureSkipTLSVerify && caBundle !== "")
      errors.push(invalidValue("spec.insecureSkipTLSVerify", true, "may not be true if caBundle is present"));
    return errors;
  },
});
