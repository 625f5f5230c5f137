import { type CeilingNode, ceilingsPath } from "../../wherry_api/node/memory_ceiling.ts";
import { query, type RestClient } from "./api_connection.ts";

/** For a user who may not read Nodes. Empty if the server does not know the route, or refuses. */
export async function readCeilings(api: RestClient, namespace: string | undefined): Promise<readonly CeilingNode[]> {
  const nodes = await api.json({ method: "GET", path: ceilingsPath, query: query({ namespace }) }).catch(() => []);
  return Array.isArray(nodes) ? nodes : [];
}
