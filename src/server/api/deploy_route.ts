/** The HTTP side of deploy/route/service.ts. */
import type { Identity } from "../../api/core.ts";
import { readBody } from "../../api/http/codec/body.ts";
import { jsonResponse, methodNotAllowed, pathNotFound, streamResponse } from "../../api/http/respond.ts";
import type { RestClient } from "../../client/rest/api_connection.ts";
import { maxRequestBytes } from "../../deploy/route/protocol.ts";
import { parseRequest } from "../../deploy/route/request.ts";
import { DeployService, type DeployServiceOptions } from "../../deploy/route/service.ts";

export function deployRoute(options: DeployServiceOptions) {
  const service = new DeployService(options);
  return async (request: Request, { identity, api }: { readonly identity: Identity; readonly api: RestClient }) => {
    const action = /\/(inspect|preview|apply)\/?$/.exec(new URL(request.url).pathname)?.[1];
    if (action === undefined) return pathNotFound();
    if (request.method !== "POST") throw methodNotAllowed();
    const body = parseRequest(await readBody(request, maxRequestBytes));
    const caller = { name: identity.name, api };
    if (action === "apply") return streamResponse(service.apply(caller, body), [], "application/x-ndjson");
    return jsonResponse(
      200,
      await (action === "inspect" ? service.inspect(caller, body) : service.preview(caller, body)),
    );
  };
}
