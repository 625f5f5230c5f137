import { cidrWarnings, isStrictSubnet, parseCidr } from "../../lib/ip.ts";
import { defineKind } from "../kind.ts";
import { ageColumn, nameColumn } from "../machinery/columns.ts";
import { checkCidr, checkPort, checkPortNumber, type Errors, validateLabelSelector } from "../machinery/validation.ts";
import { displaySelector } from "../meta/label_selector.ts";
import { LabelSelector, ObjectMeta } from "../meta/meta.ts";
import { forbiddenValue, invalidValue, notSupportedValue, requiredValue } from "../meta/status_error.ts";
import {
  type DeepReadonly,
  type Infer,
  int32,
  intOrString,
  list,
  message,
  optional,
  required,
  string,
} from "../schema.ts";

export const IPBlock = message("io.k8s.api.networking.v1.IPBlock", {
  cidr: required(1, string),
  except: optional(2, list(string), { listType: "atomic" }),
});
export type IPBlock = Infer<typeof IPBlock>;

export const NetworkPolicyPort = message("io.k8s.api.networking.v1.NetworkPolicyPort", {
  endPort: optional(3, int32),
  port: optional(2, intOrString),
  protocol: optional(1, string),
});
export type NetworkPolicyPort = Infer<typeof NetworkPolicyPort>;

export const NetworkPolicyPeer = message("io.k8s.api.networking.v1.NetworkPolicyPeer", {
  ipBlock: optional(3, IPBlock),
  namespaceSelector: optional(2, LabelSelector),
  podSelector: optional(1, LabelSelector),
});
export type NetworkPolicyPeer = Infer<typeof NetworkPolicyPeer>;

export const NetworkPolicyEgressRule = message("io.k8s.api.networking.v1.NetworkPolicyEgressRule", {
  ports: optional(1, list(NetworkPolicyPort), { listType: "atomic" }),
  to: optional(2, list(NetworkPolicyPeer), { listType: "atomic" }),
});
export type NetworkPolicyEgressRule = Infer<typeof NetworkPolicyEgressRule>;

export const NetworkPolicyIngressRule = message("io.k8s.api.networking.v1.NetworkPolicyIngressRule", {
  from: optional(2, list(NetworkPolicyPeer), { listType: "atomic" }),
  ports: optional(1, list(NetworkPolicyPort), { listType: "atomic" }),
});
export type NetworkPolicyIngressRule = Infer<typeof NetworkPolicyIngressRule>;

export const NetworkPolicySpec = message("io.k8s.api.networking.v1.NetworkPolicySpec", {
  egress: optional(3, list(NetworkPolicyEgressRule), { listType: "atomic" }),
  ingress: optional(2, list(NetworkPolicyIngressRule), { listType: "atomic" }),
  podSelector: optional(1, LabelSelector),
  policyTypes: optional(4, list(string), { listType: "atomic" }),
});
export type NetworkPolicySpec = Infer<typeof NetworkPolicySpec>;

export const NetworkPolicy = message("io.k8s.api.networking.v1.NetworkPolicy", {
  apiVersion: optional([], string),
  kind: optional([], string),
  metadata: optional(1, ObjectMeta),
  spec: optional(2, NetworkPolicySpec),
});
export type NetworkPolicy = Infer<typeof NetworkPolicy>;

const policyTypes: readonly string[] = ["Ingress", "Egress"];
/** The supported protocols, in the order of Kubernetes' error message. */
const policyProtocols: readonly string[] = ["TCP", "UDP", "SCTP"];

function validatePort({ protocol, port, endPort }: DeepReadonly<NetworkPolicyPort>, path: string): Errors {
  const errors: Errors = [];
  const reportInvalidEndPort = (detail: string) => errors.push(invalidValue(`${path}.endPort`, endPort, detail));
  if (protocol !== undefined && !policyProtocols.includes(protocol))
    errors.push(notSupportedValue(`${path}.protocol`, protocol, policyProtocols, true));
  if (port !== undefined) errors.push(...checkPort(port, `${path}.port`));
  if (endPort === undefined) return errors;
  if (port === undefined) reportInvalidEndPort("may not be specified when `port` is not specified");
  else if (typeof port === "string") reportInvalidEndPort("may not be specified when `port` is non-numeric");
  else {
    // Kubernetes reports the value of `port` here, not `endPort`.
    if (endPort < port) errors.push(invalidValue(`${path}.endPort`, port, "must be greater than or equal to `port`"));
    errors.push(...checkPortNumber(endPort, `${path}.endPort`));
  }
  return errors;
}

