/** The node operations behind the checks of domains and ports. */

import { z } from "zod";
import { DomainCheckSchema, PortCheckSchema } from "../../wherry_api/networking/check_schemas.ts";
import { PathAnswers, PathAnswersQuery } from "../../wherry_api/networking/path_answers.ts";
import { ProxyLinkStatus } from "../../wherry_api/networking/relay_change.ts";

/** The result has no `items` if the node serves no Ingresses, or has not configured its proxy yet. */
export const checkDomainsOperation = {
  name: "check-domains",
  allowed: "servers",
  isAlwaysAvailable: true,
  request: z.object({
    namespace: z.string().optional(),
    isFresh: z.boolean(),
    skipsApps: z.boolean(),
    seesAllNamespaces: z.boolean(),
    visits: z.record(z.string(), z.enum(["none", "some", "errors"])).optional(),
    candidate: z
      .object({
        pod: z.string(),
        project: z.string().optional(),
        services: z.array(z.string()),
        path: z.string().optional(),
        endpoints: z.array(z.object({ backendKey: z.string(), address: z.string(), port: z.number().int() })),
      })
      .optional(),
  }),
  result: z.object({ items: z.array(DomainCheckSchema).optional() }),
} as const;

export const pathAnswersOperation = {
  name: "path-answers",
  allowed: "servers",
  isAlwaysAvailable: true,
  request: PathAnswersQuery,
  result: z.object({ items: z.array(PathAnswers).readonly() }),
} as const;

export const checkPortsOperation = {
  name: "check-ports",
  allowed: "servers",
  request: z.object({
    pods: z.array(z.object({ uid: z.string(), ports: z.array(z.number().int()) })),
    isFresh: z.boolean(),
  }),
  result: z.object({ items: z.array(PortCheckSchema) }),
} as const;

/** The result has no `link` if the server's proxy knows no relay. */
export const relayLinkOperation = {
  name: "relay-link",
  allowed: "servers",
  isAlwaysAvailable: true,
  request: z.object({}),
  result: z.object({
    link: z.optional(ProxyLinkStatus),
    listRevision: z.optional(z.int()),
    /** The published domains and ports that the proxy lets through now. */
    domains: z.optional(z.array(z.string())),
    ports: z.optional(z.array(z.int())),
  }),
} as const;
