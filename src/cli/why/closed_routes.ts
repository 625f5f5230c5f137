import { z } from "zod";
import { query } from "../../client/rest/api_connection.ts";
import { StatusError } from "../../kinds/meta/status_error.ts";
import { type ClosedRoute, closedRoutesPath } from "../../wherry_api/networking/closed_route.ts";
import type { ClusterReader } from "../cli.ts";

const ClosedRoutes = z.object({
  items: z.array(
    z.object({
      kind: z.string().exactOptional(),
      namespace: z.string(),
      name: z.string(),
      services: z.array(z.string()),
      message: z.string(),
      cause: z.string().optional(),
      advice: z.string().optional(),
    }),
  ),
});

/**
 * Lists the closed routes: routes that the ingress proxy refuses to serve, for example because it cannot enforce their
 * access control. Returns an empty list if the user may not read every object that the routes depend on.
 */
export async function readClosedRoutes(cli: ClusterReader, namespace?: string): Promise<ClosedRoute[]> {
  const { api } = await cli.session();
  const response = await api
    .json({ method: "GET", path: closedRoutesPath, query: query({ namespace }) })
    .catch((error: unknown) => (error instanceof StatusError ? undefined : Promise.reject(error)));
  const routes = ClosedRoutes.safeParse(response).data?.items ?? [];
  // A server of 0.6.0 answers for all namespaces.
  return routes.filter((route) => namespace === undefined || route.namespace === namespace);
}