function validateIpBlock({ cidr, except = [] }: DeepReadonly<IPBlock>, path: string): Errors {
  if (cidr === "") return [requiredValue(`${path}.cidr`)];
  const errors = checkCidr(cidr, `${path}.cidr`);
  const network = parseCidr(cidr);
  for (const [index, text] of except.entries()) {
    const exceptPath = `${path}.except[${index}]`;
    errors.push(...checkCidr(text, exceptPath));
    const excludedNetwork = parseCidr(text);
    if (excludedNetwork !== undefined && network !== undefined && !isStrictSubnet(excludedNetwork, network))
      errors.push(invalidValue(exceptPath, text, "must be a strict subset of `cidr`"));
  }
  return errors;
}

function validatePeer(peer: DeepReadonly<NetworkPolicyPeer>, path: string): Errors {
  const { podSelector, namespaceSelector, ipBlock } = peer;
  const errors: Errors = [];
  for (const [field, selector] of Object.entries({ podSelector, namespaceSelector }))
    if (selector !== undefined) errors.push(...validateLabelSelector(selector, `${path}.${field}`));
  if (ipBlock !== undefined) errors.push(...validateIpBlock(ipBlock, `${path}.ipBlock`));
  const hasSelector = podSelector !== undefined || namespaceSelector !== undefined;
  if (!hasSelector && ipBlock === undefined) errors.push(requiredValue(path, "must specify a peer"));
  if (hasSelector && ipBlock !== undefined)
    errors.push(forbiddenValue(path, "may not specify both ipBlock and another peer"));
  return errors;
}

/**
 * Returns all ingress and egress rules. `rulePath` is a rule's field path, and `peersField` is the name of its peer
 * list.
 */
function rulesOf({ ingress = [], egress = [] }: DeepReadonly<NetworkPolicySpec>) {
  return [
    ...ingress.map(({ ports = [], from = [] }, index) => ({
      rulePath: `spec.ingress[${index}]`,
      ports,
      peersField: "from",
      peers: from,
    })),
    ...egress.map(({ ports = [], to = [] }, index) => ({
      rulePath: `spec.egress[${index}]`,
      ports,
      peersField: "to",
      peers: to,
    })),
  ];
}

function validateSpec(spec: DeepReadonly<NetworkPolicySpec>): Errors {
  const errors = validateLabelSelector(spec.podSelector ?? {}, "spec.podSelector");
  for (const { rulePath, ports, peersField, peers } of rulesOf(spec)) {
    for (const [index, port] of ports.entries()) errors.push(...validatePort(port, `${rulePath}.ports[${index}]`));
    for (const [index, peer] of peers.entries())
      errors.push(...validatePeer(peer, `${rulePath}.${peersField}[${index}]`));
  }
  const types = spec.policyTypes ?? [];
  if (types.length > policyTypes.length)
    return [...errors, invalidValue("spec.policyTypes", types, "may not specify more than two policyTypes")];
  for (const [index, type] of types.entries())
    if (!policyTypes.includes(type))
      errors.push(notSupportedValue(`spec.policyTypes[${index}]`, type, policyTypes, true));
  return errors;
}

export const networkPolicyKind = defineKind<typeof NetworkPolicy>({
  group: "networking.k8s.io",
  version: "v1",
  kind: "NetworkPolicy",
  plural: "networkpolicies",
  singular: "networkpolicy",
  shortNames: ["netpol"],
  namespaced: true,
  schema: NetworkPolicy,
  generation: true,
  columns: [
    nameColumn,
    {
      name: "Pod-Selector",
      type: "string",
      description: "The pods that the policy is for.",
      cell: ({ spec }) => displaySelector(spec.podSelector ?? {}),
    },
    ageColumn,
  ],
  defaults({ spec }) {
    if (spec === undefined) return;
    spec.podSelector ??= {};
    for (const rule of [...(spec.ingress ?? []), ...(spec.egress ?? [])])
      for (const port of rule.ports ?? []) port.protocol ??= "TCP";
    // The default is always Ingress, plus Egress if the policy has egress rules.
    if ((spec.policyTypes ?? []).length === 0)
      spec.policyTypes = (spec.egress ?? []).length > 0 ? ["Ingress", "Egress"] : ["Ingress"];
  },
  validate: ({ spec = {} }) => validateSpec(spec),
  warnings: ({ spec = {} }) =>
    rulesOf(spec).flatMap(({ rulePath, peersField, peers }) =>
      peers.flatMap(({ ipBlock }, index) => {
        if (ipBlock === undefined) return [];
        const ipBlockPath = `${rulePath}.${peersField}[${index}].ipBlock`;
        return [
          ...cidrWarnings(ipBlock.cidr, `${ipBlockPath}.cidr`),
          ...(ipBlock.except ?? []).flatMap((text, exceptIndex) =>
            cidrWarnings(text, `${ipBlockPath}.except[${exceptIndex}]`),
          ),
        ];
      }),
    ),
});
