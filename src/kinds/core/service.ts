import { connectVerbs, defineKind } from "../kind.ts";
import { ObjectMeta } from "../meta/meta.ts";
import { type Infer, message, optional, string } from "../schema.ts";
import { forwardsAllPorts } from "./service/annotations.ts";
import { serviceColumns } from "./service/columns.ts";
import { applyServiceDefaults, prepareServiceForCreate, prepareServiceForUpdate } from "./service/defaults.ts";
import { ServiceSpec, ServiceStatus } from "./service/spec.ts";
import { validateServiceSpec, validateServiceUpdate } from "./service/validation.ts";

export { ServicePort, ServiceStatus } from "./service/spec.ts";

export const Service = message("io.k8s.api.core.v1.Service", {
  apiVersion: optional([], string),
  kind: optional([], string),
  metadata: optional(1, ObjectMeta),
  spec: optional(2, ServiceSpec),
  status: optional(3, ServiceStatus),
});
export type Service = Infer<typeof Service>;

const topologyHintsAnnotation = "service.kubernetes.io/topology-aware-hints";

/** Warns about fields that are ignored for this type of Service. */
function serviceWarnings({ metadata, spec = {} }: Service): string[] {
  const { type, clusterIP, externalName = "", externalIPs = [], loadBalancerIP = "", sessionAffinity } = spec;
  const warnings: string[] = [];
  if (metadata?.annotations?.[topologyHintsAnnotation] !== undefined)
    warnings.push(
      `annotation ${topologyHintsAnnotation} is deprecated, please use service.kubernetes.io/topology-mode instead`,
    );
  if (type === "ClusterIP" && clusterIP === "None") {
    for (const [field, isSet] of [
      ["loadBalancerIP", loadBalancerIP !== ""],
      ["externalIPs", externalIPs.length > 0],
      ["SessionAffinity", sessionAffinity === "ClientIP"],
    ])
      if (isSet) warnings.push(`spec.${field} is ignored for headless services`);
  } else if (type !== "ExternalName" && externalIPs.length > 0)
    warnings.push("spec.externalIPs is deprecated and may no longer be implemented in some clusters");
  if (type === "ExternalName" && externalIPs.length > 0)
    warnings.push('spec.externalIPs is ignored when spec.type is "ExternalName"');
  if (type !== "ExternalName" && externalName !== "")
    warnings.push('spec.externalName is ignored when spec.type is not "ExternalName"');
  return warnings;
}

export const serviceKind = defineKind<typeof Service>({
  group: "",
  version: "v1",
  kind: "Service",
  plural: "services",
  singular: "service",
  returnsDeletedObject: true,
  shortNames: ["svc"],
  categories: ["all"],
  namespaced: true,
  schema: Service,
  status: true,
  nameRule: "label",
  subresources: [{ name: "proxy", group: "", version: "v1", kind: "ServiceProxyOptions", verbs: connectVerbs }],
  columns: serviceColumns,
  selectableFields: {
    "spec.clusterIP": (service) => service.spec.clusterIP ?? "",
    "spec.type": (service) => service.spec.type ?? "",
  },
  defaults: applyServiceDefaults,
  prepareForCreate: prepareServiceForCreate,
  prepareForUpdate: prepareServiceForUpdate,
  validate({ metadata, spec = {} }, { old }) {
    const errors = validateServiceSpec(spec, forwardsAllPorts({ metadata: metadata ?? {} }));
    return old === undefined ? errors : [...validateServiceUpdate(spec, old.spec), ...errors];
  },
  warnings: serviceWarnings,
});
