/** The checks behind an app's verdict: whether its domains reach it, and whether its ports are open. */
import type { z } from "zod";
import type { DomainCheckSchema, PortCheckSchema } from "./check_schemas.ts";

/** GET returns `{ items: DomainCheck[] }`. Parameters: `namespace` (default: all), `fresh`, `skipApps` and `pod`. */
export const domainChecksPath = "/wherry/v1/domain-checks";
/** GET returns `{ items: PortCheck[] }`. Parameters: `namespace`, `fresh` and `lostPods`. */
export const portChecksPath = "/wherry/v1/port-checks";

/** The User-Agent of the requests that check a domain. */
export const checkUserAgent = "wherry-check";

/** The host for which every listener returns the requested token. The name is reserved (RFC 6761). */
export const tokenHost = "wherry-check.invalid";
export const tokenHeader = "wherry-check-token";

export type DomainCheck = z.infer<typeof DomainCheckSchema>;

/** Names a domain in a message, such as "shop.example.com" or "shop.example.com/api". */
export function domainText({ route, host, path }: Pick<DomainCheck, "route" | "host" | "path">): string {
  // The query is left out, because it may hold a key.
  const pathText = path.replace(/\?.*/, "").replace(/^\/$/, "");
  return host === "" ? `the ${route.kind} ${route.name}${pathText && ` at ${pathText}`}` : `${host}${pathText}`;
}

export const isFailedCheck = ({ result }: DomainCheck) => result !== "answered" && result !== "notChecked";

/** Returns the warning for a domain that answers 400. That is no failure, because some APIs answer so by design. */
export const badRequestText = ({ status, reason, host }: DomainCheck): string | undefined =>
  status === 400
    ? `${reason}. If the app has a list of allowed hosts, such as Django's ALLOWED_HOSTS, add ${host || "the domain"} to it. If that answer is intended, check another path with --probe`
    : undefined;

export type PortCheck = z.infer<typeof PortCheckSchema>;

/** Explains why a port accepts no connections, as a sentence about `subject`. Undefined if the port is open. */
export function portProblemText({ port, result, listening }: PortCheck, subject = "the app"): string | undefined {
  if (result === "open") return undefined;
  if (result === "loopback") {
    const address = listening.find((socket) => socket.port === port)?.address ?? "127.0.0.1";
    return `${subject} listens on port ${port} only at ${address}, which cannot be reached from outside its container: make it listen on 0.0.0.0`;
  }
  const otherPorts = [...new Set(listening.map((socket) => socket.port))].sort((a, b) => a - b);
  return otherPorts.length === 0
    ? `${subject} does not listen on port ${port}, or on any other port`
    : `${subject} does not listen on port ${port}, but on ${otherPorts.length === 1 ? "port" : "ports"} ${otherPorts.join(", ")}`;
}

/** The ports of SSH, mail, brokers and databases. Such servers log an HTTP request as an attack. */
export const nonHttpPorts = [22, 25, 465, 587, 1883, 3306, 4222, 5432, 5672, 6379, 11211, 27017];

/** The API version of the kind that a check's `route` names. */
export const routeApiVersion = (kind: string): string =>
  kind === "IngressRoute" ? "traefik.io/v1alpha1" : `${kind === "Ingress" ? "" : "gateway."}networking.k8s.io/v1`;
