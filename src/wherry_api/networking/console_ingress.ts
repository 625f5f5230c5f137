/** The Ingress that gives the web console a hostname. The CLI writes it, and the proxy and the servers read it. */
import type { Observed } from "../../kinds/kind.ts";
import type { Ingress } from "../../kinds/networking/ingress.ts";

export const consoleIngressRef = { namespace: "kube-system", name: "wherry-console" } as const;

/**
 * The Ingress's backend. A resource backend is used instead of a Service, so that the Ingress is safe on a proxy from
 * before 0.2.0. Those nodes respond with 503 for a resource backend. With a Service backend, they would forward every
 * request to the API server, which would expose the whole Kubernetes API.
 */
export const consoleBackend = { apiGroup: "wherry.io", kind: "Console", name: "console" } as const;

/**
 * The ingress proxy sets this header on every request for the console's hostname. Forging the header gains nothing,
 * because it only restricts what a request may do.
 */
export const consoleHostHeader = "x-wherry-console-host";

/**
 * The query parameter that selects which server handles a sign-in request. Its value is the server's IP address, to
 * which the ingress proxy forwards the request.
 */
export const consoleServerParameter = "server";

/** The query parameter that the redirect from HTTP to HTTPS adds. */
export const consoleRedirectMarker = "from-http";

export const isConsoleIngress = ({ metadata }: Observed<Ingress>): boolean =>
  metadata.namespace === consoleIngressRef.namespace && metadata.name === consoleIngressRef.name;

/** The console's hostnames. Empty if this is not the console's Ingress, or if it does not route to the console. */
export function consoleHosts(ingress: Observed<Ingress>): string[] {
  if (!isConsoleIngress(ingress)) return [];
  return (ingress.spec.rules ?? []).flatMap(({ host = "", http }) => {
    const isConsole = http?.paths.some(({ backend }) => backend.resource?.kind === consoleBackend.kind) === true;
    return isConsole && host !== "" && !host.startsWith("*.") ? [host.toLowerCase()] : [];
  });
}
