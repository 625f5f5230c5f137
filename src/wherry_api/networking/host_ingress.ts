/** Builds an Ingress that routes one hostname to one backend. Shared by the CLI and the web console. */
import type { Observed } from "../../kinds/kind.ts";
import { dnsSubdomainProblems } from "../../kinds/machinery/names.ts";
import type { Ingress, IngressBackend } from "../../kinds/networking/ingress.ts";
import { composeProjectLabel } from "../deploy/compose_label.ts";
import { httpsRedirectAnnotation } from "./https_redirect.ts";
import { type TlsMode, tlsAnnotation } from "./tls_annotation.ts";

/** The certificate source: a CA that Wherry requests a certificate from, or the user's own TLS Secret. */
export type HostTls = TlsMode | { readonly secretName: string };

export function hostIngress(name: string, host: string, backend: IngressBackend, tls: HostTls | undefined) {
  const annotations = {
    ...(typeof tls === "string" && { [tlsAnnotation]: tls }),
    // The console's own backend always redirects.
    ...(tls !== undefined && backend.service !== undefined && { [httpsRedirectAnnotation]: "true" }),
  };
  return {
    metadata: { name, ...(Object.keys(annotations).length > 0 ? { annotations } : {}) },
    spec: {
      rules: [{ host, http: { paths: [{ path: "/", pathType: "Prefix", backend }] } }],
      ...(typeof tls === "object" ? { tls: [{ hosts: [host], secretName: tls.secretName }] } : {}),
    },
  } satisfies Ingress;
}

/** Whether a project's settings have a password or an allow-list, which a separate Ingress would bypass. */
export function isProtectedProject(
  project: string | undefined,
  ingressesOfNamespace: readonly Observed<Ingress>[],
): boolean {
  return ingressesOfNamespace.some(
    ({ metadata: { labels, annotations } }) =>
      project !== undefined &&
      labels?.[composeProjectLabel] === project &&
      /\/(auth-type|allowlist-source-range)"/.test(
        annotations?.["kubectl.kubernetes.io/last-applied-configuration"] ?? "",
      ),
  );
}

export const serviceBackend = (name: string, number: number): IngressBackend => ({
  service: { name, port: { number } },
});

/**
 * Returns why `host` is not a usable hostname, such as "is an IP address: ...". Returns undefined if the hostname is
 * valid.
 */
export function hostnameProblem(host: string): string | undefined {
  if (/^[\d.]+$/.test(host)) return "is an IP address: use a DNS name, such as app.example.com";
  if (dnsSubdomainProblems(host).length === 0 && host.split(".").every((label) => label.length <= 63)) return undefined;
  return "is not a hostname: use a lower-case DNS name without a scheme, port, path or wildcard, such as app.example.com";
}

export interface NamedPort {
  readonly port: number;
  readonly name?: string | undefined;
  readonly protocol?: string | undefined;
}

export const tcpPortsOf = <T extends NamedPort>(ports: readonly T[]): T[] =>
  ports.filter(({ protocol = "TCP" }) => protocol === "TCP");

/**
 * Picks the HTTP port: the only TCP port, or else the port named "http", or else port 80. If none of these exists,
 * returns undefined, and the user must choose. Guessing could publish a database or metrics port.
 */
export function defaultHttpPort<T extends NamedPort>(ports: readonly T[]): T | undefined {
  const tcp = tcpPortsOf(ports);
  return tcp.length === 1 ? tcp[0] : (tcp.find(({ name }) => name === "http") ?? tcp.find(({ port }) => port === 80));
}
