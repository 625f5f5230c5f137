import { z } from "zod";
import type { RestClient } from "./api_connection.ts";

const Resource = z.object({
  resource: z.string(),
  responseKind: z.object({ kind: z.string() }),
  scope: z.string(),
  singularResource: z.string().default(""),
  verbs: z.array(z.string()).default([]),
  shortNames: z.array(z.string()).optional(),
  categories: z.array(z.string()).optional(),
  subresources: z.array(z.object({ subresource: z.string() })).default([]),
});
export type DiscoveredResource = z.infer<typeof Resource>;

const Group = z.object({
  /** The core group's name is "". */
  metadata: z.object({ name: z.string().default("") }).default({ name: "" }),
  /** The preferred version is first. */
  versions: z.array(
    z.object({
      version: z.string(),
      resources: z.array(Resource).default([]),
      /** Set to "Stale" if the extension API server for this version does not respond. */
      freshness: z.string().optional(),
    }),
  ),
});
export type DiscoveredGroup = z.infer<typeof Group>;

/** Fetches aggregated discovery (apidiscovery.k8s.io/v2) for the core group (/api) or for all other groups (/apis). */
export async function discover(api: RestClient, path: "/api" | "/apis"): Promise<DiscoveredGroup[]> {
  const accept = "application/json;g=apidiscovery.k8s.io;v=v2;as=APIGroupDiscoveryList";
  return z.object({ items: z.array(Group) }).parse(await api.json({ method: "GET", path, accept })).items;
}
