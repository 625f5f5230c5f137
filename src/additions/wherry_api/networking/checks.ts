/** The checks behind an app's verdict: whether its domains reach it, and whether its ports are open. */
import { z } from "zod";

/** GET returns `{ items: DomainCheck[] }`. The parameters are `namespace` (default: all), `fresh` and `skipApps`. */
export const domainChecksPath = "/wherry/v1/domain-checks";
/** GET returns `{ items: PortCheck[] }`. The parameters are those of `domainChecksPath`. */
export const portChecksPath = "/wherry/v1/port-checks";

export const DomainCheck = z.object({
  /** An Ingress or a route of the Gateway API. */
  route: z.object({ kind: z.string(), namespace: z.string(), name: z.string(), createdAt: z.string() }),
  /** Empty if the rule applies to every host. */
  host: z.string(),
  path: z.string(),
  /** Absent if the rule has no backend, such as a redirect. The Service need not exist. */
  service: z.object({ namespace: z.string(), name: z.string() }).optional(),
  /**
   * - "answered": the app returned 1xx to 4xx.
   * - "serverError": the app returned 5xx.
   * - "unreachable": the proxy has the route, but got no HTTP response from the app.
   * - "notServed": a visitor's request does not get as far as the app.
   * - "notChecked": nothing is known. This is never a failure.
   */
  result: z.enum(["answered", "serverError", "unreachable", "notServed", "notChecked"]),
  /** The status code of the app's response. */
  status: z.number().optional(),
  /** Set if the result is "unreachable" (the first four) or "notServed". */
  cause: z
    .enum([
      "noPods",
      "connectionFailed",
      "notHttp",
      "timeout",
      "refused",
      // A Gateway, grant or certificate that the route needs is missing or not ready.
      "incomplete",
      "closed",
      "portTaken",
      "missingService",
      "missingPort",
      "unknownClass",
    ])
    .optional(),
  /** The result as a sentence that names the domain, without a final period. It never quotes the app's response. */
  reason: z.string(),
  /** The pod's port that the request went to. */
  port: z.number().optional(),
  /** A problem that affects only some visitors, such as another program on port 80 of an HTTPS domain. */
  warning: z.string().optional(),
  /** Visitors' recent requests, and how many of them got 5xx. */
  traffic: z.object({ requests: z.number(), failures: z.number() }).optional(),
});
export type DomainCheck = z.infer<typeof DomainCheck>;

export const isFailedCheck = ({ result }: DomainCheck) => result !== "answered" && result !== "notChecked";

/** A TCP port of a running pod that a Service targets, that a probe uses, or that is a host port. */
export const PortCheck = z.object({
  namespace: z.string(),
  pod: z.string(),
  port: z.number(),
  /** "loopback" means that only processes in the pod can connect. */
  result: z.enum(["open", "loopback", "closed"]),
  /** What the pod listens on instead. Empty if the port is open. */
  listening: z.array(z.object({ address: z.string(), port: z.number() })),
});
export type PortCheck = z.infer<typeof PortCheck>;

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
