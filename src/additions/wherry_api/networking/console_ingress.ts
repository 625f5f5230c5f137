/** The Ingress that gives the web console a hostname. The CLI writes it, and the proxy and the servers read it. */
import type { Observed } from "../../../kinds/kind.ts";
import type { Ingress } from "../../../kinds/networking/ingress.ts";

export const consoleIngress = { namespace: "kube-system", name: "wherry-console" } as const;

/**
 * The Ingress's backend. It is not a Service, so that a node on an earlier release responds with 503 instead of
 * publishing the whole API.
 */
export const consoleBackend = { apiGroup: "wherry.io", kind: "Console", name: "console" } as const;

/**
 * The proxy sets this header on every request for the console's hostname. The header only restricts what a request may
 * do, so it does not need to be authenticated.
 */
export const consoleHostHeader = "x-wherry-console-host";

/**
 * A query parameter that holds a server's IP address. The ingress proxy forwards the sign-in request to that server.
 */
export const consoleServerParameter = "server";

export const isConsoleIngress = ({ metadata }: Observed<Ingress>): boolean =>
  metadata.namespace === consoleIngress.namespace && metadata.name === consoleIngress.name;

/** The console's hostnames. Empty if this is not the console's Ingress, or if it does not route to the console. */
export function consoleHosts(ingress: Observed<Ingress>): string[] {
  if (!isConsoleIngress(ingress)) return [];
  return (ingress.spec.rules ?? []).flatMap(({ host = "", http }) => {
    const isConsole = http?.paths.some(({ backend }) => backend.resource?.kind === consoleBackend.kind) === true;
    return isConsole && host !== "" && !host.startsWith("*.") ? [host.toLowerCase()] : [];
  });
}
