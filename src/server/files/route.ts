/** Serves `/wherry/v1/files/ACTION`. See "Asking" in data/files/DESIGN.md. */
import { z } from "zod";
import { jsonResponse, methodNotAllowed, pathNotFound, streamResponse } from "../../api/http/respond.ts";
import { downloadFrames } from "../../cluster/rpc/handlers.ts";
import { readFilesDownload } from "../../data/files/operations.ts";
import { childAbortController } from "../../lib/abort.ts";
import type { Caller } from "../api/caller_routes.ts";
import { parametersOf } from "../api/query_parameters.ts";
import { authorizeFiles, type FilesRouteOptions } from "./access.ts";
import { askNodes, freshList } from "./ask_nodes.ts";

type Action = (options: FilesRouteOptions, request: Request, caller: Caller) => Promise<Response>;

const Name = z.string().regex(/^[a-z0-9][a-z0-9_.-]{0,252}$/i);
const Target = z.object({ namespace: Name, app: Name, includesEarlier: z.stringbool().optional() });
const OfContainer = Target.extend({ node: Name, id: z.string().regex(/^\w{1,64}$/) });

const list: Action = async (options, request, caller) => {
  const scope = await authorizeFiles(options, caller, parametersOf(request, Target));
  return jsonResponse(200, await askNodes(options, { ...freshList, apps: [scope] }, request.signal));
};

const read: Action = async (options, request, caller) => {
  const { nodeRpc, env, stopSignal } = options;
  const { node, id, ...target } = parametersOf(request, OfContainer);
  const scope = await authorizeFiles(options, caller, target);
  env.log.info("sending a container's files", { area: "files", user: caller.identity.name, ...target, container: id });
  const ended = childAbortController(stopSignal);
  const frames = downloadFrames(env.clock, () => nodeRpc.stream(node, readFilesDownload, { scope, id }, ended.signal));
  const body = new ReadableStream<Uint8Array>({
    async pull(controller) {
      const next = await frames.next();
      if (next.done) ended.abort();
      if (next.done) return controller.close();
      env.collectTransferGarbage?.(next.value.length / 8);
      controller.enqueue(next.value);
    },
    cancel: () => ended.abort(),
  });
  return streamResponse(body, [], "application/octet-stream");
};

export async function serveFiles(options: FilesRouteOptions, request: Request, caller: Caller): Promise<Response> {
  const action = new Map([
    ["list", list],
    ["read", read],
  ]).get(/([\w-]+)\/?$/.exec(new URL(request.url).pathname)?.[1] ?? "");
  if (action === undefined) return pathNotFound();
  if (request.method !== "POST") throw methodNotAllowed();
  return action(options, request, caller);
}
