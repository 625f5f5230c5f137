/** Calls a node's image endpoint through the API server's node proxy. */
import { z } from "zod";
import { query } from "../../client/rest/api_connection.ts";
import { abortAfter } from "../../env/clock.ts";
import type { Cli } from "../cli.ts";
import { NodeImage } from "./unused.ts";

async function callImageEndpoint(
  cli: Cli,
  node: string,
  method: "GET" | "POST",
  parameters: Record<string, string>,
  timeoutMs = 30_000,
) {
  const { api } = await cli.session();
  const timeout = abortAfter(cli.env.clock, timeoutMs);
  try {
    const path = `/api/v1/nodes/${encodeURIComponent(node)}/proxy/wherry/v1/images`;
    return await api.json({ method, path, query: query(parameters) }, timeout.signal);
  } finally {
    timeout.cancel();
  }
}

export async function listNodeImages(cli: Cli, node: string, timeoutMs?: number): Promise<NodeImage[]> {
  return z.array(NodeImage).parse(await callImageEndpoint(cli, node, "GET", {}, timeoutMs));
}

/**
 * Records on the node that the Docker CLI pulled this image from a registry. Pulled images can be pruned and are not
 * backed up.
 */
export async function recordPull(cli: Cli, node: string, name: string, id: string, isNew: boolean): Promise<void> {
  await callImageEndpoint(cli, node, "POST", { name, id, ...(isNew && { new: "true" }) });
}
