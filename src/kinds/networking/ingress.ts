import { ipFamily } from "../../lib/ip.ts";
import { TypedLocalObjectReference } from "../core/reference.ts";
import { defineKind } from "../kind.ts";
import { ageColumn, nameColumn } from "../machinery/columns.ts";
import {
  dnsLabelProblems,
  dnsSubdomainProblems,
  pathSegmentProblems,
  portNameProblems,
  wildcardSubdomainProblems,
} from "../machinery/names.ts";
import {
  checkDnsSubdomain,
  checkIp,
  checkName,
  checkPortNumber,
  type Errors,
  requireName,
} from "../machinery/validation.ts";
import { ObjectMeta } from "../meta/meta.ts";
import { invalidValue, notSupportedValue, requiredValue } from "../meta/status_error.ts";
import { type DeepReadonly, type Infer, int32, list, message, optional, required, string } from "../schema.ts";
import { validateCheckAnnotation } from "./check_annotation.ts";

export const ServiceBackendPort = message(
  "io.k8s.api.networking.v1.ServiceBackendPort",
  {
    name: optional(1, string),
    number: optional(2, int32),
  },
  { mapType: "atomic" },
);
export type ServiceBackendPort = Infer<typeof ServiceBackendPort>;

export const IngressServiceBackend = message("io.k8s.api.networking.v1.IngressServiceBackend", {
  name: required(1, string),
  port: optional(2, ServiceBackendPort),
});
export type IngressServiceBackend = Infer<typeof IngressServiceBackend>;

export const IngressBackend = message("io.k8s.api.networking.v1.IngressBackend", {
  resource: optional(3, TypedLocalObjectReference),
  service: optional(4, IngressServiceBackend),
});
export type IngressBackend = Infer<typeof IngressBackend>;

export const HTTPIngressPath = message("io.k8s.api.networking.v1.HTTPIngressPath", {
  backend: required(2, IngressBackend),
  path: optional(1, string),
  pathType: required(3, string),
});
export type HTTPIngressPath = Infer<typeof HTTPIngressPath>;

export const HTTPIngressRuleValue = message("io.k8s.api.networking.v1.HTTPIngressRuleValue", {
  paths: required(1, list(HTTPIngressPath), { listType: "atomic" }),
});
export type HTTPIngressRuleValue = Infer<typeof HTTPIngressRuleValue>;

export const IngressRule = message("io.k8s.api.networking.v1.IngressRule", {
  host: optional(1, string),
  http: optional([2, 1], HTTPIngressRuleValue),
});
export type IngressRule = Infer<typeof IngressRule>;

export const IngressTLS = message("io.k8s.api.networking.v1.IngressTLS", {
  hosts: optional(1, list(string), { listType: "atomic" }),
  secretName: optional(2, string),
});
export type IngressTLS = Infer<typeof IngressTLS>;

export const IngressSpec = message("io.k8s.api.networking.v1.IngressSpec", {
  defaultBackend: optional(1, IngressBackend),
  ingressClassName: optional(4, string),
  rules: optional(3, list(IngressRule), { listType: "atomic" }),
  tls: optional(2, list(IngressTLS), { listType: "atomic" }),
});
export type IngressSpec = Infer<typeof IngressSpec>;

export const IngressPortStatus = message("io.k8s.api.networking.v1.IngressPortStatus", {
  error: optional(3, string),
  port: required(1, int32),
  protocol: required(2, string),
});
export type IngressPortStatus = Infer<typeof IngressPortStatus>;

export const IngressLoadBalancerIngress = message("io.k8s.api.networking.v1.IngressLoadBalancerIngress", {
  hostname: optional(2, string),
  ip: optional(1, string),
  ports: optional(4, list(IngressPortStatus), { listType: "atomic" }),
});
export type IngressLoadBalancerIngress = Infer<typeof IngressLoadBalancerIngress>;

export const IngressLoadBalancerStatus = message("io.k8s.api.networking.v1.IngressLoadBalancerStatus", {
  ingress: optional(1, list(IngressLoadBalancerIngress), { listType: "atomic" }),
});
export type IngressLoadBalancerStatus = Infer<typeof IngressLoadBalancerStatus>;

export const IngressStatus = message("io.k8s.api.networking.v1.IngressStatus", {
  loadBalancer: optional(1, IngressLoadBalancerStatus),
});
export type IngressStatus = Infer<typeof IngressStatus>;

