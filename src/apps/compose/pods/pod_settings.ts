/** Converts the Compose settings that apply to a whole pod: Linux namespaces, hostname, DNS and sysctls. */

import { isDnsAlias } from "../../../kinds/core/service/annotations.ts";
import type { ComposeSettings } from "../../../wherry_api/deploy/compose_settings.ts";
import type { ServiceSpec } from "../project/service_spec.ts";
import { dockerDnsNames, serviceNamesOf } from "../routing/services.ts";
import type { ConversionContext } from "../service/context.ts";
import { ComposeError } from "../syntax/compose_error.ts";
import { durationSeconds } from "../syntax/units.ts";
import { fieldIfSet } from "./container.ts";

type Fields = Readonly<Record<string, unknown>>;
type PodServices = readonly (readonly [string, ServiceSpec])[];

/** Docker's default stop grace period. */
const defaultGraceSeconds = 10;
const supportedNetworkModes = ["", "host", "none", "bridge", "default"];

/**
 * Returns the pod-level spec fields and the /etc/hosts settings. `podServices` are the Compose services that share the
 * pod. The first of them is the main service, `service`.
 */
export function podSettings(
  context: ConversionContext,
  service: string,
  podServices: PodServices,
): { readonly fields: Fields; readonly hosts: Omit<ComposeSettings, "containers"> } {
  const specs = podServices.map(([, spec]) => spec);
  const [spec = {}] = specs;
  for (const [member, memberSpec] of podServices) checkLinuxNamespaces(context, member, memberSpec, spec);
  const sysctls = Object.entries(Object.assign({}, ...specs.map((serviceSpec) => serviceSpec.sysctls)));
  // supplementalGroups applies to every container, so use it only if the pod has a single service. Otherwise, each
  // service's groups are passed to the node in the pod's `ComposeSettings` annotation.
  const groups =
    podServices.length > 1 ? [] : (spec.group_add ?? []).filter((group) => /^\d+$/.test(group)).map(Number);
  const security = {
    seccompProfile: { type: "RuntimeDefault" },
    ...fieldIfSet(
      "sysctls",
      sysctls.map(([name, value]) => ({ name, value: value ?? "" })),
    ),
    ...fieldIfSet("supplementalGroups", [...new Set(groups)]),
  };
  const gracePeriods = podServices.map(([member, serviceSpec]) =>
    durationSeconds(serviceSpec.stop_grace_period, `services.${member}.stop_grace_period`),
  );
  const extraHosts = Object.entries(spec.extra_hosts ?? {});
  // The names that /etc/hosts resolves to the node.
  const nodeHosts = extraHosts.flatMap(([name, ip]) => (ip === "host-gateway" && /^[\w.-]+$/.test(name) ? [name] : []));
  const fixedHosts = extraHosts.flatMap(([name, ip]) => {
    if (nodeHosts.includes(name)) return [];
    if (ip !== null && /^[\d.]+$|^[\da-f.]*:[\da-f.:]+$/i.test(ip)) return [[name, ip] as const];
    throw ComposeError.at(`services.${service}.extra_hosts`, `: ${name} is "${ip}", which is not an IP address`);
  });
  // Kubernetes rejects upper-case letters and underscores in hostAliases. Pass such names in the `otherHosts` field of
  // the pod's `ComposeSettings` annotation instead. The node adds them to /etc/hosts.
  const invalidAliasEntries = fixedHosts.filter(([name]) => /^[\w.-]+$/.test(name) && /[A-Z_]/.test(name));
  const aliases = fixedHosts
    .filter((one) => !invalidAliasEntries.includes(one))
    .map(([name, ip]) => ({ ip, hostnames: [name] }));
  const hasCustomDns = (spec.dns ?? []).length > 0;
  // A custom DNS server cannot resolve the project's services, so list them in /etc/hosts.
  const serviceHosts = hasCustomDns
    ? [...context.specs].flatMap(([other, serviceSpec]) => serviceNamesOf(context, other, serviceSpec))
    : [];
  const usesHostNetwork = spec.network_mode === "host";
  const sharesProcesses = specs.some(({ pid }) => podServices.some(([name]) => pid === `service:${name}`));
  const fields = {
    ...(usesHostNetwork ? { hostNetwork: true } : hostnameFieldsOf(context, service, spec)),
    ...fieldIfSet("hostAliases", aliases),
    ...fieldIfSet("dnsPolicy", hasCustomDns ? "None" : usesHostNetwork ? "ClusterFirstWithHostNet" : undefined),
    ...dnsConfigOf(spec),
    ...(spec.pid === "host" ? { hostPID: true } : {}),
    ...(spec.ipc === "host" ? { hostIPC: true } : {}),
    ...(sharesProcesses ? { shareProcessNamespace: true } : {}),
    ...fieldIfSet("runtimeClassName", runtimeClassOf(context, service, spec)),
    // Kubernetes accepts a stop signal only for a known operating system.
    ...(specs.some((serviceSpec) => serviceSpec.stop_signal !== undefined) ? { os: { name: "linux" } } : {}),
    terminationGracePeriodSeconds: Math.max(...gracePeriods.map((grace) => grace ?? defaultGraceSeconds)),
    securityContext: security,
  };
  const hosts = {
    ...fieldIfSet("nodeHosts", nodeHosts),
    ...fieldIfSet(
      "ownHosts",
      ownHostsOf(context, service, spec).filter((name) => !(name in (spec.extra_hosts ?? {}))),
    ),
    ...fieldIfSet("otherHosts", invalidAliasEntries.length === 0 ? undefined : Object.fromEntries(invalidAliasEntries)),
    ...fieldIfSet("serviceHosts", serviceHosts),
  };
  return { fields, hosts };
}

