/** The HTTP side of deploy/route/service.ts. */
import type { Identity } from "../../api/core.ts";
import { readBody } from "../../api/http/codec/body.ts";
import { jsonResponse, methodNotAllowed, pathNotFound, streamResponse } from "../../api/http/respond.ts";
import type { RestClient } from "../../client/rest/api_connection.ts";
import { maxRequestBytes } from "../../deploy/route/protocol.ts";
import { parseProjectRequest, parseRemoveRequest, parseRequest } from "../../deploy/route/request.ts";
import { DeployService, type DeployServiceOptions } from "../../deploy/route/service.ts";

export function deployRoute(options: DeployServiceOptions) {
  const service = new DeployService(options);
  return async (request: Request, { identity, api }: { readonly identity: Identity; readonly api: RestClient }) => {
    const action = /([\w-]+)\/?$/.exec(new URL(request.url).pathname)?.[1] ?? "";
    const caller = { name: identity.name, api };
    const events = (stream: ReadableStream<Uint8Array>) => streamResponse(stream, [], "application/x-ndjson");
    const handle = new Map<string, (body: Uint8Array) => Response | Promise<Response>>([
      ["inspect", async (body) => jsonResponse(200, await service.inspect(caller, parseRequest(body)))],
      ["preview", async (body) => jsonResponse(200, await service.preview(caller, parseRequest(body)))],
      ["apply", (body) => events(service.apply(caller, parseRequest(body)))],
      [
        "preview-removal",
        async (body) => jsonResponse(200, await service.previewRemoval(caller, parseRemoveRequest(body))),
      ],
      ["remove", (body) => events(service.remove(caller, parseRemoveRequest(body)))],
      ["stop", (body) => events(service.stop(caller, parseProjectRequest(body)))],
      ["start", (body) => events(service.start(caller, parseProjectRequest(body)))],
    ]).get(action);
    if (handle === undefined) return pathNotFound();
    if (request.method !== "POST") throw methodNotAllowed();
    return handle(await readBody(request, maxRequestBytes));
  };
}