export const Ingress = message("io.k8s.api.networking.v1.Ingress", {
  apiVersion: optional([], string),
  kind: optional([], string),
  metadata: optional(1, ObjectMeta),
  spec: optional(2, IngressSpec),
  status: optional(3, IngressStatus),
});
export type Ingress = Infer<typeof Ingress>;

const classAnnotation = "kubernetes.io/ingress.class";
const pathTypes: readonly string[] = ["Exact", "ImplementationSpecific", "Prefix"];

function checkHost(host: string, path: string): Errors {
  return checkName(host.includes("*") ? wildcardSubdomainProblems : dnsSubdomainProblems, host, path);
}

const checkNotIpAddress = (value: string, path: string): Errors =>
  ipFamily(value) === undefined ? [] : [invalidValue(path, value, "must be a DNS name, not an IP address")];

/**
 * Validates a reference to an object of any kind. Naming rules differ between kinds, so the name only has to be a valid
 * path segment.
 */
export function checkLocalReference(
  reference: { readonly apiGroup?: string | undefined; readonly kind: string; readonly name: string },
  path: string,
): Errors {
  const { apiGroup, kind, name } = reference;
  return [
    ...(apiGroup === undefined ? [] : checkDnsSubdomain(apiGroup, `${path}.apiGroup`)),
    ...requireName(pathSegmentProblems, kind, `${path}.kind`),
    ...requireName(pathSegmentProblems, name, `${path}.name`),
  ];
}

function validateBackend({ resource, service }: DeepReadonly<IngressBackend>, path: string): Errors {
  if (resource !== undefined && service !== undefined)
    return [invalidValue(path, "", "cannot set both resource and service backends")];
  if (resource !== undefined) return checkLocalReference(resource, `${path}.resource`);
  if (service === undefined) return [invalidValue(path, "", "resource or service backend is required")];
  const errors = requireName(dnsLabelProblems, service.name, `${path}.service.name`);
  const { name = "", number = 0 } = service.port ?? {};
  if (name !== "" && number !== 0) errors.push(invalidValue(path, "", "cannot set both port name & port number"));
  else if (name !== "") errors.push(...checkName(portNameProblems, name, `${path}.service.port.name`));
  else if (number !== 0) errors.push(...checkPortNumber(number, `${path}.service.port.number`));
  else errors.push(requiredValue(path, "port name or number is required"));
  return errors;
}

function validatePath({ path = "", pathType, backend }: DeepReadonly<HTTPIngressPath>, fieldPath: string): Errors {
  if (pathType === "") return [requiredValue(`${fieldPath}.pathType`, "pathType must be specified")];
  const errors: Errors = [];
  const reportInvalidPath = (detail: string) => errors.push(invalidValue(`${fieldPath}.path`, path, detail));
  const isLiteralPath = pathType === "Exact" || pathType === "Prefix";
  if (!pathTypes.includes(pathType)) errors.push(notSupportedValue(`${fieldPath}.pathType`, pathType, pathTypes));
  else if (!path.startsWith("/") && (isLiteralPath || path !== "")) reportInvalidPath("must be an absolute path");
  if (isLiteralPath) {
    for (const part of ["//", "/./", "/../", "%2f", "%2F"])
      if (path.includes(part)) reportInvalidPath(`must not contain '${part}'`);
    for (const suffix of ["/..", "/."]) if (path.endsWith(suffix)) reportInvalidPath(`cannot end with '${suffix}'`);
  }
  return [...errors, ...validateBackend(backend, `${fieldPath}.backend`)];
}

