/** The schemas of checks.ts. They have their own file, because the proxy and the console must not load zod. */
import { z } from "zod";

/** Set in a failed check that has passed before. The times are those of the last pass and of the first failure. */
const Lapse = z.object({ passedAtMs: z.number(), failedAtMs: z.number() });
export type Lapse = z.infer<typeof Lapse>;

export const DomainCheckSchema = z.object({
  /** An Ingress or a route of the Gateway API. For a `pod` in a namespace without routes, its Service. */
  route: z.object({ kind: z.string(), namespace: z.string(), name: z.string(), createdAt: z.string() }),
  /** Empty if the rule applies to every host. */
  host: z.string(),
  path: z.string(),
  /** True if the owner has chosen the path, as with --probe. */
  isChosenPath: z.boolean().optional(),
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
  /** The status code of the app's last response, after the redirects among its own domains. */
  status: z.number().optional(),
  /** The number of redirects that were followed. */
  redirects: z.number().optional(),
  /** The hostname of a redirect that was not followed. */
  redirectsTo: z.string().optional(),
  /** With the cause "refused": the redirects do not end. */
  isLoop: z.boolean().optional(),
  /** With the cause "refused": the host's previous owner has stopped using it, so waiting helps. */
  isBeingReleased: z.boolean().optional(),
  /** With the result "unreachable": the pod network does not reach the app's node. */
  isNetworkFault: z.boolean().optional(),
  /** The pod that was checked in place of the Service's endpoints. */
  pod: z.string().optional(),
  /** True if no route leads to `pod`, so that it got the request of another service, which may be a proxy for it. */
  isIndirect: z.boolean().optional(),
  /** Set if the result is "unreachable" (the first four, or "closed" by a login service) or "notServed". */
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
  lapse: Lapse.optional(),
  /** The pod's port that the request went to. */
  port: z.number().optional(),
  /** A problem that affects only some visitors, such as another program on port 80 of an HTTPS domain. */
  warning: z.string().optional(),
  /** Visitors' recent requests, and how many of them got 5xx. */
  traffic: z.object({ requests: z.number(), failures: z.number() }).optional(),
  /** Set if unusually many of the Service's requests on all nodes got 5xx in the last five minutes. */
  errors: z
    .object({
      requests: z.number(),
      failures: z.number(),
      /** The share of requests that usually fail. Absent if the Service has had too few. */
      usualRate: z.number().optional(),
      /** The number of a release that was deployed in the hour before. */
      release: z.number().optional(),
    })
    .optional(),
});

/** A TCP port of a running pod that a Service targets, that a probe uses, or that is a host port. */
export const PortCheckSchema = z.object({
  namespace: z.string(),
  pod: z.string(),
  port: z.number(),
  /** "loopback" means that only processes in the pod can connect. "nodeLost" has the port 0. */
  result: z.enum(["open", "loopback", "closed", "nodeLost"]),
  lapse: Lapse.optional(),
  /** What the pod listens on instead. Empty if the port is open. */
  listening: z.array(z.object({ address: z.string(), port: z.number() })),
});
