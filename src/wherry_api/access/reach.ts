/** Finds what an object gets beyond its app's own containers, volumes and domains. This module does no I/O. */
import { networksAnnotation } from "../../kinds/core/service/annotations.ts";
import { fieldOf, isRecord, listAt } from "../../lib/record.ts";
import { composeSettingsAnnotation, composeSettingsOf, needsHostAccess } from "../deploy/compose_settings.ts";
import { parseRouters, routersAnnotation } from "../networking/routers.ts";
import { podTemplatePaths, privateVolumeKeys, probedHostsOf } from "../storage/fork_rules.ts";
import { containersOfSpec, deviceAccess, hostStorageOf, privilegesOf } from "./host_access.ts";
import { apiTokenAccess, type Limits, networkAccess, networksOfLabels } from "./limits.ts";

type Owner = Pick<Limits, "namespace" | "apps">;

const typeOf = (object: unknown) =>
  `${String(fieldOf(object, "apiVersion")).replace(/\/?[^/]*$/, "")}/${fieldOf(object, "kind")}`;

export function podTemplateOf(object: unknown): unknown {
  const path = podTemplatePaths[typeOf(object)];
  return path && fieldOf(object, ...path);
}

const annotationsOf = (object: unknown) => Object.entries(fieldOf(object, "metadata", "annotations") ?? {});
const texts = (list: readonly unknown[]) => list.filter((one): one is string => typeof one === "string" && one !== "");

/** Each text completes "the app would get ...". An app's limits store them, so the wording must not change. */
export function reachOf(object: unknown, owner: Owner): string[] {
  const template = podTemplateOf(object);
  if (template !== undefined) return reachOfPod(template, owner);
  switch (typeOf(object)) {
    case "/Service":
      return reachOfService(object, owner);
    case "networking.k8s.io/Ingress":
      return reachOfIngress(object, owner);
    case "/Secret":
      return fieldOf(object, "type") === "kubernetes.io/service-account-token" ? ["a lasting token for the API"] : [];
    case "traefik.io/Middleware":
      return reachOfMiddleware(fieldOf(object, "spec"), owner);
    default:
      return [];
  }
}

/** The ports of the servers that the object takes. */
export function publishedPortsOf(object: unknown): string[] {
  const describe = (field: string) => (port: unknown) =>
    fieldOf(port, field) ? `the server's port ${fieldOf(port, field)}/${fieldOf(port, "protocol") ?? "TCP"}` : [];
  const ports = listAt(object, "spec", "ports");
  const type = typeOf(object) === "/Service" && fieldOf(object, "spec", "type");
  if (type === "LoadBalancer") return ports.flatMap(describe("port"));
  if (type === "NodePort") return [`node ports for ${fieldOf(object, "metadata", "name")}`];
  return containersOfSpec(fieldOf(podTemplateOf(object), "spec"))
    .flatMap((container) => listAt(container, "ports"))
    .flatMap(describe("hostPort"));
}

export function domainsOf(ingress: unknown): string[] {
  if (typeOf(ingress) !== "networking.k8s.io/Ingress") return [];
  const certified = listAt(ingress, "spec", "tls").flatMap((entry) => listAt(entry, "hosts"));
  return texts([...listAt(ingress, "spec", "rules").map((rule) => fieldOf(rule, "host")), ...certified]);
}