function validateSpec({ defaultBackend, ingressClassName, rules = [], tls = [] }: DeepReadonly<IngressSpec>): Errors {
  const errors: Errors = [];
  if (rules.length === 0 && defaultBackend === undefined)
    errors.push(invalidValue("spec", rules, "either `defaultBackend` or `rules` must be specified"));
  if (defaultBackend !== undefined) errors.push(...validateBackend(defaultBackend, "spec.defaultBackend"));
  for (const [index, { host = "", http }] of rules.entries()) {
    const fieldPath = `spec.rules[${index}]`;
    if (host !== "")
      errors.push(...checkNotIpAddress(host, `${fieldPath}.host`), ...checkHost(host, `${fieldPath}.host`));
    if (http === undefined) continue;
    if (http.paths.length === 0) errors.push(requiredValue(`${fieldPath}.http.paths`));
    for (const [itemIndex, path] of http.paths.entries())
      errors.push(...validatePath(path, `${fieldPath}.http.paths[${itemIndex}]`));
  }
  for (const [index, { hosts = [], secretName = "" }] of tls.entries()) {
    const fieldPath = `spec.tls[${index}]`;
    for (const [itemIndex, host] of hosts.entries())
      errors.push(...checkHost(host, `${fieldPath}.hosts[${itemIndex}]`));
    if (secretName !== "") errors.push(...checkDnsSubdomain(secretName, `${fieldPath}.secretName`));
  }
  if (ingressClassName !== undefined) errors.push(...checkDnsSubdomain(ingressClassName, "spec.ingressClassName"));
  return errors;
}

function validateStatus({ status }: Ingress): Errors {
  return (status?.loadBalancer?.ingress ?? []).flatMap(({ ip = "", hostname = "" }, index) => {
    const fieldPath = `status.loadBalancer.ingress[${index}]`;
    return [
      ...(ip === "" ? [] : checkIp(ip, `${fieldPath}.ip`)),
      ...(hostname === "" ? [] : checkDnsSubdomain(hostname, `${fieldPath}.hostname`)),
      ...checkNotIpAddress(hostname, `${fieldPath}.hostname`),
    ];
  });
}

function hostsText(rules: DeepReadonly<IngressRule[]>): string {
  const hosts: string[] = [];
  // As in Kubernetes, at most three hosts are listed. If more rules follow, "+ N more..." is appended. N is the number
  // of rules minus three, so it includes rules without a host.
  for (const { host = "" } of rules) {
    if (hosts.length === 3) return `${hosts.join(",")} + ${rules.length - 3} more...`;
    if (host !== "") hosts.push(host);
  }
  return hosts.length === 0 ? "*" : hosts.join(",");
}

export const ingressKind = defineKind<typeof Ingress>({
  group: "networking.k8s.io",
  version: "v1",
  kind: "Ingress",
  plural: "ingresses",
  singular: "ingress",
  shortNames: ["ing"],
  namespaced: true,
  schema: Ingress,
  status: true,
  generation: true,
  columns: [
    nameColumn,
    {
      name: "Class",
      type: "string",
      description: "The IngressClass, which selects the ingress controller.",
      cell: ({ spec }) => spec.ingressClassName ?? "<none>",
    },
    {
      name: "Hosts",
      type: "string",
      description: "The hosts of the rules; at most three are shown.",
      cell: ({ spec }) => hostsText(spec.rules ?? []),
    },
    {
      name: "Address",
      type: "string",
      description: "The load balancer's addresses.",
      cell: ({ status }) =>
        [...new Set((status.loadBalancer?.ingress ?? []).map(({ ip, hostname }) => ip || hostname || ""))]
          .filter((address) => address !== "")
          .sort()
          .join(","),
    },
    {
      name: "Ports",
      type: "string",
      description: "80, and 443 if TLS is configured.",
      cell: ({ spec }) => ((spec.tls ?? []).length > 0 ? "80, 443" : "80"),
    },
    ageColumn,
  ],
  defaults({ status }) {
    if (status !== undefined) status.loadBalancer ??= {};
  },
  validate(ingress, { old }) {
    const errors = validateSpec(ingress.spec ?? {});
    errors.push(...validateCheckAnnotation(ingress.metadata, old?.metadata));
    const annotationClass = ingress.metadata?.annotations?.[classAnnotation];
    const specClass = ingress.spec?.ingressClassName;
    if (old === undefined && annotationClass !== undefined && specClass !== undefined && annotationClass !== specClass)
      errors.push(
        invalidValue(
          `annotations.${classAnnotation}`,
          annotationClass,
          "must match `ingressClassName` when both are specified",
        ),
      );
    return errors;
  },
  validateStatus,
  warnings: ({ metadata, spec }, old) =>
    old === undefined && metadata?.annotations?.[classAnnotation] !== undefined && spec?.ingressClassName === undefined
      ? [`annotation "${classAnnotation}" is deprecated, please use 'spec.ingressClassName' instead`]
      : [],
});
