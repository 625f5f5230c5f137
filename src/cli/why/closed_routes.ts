import { readList, readObject } from "../../client/rest/object.ts";
import type { ClosedRoute } from "../../health/diagnosis/observation.ts";
import { findClosedRoutes, type ObjectReader } from "../../ingress/closed_routes.ts";
import { StatusError } from "../../kinds/meta/status_error.ts";
import type { ClusterReader } from "../cli.ts";

/**
 * Lists the closed routes: routes that the ingress proxy refuses to serve, for example because it cannot enforce their
 * access control. Returns an empty list if the user may not read every object that the routes depend on.
 */
export async function readClosedRoutes(cli: ClusterReader, namespace?: string): Promise<ClosedRoute[]> {
  const { api } = await cli.session();
  const reader: ObjectReader = {
    list: (kind, objectNamespace) => readList(api, kind, objectNamespace),
    get: (kind, objectNamespace, name) => readObject(api, kind, objectNamespace, name),
  };
  return findClosedRoutes(reader, namespace, cli.env.clock.now()).catch((error: unknown) => {
    if (error instanceof StatusError) return [];
    throw error;
  });
}
