import type { ApiConnection } from "../../client/rest/api_connection.ts";
import type { Cli } from "../cli.ts";

/**
 * Returns a `Cli` that sends each distinct GET request once, because the sections of a report need the same lists. Use
 * it for one report, and do not change what it returns.
 */
export async function withSharedReads(cli: Cli): Promise<Cli> {
  const session = await cli.session();
  const responses = new Map<string, Promise<unknown>>();
  const json: ApiConnection["json"] = (request, signal) => {
    if (request.method !== "GET" || signal !== undefined) return session.api.json(request, signal);
    const key = JSON.stringify([request.path, request.query, request.accept]);
    const response = responses.get(key) ?? session.api.json(request);
    responses.set(key, response);
    return response;
  };
  const shared = { ...session, api: { ...session.api, json } };
  return { ...cli, session: async () => shared };
}
