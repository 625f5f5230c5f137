/** Gives each rule of an Ingress the middlewares and the priority of a Traefik router (ingress/traefik/DESIGN.md). */
import * as z from "zod/mini";
import { tryParseJsonAs } from "../../lib/json/try_parse.ts";

/** `Routers` as JSON. */
export const routersAnnotation = "wherry.io/routers";
/** Traefik's own annotation. Traefik too closes a route whose middlewares it lacks. */
export const middlewaresAnnotation = "traefik.ingress.kubernetes.io/router.middlewares";
/** The only middleware of a placeholder: the Ingress, returning 503, that versions before 0.3.0 gave refused labels. */
export const placeholderMiddleware = "closed@docker";

export const isPlaceholder = (annotations: Readonly<Record<string, string>> | null | undefined): boolean =>
  annotations?.[middlewaresAnnotation] === placeholderMiddleware;

function createSchema() {
  const service = z.object({
    name: z.string(),
    port: z.union([z.string(), z.int()]),
    weight: z.int().check(z.gte(0)),
    scheme: z.optional(z.enum(["http", "https", "h2c"])),
  });
  const router = z.strictObject({
    hosts: z.array(z.string()),
    path: z.string(),
    isExact: z.optional(z.boolean()),
    /** The default is both. An HTTPS router also serves HTTP unless its path has a router for that. */
    scheme: z.optional(z.enum(["http", "https"])),
    /** Without one, the path is matched as in any Ingress. */
    priority: z.optional(z.number()),
    middlewares: z.array(z.object({ name: z.string(), namespace: z.optional(z.string()) })),
    /** Replaces the rule's backend. */
    services: z.optional(z.array(service)),
    /** Why the router returns 503. */
    problem: z.optional(z.string()),
  });
  return z.strictObject({
    routers: z.array(router),
    /** The specs of the middlewares that are not objects, by names such as "login@docker". */
    middlewares: z.optional(z.record(z.string(), z.unknown())),
    /** The options that have no effect. */
    ignored: z.optional(z.array(z.string())),
  });
}

export type Routers = z.infer<ReturnType<typeof createSchema>>;
export type Router = Routers["routers"][number];

let schema: ReturnType<typeof createSchema> | undefined;

/** Returns undefined if the value is absent or malformed. */
export function parseRouters(value: string | undefined): Routers | undefined {
  if (value === undefined) return undefined;
  schema ??= createSchema();
  return tryParseJsonAs(schema, value);
}