/**
 * Returns the names that /etc/hosts resolves to the pod's own IP. In Docker, the names of a service with one replica
 * resolve to its container's address. Servers such as Kafka rely on this, because they bind to their own name.
 */
function ownHostsOf(context: ConversionContext, service: string, spec: ServiceSpec): string[] {
  const { deploy, scale, network_mode: mode } = spec;
  if (mode === "host" || mode === "none" || deploy?.mode === "global" || (deploy?.replicas ?? scale ?? 1) > 1)
    return [];
  const names = [...serviceNamesOf(context, service, spec), ...dockerDnsNames(context, service, spec)];
  return [...new Set(names.filter(isDnsAlias))];
}

/** Reports Linux namespace settings that cannot be applied. `mainSpec` is the spec of the pod's main service. */
function checkLinuxNamespaces(
  { note, reject }: ConversionContext,
  service: string,
  spec: ServiceSpec,
  mainSpec: ServiceSpec,
): void {
  const where = `services.${service}`;
  const { network_mode: mode = "", userns_mode: userNamespaceMode = "" } = spec;
  const sharesMainServicePod = spec !== mainSpec;
  if (!sharesMainServicePod && !supportedNetworkModes.includes(mode))
    reject(
      `${where}.network_mode: ${mode} is not supported, and the service would get its own network. Use service:NAME`,
    );
  if (sharesMainServicePod && (spec.ports ?? []).length > 0)
    throw ComposeError.at(`${where}.ports`, ` cannot be used with network_mode: ${mode}. Publish them in that service`);
  if (sharesMainServicePod)
    note`SharedNetwork: ${where} runs beside the service whose network it uses, and is replaced and scaled with it`;
  if (sharesMainServicePod && mainSpec.network_mode === "none")
    note`NoNetwork: ${where}.network_mode: the services have no network, except that they can connect to their own node`;
  if (sharesMainServicePod && mainSpec.cap_add?.some((name) => /NET_ADMIN$/i.test(name)))
    note`VpnRange: ${where}.network_mode: other services and the DNS server are outside the container's subnet, in the Service CIDR (default: 10.43.0.0/16). If a VPN routes or filters all traffic, exempt that range`;
  if (userNamespaceMode !== "" && userNamespaceMode !== "host")
    reject(`${where}.userns_mode: user namespaces are not supported. Remove the key`);
  if (sharesMainServicePod && spec.runtime !== undefined && spec.runtime !== mainSpec.runtime)
    reject(`${where}.runtime: services that share a network need the same runtime`);
  for (const key of ["pid", "ipc"] as const) {
    const value = spec[key] ?? "";
    const isSupported =
      ["", "private", "shareable"].includes(value) ||
      (sharesMainServicePod ? value === mode || value === mainSpec[key] : value === "host");
    if (!isSupported)
      note`IgnoredNamespaceMode: ${where}.${key}: ${value} is not supported and is ignored: it needs the same network_mode`;
    if (sharesMainServicePod && mainSpec[key] === "host" && value !== "host")
      reject(
        `${where} would share the host's ${key} namespace with the service whose network it uses. Set ${key}: host in both or in neither`,
      );
  }
}

function hostnameFieldsOf({ note }: ConversionContext, service: string, { hostname, domainname }: ServiceSpec): Fields {
  if (domainname)
    note`DomainName: services.${service}.domainname is used only for DNS; the container's domain name is not set`;
  if (!hostname) return {};
  const validHostname = hostname.toLowerCase().replaceAll("_", "-");
  if (validHostname !== hostname)
    note`ChangedHostname: services.${service}.hostname: the container's own hostname is ${validHostname}`;
  return validHostname.includes(".") ? { hostnameOverride: validHostname } : { hostname: validHostname };
}

function dnsConfigOf({ dns, dns_search: searches, dns_opt: dnsOptions }: ServiceSpec): Fields {
  const options = dnsOptions?.map((option) => {
    const [name, value] = option.split(":");
    return { name, ...fieldIfSet("value", value) };
  });
  const config = {
    ...fieldIfSet("nameservers", dns?.slice(0, 3)),
    ...fieldIfSet("searches", searches),
    ...fieldIfSet("options", options),
  };
  return Object.keys(config).length === 0 ? {} : { dnsConfig: config };
}

function runtimeClassOf({ note }: ConversionContext, service: string, { runtime }: ServiceSpec): string | undefined {
  if (!runtime || runtime === "runc") return undefined;
  note`NeedsRuntimeClass: services.${service}.runtime: the container starts only if there is a RuntimeClass named ${runtime}`;
  return runtime;
}
