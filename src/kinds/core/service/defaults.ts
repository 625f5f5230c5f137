import { ipFamily } from "../../../lib/ip.ts";
import { sameValue } from "../../machinery/equality.ts";
import type { DeepReadonly } from "../../schema.ts";
import type { ServicePort, ServiceSpec, ServiceStatus } from "./spec.ts";

interface ServiceLike {
  spec?: ServiceSpec | undefined;
  status?: ServiceStatus | undefined;
}

export function applyServiceDefaults(service: ServiceLike): void {
  service.spec ??= {};
  const { spec, status } = service;
  if (status !== undefined) status.loadBalancer ??= {};
  spec.sessionAffinity ||= "None";
  if (spec.sessionAffinity === "None") delete spec.sessionAffinityConfig;
  if (spec.sessionAffinity === "ClientIP" && spec.sessionAffinityConfig?.clientIP?.timeoutSeconds === undefined)
    spec.sessionAffinityConfig = { clientIP: { timeoutSeconds: 10_800 } };
  spec.type ||= "ClusterIP";
  for (const port of spec.ports ?? []) {
    port.protocol ||= "TCP";
    port.targetPort ||= port.port;
  }
  if (isExternallyAccessible(spec)) spec.externalTrafficPolicy ||= "Cluster";
  if (spec.type !== "ExternalName") spec.internalTrafficPolicy ||= "Cluster";
  if (spec.type === "LoadBalancer") {
    spec.allocateLoadBalancerNodePorts ??= true;
    for (const ingress of status?.loadBalancer?.ingress ?? []) if (ingress.ip) ingress.ipMode ??= "VIP";
  }
}

function isExternallyAccessible(spec: Spec): boolean {
  if (spec.type === "LoadBalancer" || spec.type === "NodePort") return true;
  return spec.type === "ClusterIP" && (spec.externalIPs ?? []).length > 0;
}

/** Runs before IP allocation: makes clusterIP and clusterIPs consistent, and chooses the IP family. */
export function prepareServiceForCreate(service: ServiceLike): void {
  service.status = { loadBalancer: {} };
  const spec = service.spec;
  if (spec === undefined) return;
  if (spec.type === "ExternalName") return;
  if (spec.clusterIP && spec.clusterIPs === undefined) spec.clusterIPs = [spec.clusterIP];
  if (!spec.clusterIP) delete spec.clusterIP;
  chooseIpFamilies(spec);
}

function chooseIpFamilies(spec: ServiceSpec): void {
  const headless = spec.clusterIP === "None";
  const hasSelector = Object.keys(spec.selector ?? {}).length > 0;
  spec.ipFamilyPolicy ??= headless && !hasSelector ? "RequireDualStack" : "SingleStack";
  if (spec.ipFamilies === undefined || spec.ipFamilies.length === 0) {
    const clusterIpFamilies = (spec.clusterIPs ?? []).map(ipFamily).filter((family) => family !== undefined);
    spec.ipFamilies = clusterIpFamilies.length > 0 ? clusterIpFamilies : ["IPv4"];
  }
  // A headless Service without a selector has user-managed endpoints, which may be of both IP families.
  if (headless && !hasSelector && spec.ipFamilyPolicy !== "SingleStack" && spec.ipFamilies.length === 1)
    spec.ipFamilies.push(spec.ipFamilies[0] === "IPv4" ? "IPv6" : "IPv4");
}

/**
 * Preserves allocated values that an update omits, as happens with `kubectl replace`. Also drops the values that the
 * new Service type does not use.
 */
