/** Lists the addresses at which an app can be reached, public addresses first. The functions here are pure. */

import type { ClusterApp } from "../../../health/diagnosis/apps.ts";
import type { Service } from "../../../kinds/core/service.ts";
import type { Observed } from "../../../kinds/kind.ts";
import type { Ingress } from "../../../kinds/networking/ingress.ts";
import { localPortsOf, loopbackAddress } from "../../../wherry_api/networking/local_ports.ts";
import { tlsAnnotation } from "../../../wherry_api/networking/tls_annotation.ts";

export interface Address {
  readonly text: string;
  /** Set if a browser can open the address. */
  readonly url?: string;
  /** Set if only pods, or only the server itself, can reach the address. */
  readonly isInternal?: true;
  /** Set for a published port that is served only at the server's 127.0.0.1. */
  readonly isLocalPort?: true;
}

export function addressesOf({ ingresses, services }: Pick<ClusterApp, "ingresses" | "services">): Address[] {
  const serviceNames = new Set(services.map(({ metadata }) => metadata.name));
  const all = [
    ...ingresses.flatMap((one) => ingressAddresses(one, serviceNames)),
    ...services.flatMap(serviceAddresses),
  ];
  return [...new Map(all.map((address) => [address.text, address])).values()].sort(
    (a, b) => Number(a.isInternal ?? false) - Number(b.isInternal ?? false),
  );
}

function ingressAddresses(ingress: Observed<Ingress>, serviceNames: ReadonlySet<string>): Address[] {
  const { rules = [], defaultBackend } = ingress.spec;
  return rules.flatMap(({ host, http }) => {
    const paths = http?.paths ?? [{ path: "/", backend: defaultBackend }];
    const route = paths.find(({ backend }) => serviceNames.has(backend?.service?.name ?? ""));
    if (!host || route === undefined) return [];
    // If the path is a regular expression, use only its literal prefix.
    const path = /^\/[\w./~%-]*?(?=\.?[^\w./~%-]|$)/.exec(route.path ?? "")?.[0] ?? "/";
    const url = `${hasTls(ingress, host) ? "https" : "http"}://${host}${path === "/" ? "" : path}`;
    return [host.startsWith("*") ? { text: url } : { text: url, url }];
  });
}

/**
 * Whether the Ingress serves the host over TLS. If spec.tls is empty, the wherry.io/tls annotation alone enables TLS.
 * An entry in spec.tls that lists no hosts applies to all hosts.
 */
function hasTls(ingress: Observed<Ingress>, host: string): boolean {
  const { tls = [] } = ingress.spec;
  if (tls.length === 0) return tlsAnnotation in (ingress.metadata.annotations ?? {});
  const wildcard = host.replace(/^[^.]+/, "*");
  return tls.some(({ hosts = [] }) => hosts.length === 0 || hosts.includes(host) || hosts.includes(wildcard));
}

const httpsPorts = [443, 8443, 9443];
/** Ports that are known not to speak HTTP: SSH, mail, DNS, LDAP, message brokers and databases. */
const nonHttpPorts = [22, 25, 53, 143, 389, 465, 587, 636, 993, 1433, 1883, 3306, 5432, 5672, 6379, 11211, 27017];

function serviceAddresses({ spec, status, metadata }: Observed<Service>): Address[] {
  const ports = spec.ports ?? [];
  const [external] = status.loadBalancer?.ingress ?? [];
  if (spec.type === "LoadBalancer" && external !== undefined)
    return ports.map(({ port, targetPort, protocol = "TCP", name = "", appProtocol }) => {
      if (localPortsOf({ metadata }).includes(`${port}/${protocol}`)) {
        const text = `${loopbackAddress}:${port}${protocol === "TCP" ? "" : `/${protocol}`}`;
        return { text, isInternal: true, isLocalPort: true };
      }
      const host = external.ip?.includes(":") ? `[${external.ip}]` : external.ip || external.hostname;
      const text = `${host}:${port}`;
      const isPortIn = (numbers: readonly number[]) => numbers.some((one) => one === port || one === targetPort);
      if (protocol !== "TCP") return { text: `${text}/${protocol}` };
      if (isPortIn(nonHttpPorts)) return { text };
      const isHttps = isPortIn(httpsPorts) || appProtocol === "https" || /^https\b/.test(name);
      return { text, url: `${isHttps ? "https" : "http"}://${text}` };
    });
  if (spec.type === "NodePort") return ports.map(({ nodePort }) => ({ text: `node port ${nodePort}` }));
  return ports.map(({ port }) => ({ text: `${metadata.name}.${metadata.namespace}:${port}`, isInternal: true }));
}
