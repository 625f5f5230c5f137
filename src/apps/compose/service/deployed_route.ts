import * as z from "zod/mini";

/** Where a deployed route leads. */
export const RoutePort = z.object({
  /** The host and the path, such as "shop.example.com/". */
  route: z.string(),
  workload: z.string(),
  /** Undefined if the node takes the port from the image. */
  port: z.optional(z.number()),
  /** True for a domain of `--host`, which keeps its port when the hostname changes. */
  isDomain: z.optional(z.boolean()),
  /** All ports that the service was known to have. */
  knownPorts: z.array(z.number()),
});
export type RoutePort = z.infer<typeof RoutePort>;
