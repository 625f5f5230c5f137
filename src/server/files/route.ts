/** Serves `/wherry/v1/files/ACTION`. See "Asking" in data/files/DESIGN.md. */

import { z } from "zod";
import { authorize } from "../../api/authorization.ts";
import { jsonResponse, methodNotAllowed, pathNotFound, streamResponse } from "../../api/http/respond.ts";
import { readJson } from "../../api/http/wherry/json_body.ts";
import { dismissedPathsOf, setDismissed } from "../../apps/check/outside_data/dismissed.ts";
import { downloadFrames } from "../../cluster/rpc/handlers.ts";
import { prepareFillOperation, readFilesDownload } from "../../data/files/operations.ts";
import { childAbortController } from "../../lib/abort.ts";
import { FillRequest } from "../../wherry_api/storage/kept_files.ts";
import type { Caller } from "../api/caller_routes.ts";
import { parametersOf } from "../api/query_parameters.ts";
import { authorizeFiles, type FilesRouteOptions } from "./access.ts";
import { askNodes, freshList } from "./ask_nodes.ts";
import { listCurrentApps } from "./current_apps.ts";
import { bodyOptions, servePlan, serveRestore } from "./restore.ts";
import { hasEarlierData, summarize } from "./summary.ts";

type Action = (options: FilesRouteOptions, request: Request, caller: Caller) => Promise<Response>;

const Name = z.string().regex(/^[a-z0-9][a-z0-9_.-]{0,252}$/i);
const Target = z.object({ namespace: Name, app: Name, includesEarlier: z.stringbool().optional() });
const OfContainer = Target.extend({ node: Name, id: z.string().regex(/^\w{1,64}$/) });
const OfDismissal = Target.extend({ path: z.string().max(4096), isUndo: z.stringbool().optional() });
const OfSummary = Target.partial().extend({
  maxAgeMs: z.coerce.number().min(0).default(60_000),
  waitMs: z.coerce.number().int().min(1).max(5000).default(250),
  forChange: z.stringbool().optional(),
});

const list: Action = async (options, request, caller) => {
  const scope = await authorizeFiles(options, caller, parametersOf(request, Target));
  const [current] = await listCurrentApps(options.client, scope.namespace, scope.app);
  const listing = await askNodes(options, { ...freshList, apps: [scope] }, request.signal);
  return jsonResponse(200, { ...listing, dismissed: dismissedPathsOf(current?.configMap) });
};

const summary: Action = async (options, request, { identity }) => {
  const { authorizer } = options.core;
  const { namespace, app, includesEarlier, ...limits } = parametersOf(request, OfSummary);
  const status = { identity, verb: "list", group: "", resource: "pods" };
  if (namespace !== undefined) authorize(authorizer, { ...status, namespace });
  const apps = await listCurrentApps(options.client, namespace, app);
  const visible = apps.filter(({ scope }) => authorizer.decide({ ...status, namespace: scope.namespace }).allowed);
  const shell = { ...status, verb: "create", subresource: "exec" };
  const mayAskEarlier = includesEarlier === true && authorizer.decide(shell).allowed;
  const [answer, isEarlierFound] = await Promise.all([
    summarize(options, visible, limits, request.signal),
    mayAskEarlier && hasEarlierData(options, visible, limits, request.signal),
  ]);
  return jsonResponse(200, { ...answer, ...(isEarlierFound && { hasEarlierData: true }) });
};

const dismiss: Action = async (_, request, { api }) => {
  const { path, isUndo, ...target } = parametersOf(request, OfDismissal);
  await setDismissed(api, target, path, !isUndo);
  return jsonResponse(200, {});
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

const planRestore: Action = async (options, request, caller) =>
  servePlan(options, await authorizeFiles(options, caller, parametersOf(request, Target)), request);

const restore: Action = async (options, request, caller) => {
  const scope = await authorizeFiles(options, caller, parametersOf(request, Target));
  return serveRestore(options, scope, request, caller.identity.name);
};

const fill: Action = async (options, request, caller) => {
  const scope = await authorizeFiles(options, caller, parametersOf(request, Target));
  const { node, ...body } = await readJson(request, z.object(FillRequest.shape), bodyOptions);
  const limits = { signal: request.signal, timeoutMs: 30_000 };
  return jsonResponse(200, await options.nodeRpc.call(node, prepareFillOperation, { scope, ...body }, limits));
};

export async function serveFiles(options: FilesRouteOptions, request: Request, caller: Caller): Promise<Response> {
  const action = new Map([
    ["summary", summary],
    ["dismiss", dismiss],
    ["list", list],
    ["read", read],
    ["plan-restore", planRestore],
    ["restore", restore],
    ["fill", fill],
  ]).get(/([\w-]+)\/?$/.exec(new URL(request.url).pathname)?.[1] ?? "");
  if (action === undefined) return pathNotFound();
  if (request.method !== (action === summary ? "GET" : "POST")) throw methodNotAllowed();
  return action(options, request, caller);
}