export function prepareServiceForUpdate(service: ServiceLike, old: DeepReadonly<ServiceLike>): void {
  const spec = service.spec;
  const oldSpec = old.spec;
  if (spec === undefined || oldSpec === undefined) return;
  dropUnusedFields(spec, oldSpec);
  if (!isLoadBalancer(spec) && service.status !== undefined) service.status.loadBalancer = {};
  if (spec.type === "ExternalName") return;
  if (oldSpec.type !== "ExternalName") {
    // An older Kubernetes client may change clusterIP without changing clusterIPs. Copy the new value to clusterIPs,
    // because validation checks that field to reject a changed IP.
    if (
      spec.clusterIP &&
      spec.clusterIP !== oldSpec.clusterIP &&
      String(spec.clusterIPs) === String(oldSpec.clusterIPs)
    )
      spec.clusterIPs = [spec.clusterIP];
    if (!spec.clusterIP && oldSpec.clusterIP !== undefined) spec.clusterIP = oldSpec.clusterIP;
    if (spec.clusterIPs === undefined && spec.clusterIP === oldSpec.clusterIP && oldSpec.clusterIPs !== undefined)
      spec.clusterIPs = [...oldSpec.clusterIPs];
    spec.ipFamilyPolicy ??= oldSpec.ipFamilyPolicy;
    if (spec.ipFamilies === undefined && oldSpec.ipFamilies !== undefined) spec.ipFamilies = [...oldSpec.ipFamilies];
  }
  if (spec.clusterIP && spec.clusterIPs === undefined) spec.clusterIPs = [spec.clusterIP];
  chooseIpFamilies(spec);
  keepNodePorts(spec, oldSpec);
  if (hasHealthCheck(spec) && !spec.healthCheckNodePort && oldSpec.healthCheckNodePort !== undefined)
    spec.healthCheckNodePort = oldSpec.healthCheckNodePort;
}

type Spec = DeepReadonly<ServiceSpec>;

const isLoadBalancer = ({ type }: Spec) => type === "LoadBalancer";
const hasHealthCheck = (spec: Spec) => isLoadBalancer(spec) && spec.externalTrafficPolicy === "Local";
/** Fields that apply only to some Services, each with its condition. */
const conditionalFields: readonly (readonly [(spec: Spec) => boolean, readonly (keyof ServiceSpec)[]])[] = [
  [
    ({ type }) => type !== "ExternalName",
    ["clusterIP", "clusterIPs", "ipFamilies", "ipFamilyPolicy", "internalTrafficPolicy"],
  ],
  [isExternallyAccessible, ["externalTrafficPolicy"]],
  [isLoadBalancer, ["allocateLoadBalancerNodePorts", "loadBalancerClass"]],
  [hasHealthCheck, ["healthCheckNodePort"]],
];

/**
 * Drops the fields that the new Service type does not use. A field that the update itself changed is kept, so that
 * validation can reject it.
 */
function dropUnusedFields(spec: ServiceSpec, oldSpec: Spec): void {
  if (!spec.clusterIP) {
    // If an older Kubernetes client clears only clusterIP, clear clusterIPs too.
    delete spec.clusterIP;
    if (sameValue(spec.clusterIPs, oldSpec.clusterIPs)) delete spec.clusterIPs;
  }
  for (const [appliesTo, fields] of conditionalFields) {
    if (appliesTo(spec) || !appliesTo(oldSpec)) continue;
    for (const field of fields) if (sameValue(spec[field], oldSpec[field])) delete spec[field];
  }
  if (!usesNodePorts(spec)) dropNodePorts(spec, oldSpec);
}

export function usesNodePorts(spec: Spec): boolean {
  return spec.type === "NodePort" || (spec.type === "LoadBalancer" && spec.allocateLoadBalancerNodePorts !== false);
}

const portKey = ({ protocol, port }: DeepReadonly<ServicePort>) => `${protocol}/${port}`;
const nodePortsOf = (spec: Spec) => new Map((spec.ports ?? []).map((port) => [portKey(port), port.nodePort]));

function keepNodePorts(spec: ServiceSpec, oldSpec: Spec): void {
  if (!usesNodePorts(spec) || !usesNodePorts(oldSpec)) return;
  const oldNodePorts = nodePortsOf(oldSpec);
  const usedNodePorts = new Set((spec.ports ?? []).map(({ nodePort }) => nodePort));
  for (const port of spec.ports ?? []) {
    const oldNodePort = oldNodePorts.get(portKey(port));
    if (!port.nodePort && oldNodePort && !usedNodePorts.has(oldNodePort)) port.nodePort = oldNodePort;
  }
}

function dropNodePorts(spec: ServiceSpec, oldSpec: Spec): void {
  if (!usesNodePorts(oldSpec)) return;
  const oldNodePorts = nodePortsOf(oldSpec);
  for (const port of spec.ports ?? []) if (port.nodePort === oldNodePorts.get(portKey(port))) delete port.nodePort;
}
