/** Converts Compose networks to pod labels and NetworkPolicies. */
import { sha256 } from "@noble/hashes/sha2.js";
import { bytesToHex } from "@noble/hashes/utils.js";
import { isRecord } from "../../../lib/record.ts";
import type { ServiceSpec } from "../project/service_spec.ts";
import { ComposeError } from "../syntax/compose_error.ts";
import type { ComposedObject, ConversionContext } from "./context.ts";

/**
 * A label on every pod that was generated from a Compose file. The generated NetworkPolicies isolate only these pods
 * from each other. Any pod without this label may connect to a Compose service, just as the host may in Docker.
 */
const composePodLabel = "compose.wherry.io/networks";
/** The label prefix for a network that belongs to a project in the pod's namespace. */
const projectNetworkPrefix = "network.compose.wherry.io/";
/**
 * The label prefix for a network that is external or has an explicit name, and is therefore shared by all namespaces.
 */
export const sharedNetworkPrefix = "shared-network.compose.wherry.io/";

interface Network {
  /** Docker's name for the network, converted to a valid label name. */
  readonly name: string;
  readonly isShared: boolean;
  readonly isInternal: boolean;
}

const isTrue = (value: unknown) => value === true || value === "true";

function labelName(name: string): string {
  if (/^[a-zA-Z0-9]([\w.-]{0,61}[a-zA-Z0-9])?$/.test(name)) return name;
  return bytesToHex(sha256(new TextEncoder().encode(name))).slice(0, 20);
}

/**
 * Options of Docker's bridge driver that can restrict access. Each function returns true if the option's value is
 * restrictive.
 */
const restrictiveOptions: Readonly<Record<string, (value: string) => boolean>> = {
  "com.docker.network.bridge.enable_icc": (value) => value === "false",
  "com.docker.network.bridge.enable_ip_masquerade": (value) => value === "false",
  "com.docker.network.bridge.host_binding_ipv4": (value) => value !== "0.0.0.0",
};

function networksOf({ project, reject }: ConversionContext, service: string, spec: ServiceSpec): Network[] {
  if (spec.network_mode === "none" || spec.network_mode === "host") return [];
  const keys = Object.keys(spec.networks ?? {});
  return (keys.length === 0 ? ["default"] : keys).map((key) => {
    const definition = project.networks[key] ?? (key === "default" ? {} : undefined);
    if (definition === undefined)
      throw ComposeError.at(`services.${service}.networks`, `: ${key} is not declared in the top-level networks`);
    const { external, internal, driver_opts: options } = definition;
    const name = isRecord(external) ? (external.name ?? definition.name) : definition.name;
    for (const [option, value] of Object.entries(isRecord(options) ? options : {}))
      if (Object.hasOwn(restrictiveOptions, option) && restrictiveOptions[option]?.(String(value)))
        reject(
          `networks.${key}.driver_opts: ${option} is not supported, so its restriction would not apply. Use separate or internal networks, or a host IP in ports, and remove the option`,
        );
    const isExternal = external !== undefined && external !== null && String(external) !== "false";
    const explicitName = typeof name === "string" ? name : isExternal ? key : undefined;
    return {
      name: labelName(explicitName ?? `${project.name}_${key}`),
      isShared: explicitName !== undefined,
      isInternal: isTrue(internal),
    };
  });
}

/** Whether the service is cut off from both the host and the internet. Docker publishes no ports for such a service. */
export function isIsolated(context: ConversionContext, service: string, spec: ServiceSpec): boolean {
  return spec.network_mode !== "host" && networksOf(context, service, spec).every(({ isInternal }) => isInternal);
}

/**
 * Returns the names of the service's networks. The cluster's DNS server uses them to resolve short hostnames within
 * those networks.
 */
export function networkNames(context: ConversionContext, service: string, spec: ServiceSpec): string[] {
  return networksOf(context, service, spec).map(({ name, isShared }) => (isShared ? `shared:${name}` : name));
}

export function networkLabels(context: ConversionContext, service: string, spec: ServiceSpec): Record<string, string> {
  const keys = networksOf(context, service, spec).map(
    ({ name, isShared }) => (isShared ? sharedNetworkPrefix : projectNetworkPrefix) + name,
  );
  return Object.fromEntries([composePodLabel, ...keys].map((key) => [key, "true"]));
}

function peersIn({ name, isShared }: Network) {
  const podsWithLabel = (key: string) => ({ podSelector: { matchLabels: { [key]: "true" } } });
  const anyNamespace = { namespaceSelector: {} };
  return [
    { ...podsWithLabel(projectNetworkPrefix + name), ...(isShared ? anyNamespace : {}) },
    { ...podsWithLabel(sharedNetworkPrefix + name), ...anyNamespace },
  ];
}

/**
 * Returns a list with the service's NetworkPolicy, or an empty list if the service uses the host's network. `selector`
 * selects the service's pods. `publishedPorts` are the container ports that any client may reach.
 */
export function networkPoliciesOf(
  context: ConversionContext,
  service: string,
  spec: ServiceSpec,
  selector: Readonly<Record<string, string>>,
  publishedPorts: readonly { readonly port: number; readonly protocol: string }[],
): ComposedObject[] {
  if (spec.network_mode === "host") return [];
  const peers = networksOf(context, service, spec).flatMap(peersIn);
  const nonComposePods = {
    namespaceSelector: {},
    podSelector: { matchExpressions: [{ key: composePodLabel, operator: "DoesNotExist" }] },
  };
  const dns = {
    to: [
      {
        namespaceSelector: { matchLabels: { "kubernetes.io/metadata.name": "kube-system" } },
        podSelector: { matchLabels: { "k8s-app": "kube-dns" } },
      },
    ],
    ports: ["UDP", "TCP"].map((protocol) => ({ port: 53, protocol })),
  };
  const isServiceIsolated = isIsolated(context, service, spec);
  if (isServiceIsolated && peers.length > 0)
    context.note`InternalNetwork: services.${service}.networks: an internal network blocks other hosts, but not DNS queries or connections to the service's own node`;
  const ingress = [
    { from: [...peers, nonComposePods] },
    ...(publishedPorts.length === 0 ? [] : [{ ports: publishedPorts }]),
  ];
  return [
    {
      apiVersion: "networking.k8s.io/v1",
      kind: "NetworkPolicy",
      metadata: { name: `${context.objectNames.get(service)}-networks`, labels: context.labels },
      spec: {
        podSelector: { matchLabels: selector },
        policyTypes: isServiceIsolated ? ["Ingress", "Egress"] : ["Ingress"],
        ...(peers.length === 0 ? {} : { ingress }),
        ...(isServiceIsolated && peers.length > 0 ? { egress: [{ to: peers }, dns] } : {}),
      },
    },
  ];
}