function reachOfPod(template: unknown, owner: Owner): string[] {
  const spec = fieldOf(template, "spec");
  const settingsText = String(fieldOf(template, "metadata", "annotations", composeSettingsAnnotation) ?? "{}");
  const settings = composeSettingsOf({ metadata: { annotations: { [composeSettingsAnnotation]: settingsText } } });
  const volumes = listAt(spec, "volumes").flatMap((volume) => [
    fieldOf(volume, "hostPath", "path") === "/dev/null" ? undefined : hostStorageOf(spec, volume),
    ...Object.entries(isRecord(volume) ? volume : {}).map(
      ([key, source]) => source && !privateVolumeKeys.has(key) && !/^(hostPath|nfs)$/.test(key) && `${key} volumes`,
    ),
    listAt(volume, "projected", "sources").some((one) => fieldOf(one, "serviceAccountToken")) && apiTokenAccess,
    listAt(volume, "projected", "sources").some((one) => fieldOf(one, "podCertificate")) && "a pod certificate",
    fieldOf(volume, "gitRepo") && "gitRepo volumes",
    ...foreignVolumeOf(fieldOf(volume, "ephemeral", "volumeClaimTemplate")),
  ]);
  const networks = networksOfLabels(fieldOf(template, "metadata", "labels"));
  const priority = String(fieldOf(spec, "priorityClassName"));
  return texts([
    ...privilegesOf(template),
    ...volumes,
    Object.values(settings?.containers ?? {}).some(needsHostAccess) && deviceAccess,
    ...containersOfSpec(spec).flatMap((container) => probedHostsOf(container).flatMap((host) => requestsTo(host))),
    priority.startsWith("system-") && `the priority ${priority}`,
    ...foreignNetworks(networks, owner),
  ]);
}

/** A claim that names or selects its volume can get one that holds another app's data. */
export function foreignVolumeOf(claim: unknown): string[] {
  const spec = (...path: string[]) => fieldOf(claim, "spec", ...path);
  const choosesVolume = spec("volumeName") || spec("selector") || spec("dataSourceRef", "namespace");
  return choosesVolume ? ["a volume that exists already"] : [];
}

function reachOfService(service: unknown, owner: Owner): string[] {
  const networks = String(fieldOf(service, "metadata", "annotations", networksAnnotation) ?? "").split(",");
  const alias = fieldOf(service, "spec", "externalName");
  return [
    ...listAt(service, "spec", "externalIPs").map((address) => `the address ${address}`),
    // The proxy would connect to this name from the server.
    ...(alias ? requestsTo(alias, owner) : []),
    ...foreignNetworks(texts(networks.map((name) => name.replace(/^shared:/, ""))), owner),
  ];
}

function reachOfIngress(ingress: unknown, owner: Owner): string[] {
  const hasCatchAll =
    fieldOf(ingress, "spec", "defaultBackend") ||
    listAt(ingress, "spec", "rules").some((rule) => !fieldOf(rule, "host"));
  return texts([
    hasCatchAll && "the requests for every domain that no app has",
    ...domainsOf(ingress).map((host) => host.startsWith("*") && `the domains ${host}`),
    ...annotationsOf(ingress).flatMap(([key, value]) => {
      if (key === routersAnnotation)
        return Object.values(parseRouters(String(value))?.middlewares ?? {}).flatMap((spec) =>
          reachOfMiddleware(spec, owner),
        );
      if (key.endsWith("/auth-url")) return requestsTo(hostOfUrl(value), owner);
      const [namespace, name] = /-(secret|headers)$/.test(key) ? String(value).split("/") : [];
      return name !== undefined && namespace?.trim() !== owner.namespace && `${value}, which belongs to another app`;
    }),
  ]);
}

function reachOfMiddleware(spec: unknown, owner: Owner): string[] {
  const address = fieldOf(spec, "forwardAuth", "address");
  const host = address === undefined ? undefined : hostOfUrl(address);
  // Here, a name without a dot is a Service of the same namespace.
  return host === undefined || /^(?!localhost$)[a-z][\w-]*$/.test(host) ? [] : requestsTo(host, owner);
}

const hostOfUrl = (url: unknown) => URL.parse(String(url))?.hostname ?? String(url);

/** The server sends these requests, so the app's firewall rules do not see them. */
function requestsTo(host: unknown, owner?: Owner): string[] {
  const [, namespace] = /^[a-z0-9-]+\.([a-z0-9-]+)\.svc(\.cluster\.local\.?)?$/.exec(String(host)) ?? [];
  return owner !== undefined && namespace === owner.namespace ? [] : [`requests from the server to ${host}`];
}

/** A private network counts too, because it meets any shared network of the same name. */
const foreignNetworks = (names: readonly string[], { apps }: Owner) =>
  names.filter((name) => !apps.some((app) => name.startsWith(`${app}_`))).map(networkAccess);
