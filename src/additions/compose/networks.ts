/** Compose networks as pod labels and NetworkPolicies. */
import { sha256 } from "@noble/hashes/sha2.js";
import { bytesToHex } from "@noble/hashes/utils.js";
import { isRecord } from "../../lib/record.ts";
import { ComposeError } from "./compose_error.ts";
import type { ComposedObject, Context } from "./context.ts";
import type { ServiceSpec } from "./service_spec.ts";

/** On every pod whose networks are known. Pods without it are admitted, as Docker admits the host. */
const memberLabel = "compose.wherry.io/networks";
/** The network belongs to a project in the pod's namespace. */
const ownPrefix = "network.compose.wherry.io/";
/** The network is external or has an explicit name, so it is the same one in all namespaces. */
const sharedPrefix = "shared-network.compose.wherry.io/";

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

/** Options of Docker's bridge driver whose values restrict access. */
const restrictions: Readonly<Record<string, (value: string) => boolean>> = {
  "com.docker.network.bridge.enable_icc": (value) => value === "false",
  "com.docker.network.bridge.enable_ip_masquerade": (value) => value === "false",
  "com.docker.network.bridge.host_binding_ipv4": (value) => value !== "0.0.0.0",
};

function networksOf({ project, reject }: Context, service: string, spec: ServiceSpec): Network[] {
  if (spec.network_mode === "none" || spec.network_mode === "host") return [];
  const keys = Object.keys(spec.networks ?? {});
  return (keys.length === 0 ? ["default"] : keys).map((key) => {
    const described = project.networks[key] ?? (key === "default" ? {} : undefined);
    if (described === undefined)
      throw new ComposeError(`services.${service}.networks: ${key} is not declared in the top-level networks`);
    const { external, internal, driver_opts: options } = described;
    const name = isRecord(external) ? (external.name ?? described.name) : described.name;
    for (const [option, value] of Object.entries(isRecord(options) ? options : {}))
      if (Object.hasOwn(restrictions, option) && restrictions[option]?.(String(value)))
        reject(
          `networks.${key}.driver_opts: ${option} is not supported, so its restriction would not apply. Use separate or internal networks, or a host IP in ports, and remove the option`,
        );
    const isExternal = external !== undefined && external !== null && String(external) !== "false";
    const given = typeof name === "string" ? name : isExternal ? key : undefined;
    return {
      name: labelName(given ?? `${project.name}_${key}`),
      isShared: given !== undefined,
      isInternal: isTrue(internal),
    };
  });
}

/** Whether the service has no route to the host and the internet. Docker publishes no ports for it. */
export function isIsolated(context: Context, service: string, spec: ServiceSpec): boolean {
  return spec.network_mode !== "host" && networksOf(context, service, spec).every(({ isInternal }) => isInternal);
}

/** For the cluster's DNS server, which resolves short names within these networks. */
export function networkNames(context: Context, service: string, spec: ServiceSpec): string[] {
  return networksOf(context, service, spec).map(({ name, isShared }) => (isShared ? `shared:${name}` : name));
}

export function networkLabels(context: Context, service: string, spec: ServiceSpec): Record<string, string> {
  const keys = networksOf(context, service, spec).map(
    ({ name, isShared }) => (isShared ? sharedPrefix : ownPrefix) + name,
  );
  return Object.fromEntries([memberLabel, ...keys].map((key) => [key, "true"]));
}

function peersIn({ name, isShared }: Network) {
  const having = (key: string) => ({ podSelector: { matchLabels: { [key]: "true" } } });
  const anywhere = { namespaceSelector: {} };
  return [
    { ...having(ownPrefix + name), ...(isShared ? anywhere : {}) },
    { ...having(sharedPrefix + name), ...anywhere },
  ];
}

/** `selector` selects the service's pods. `published` are the container ports that any client may reach. */
export function policyOf(
  context: Context,
  service: string,
  spec: ServiceSpec,
  selector: Readonly<Record<string, string>>,
  published: readonly { readonly port: number; readonly protocol: string }[],
): ComposedObject[] {
  if (spec.network_mode === "host") return [];
  const peers = networksOf(context, service, spec).flatMap(peersIn);
  const others = {
    namespaceSelector: {},
    podSelector: { matchExpressions: [{ key: memberLabel, operator: "DoesNotExist" }] },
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
  const isClosed = isIsolated(context, service, spec);
  if (isClosed && peers.length > 0)
    context.note(
      `services.${service}.networks: an internal network blocks other hosts, but not DNS queries or connections to the service's own node`,
    );
  const ingress = [{ from: [...peers, others] }, ...(published.length === 0 ? [] : [{ ports: published }])];
  return [
    {
      apiVersion: "networking.k8s.io/v1",
      kind: "NetworkPolicy",
      metadata: { name: `${context.names.get(service)}-networks`, labels: context.labels },
      spec: {
        podSelector: { matchLabels: selector },
        policyTypes: isClosed ? ["Ingress", "Egress"] : ["Ingress"],
        ...(peers.length === 0 ? {} : { ingress }),
        ...(isClosed && peers.length > 0 ? { egress: [{ to: peers }, dns] } : {}),
      },
    },
  ];
}
