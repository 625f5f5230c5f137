/** The HTTP routes for image builds. builds/cluster/coordinator.ts runs the builds. */

import { type Authorizer, authorize } from "../../api/authorization.ts";
import type { Identity } from "../../api/core.ts";
import { jsonResponse, methodNotAllowed, streamResponse } from "../../api/http/respond.ts";
import { describeIssues, type JsonBodyOptions, readJson } from "../../api/http/wherry/json_body.ts";
import { type CoordinatorOptions, coordinateBuild, findImage } from "../../apps/builds/cluster/coordinator.ts";
import { findCopiedFiles } from "../../apps/builds/cluster/copied_files.ts";
import { writeContext } from "../../apps/builds/operations.ts";
import {
  type BuildEvent,
  BuildSpec,
  ContextPiece,
  CopiedFilesQuery,
  type CopiedFilesResult,
  ImageQuery,
  maxRequestBytes,
} from "../../apps/builds/protocol.ts";
import type { Clock, Timer } from "../../env/clock.ts";
import { describeError, type Log } from "../../env/log.ts";
import { type Random, uuid } from "../../env/random.ts";
import { namespaceKind } from "../../kinds/core/namespace.ts";
import { badRequest, StatusError } from "../../kinds/meta/status_error.ts";
import { childAbortController } from "../../lib/abort.ts";
import type { ServerEnv } from "../server_env.ts";
import { cleanUpNamespace } from "./clean_up.ts";

export interface BuildRouteOptions extends CoordinatorOptions {
  readonly authorizer: Authorizer;
  readonly clock: Clock;
  readonly random: Random;
  readonly log: Log;
  readonly collectTransferGarbage: ServerEnv["collectTransferGarbage"];
  readonly stopSignal: AbortSignal;
}

/**
 * How often an empty line is sent in an idle response. Proxies close idle connections, and a build step can be silent
 * for minutes.
 */
const keepAliveMs = 15_000;
const bodyOptions: JsonBodyOptions = {
  maxBytes: maxRequestBytes,
  createError: (issues) => badRequest(`the build request is invalid: ${describeIssues(issues.slice(0, 10))}`),
};

function namespaceOf(request: Request): string {
  if (request.method !== "POST") throw methodNotAllowed();
  const namespace = new URL(request.url).pathname.split("/")[4] ?? "";
  if (!/^[a-z0-9-]{1,63}$/.test(namespace)) throw badRequest(`"${namespace}" is not a valid namespace`);
  return namespace;
}

/** Returns the namespace in the request's path. Throws unless the caller may build there. */
function authorizedNamespace({ authorizer }: BuildRouteOptions, request: Request, identity: Identity): string {
  const namespace = namespaceOf(request);
  authorize(authorizer, { identity, verb: "create", group: "wherry", resource: "builds", namespace });
  return namespace;
}

/** Users who may deploy but not build may ask too, so that they can change an app whose build inputs stay the same. */
export async function serveLookup(options: BuildRouteOptions, request: Request, identity: Identity): Promise<Response> {
  const namespace = namespaceOf(request);
  const deploying = { identity, verb: "create", group: "apps", resource: "deployments", namespace };
  if (!options.authorizer.decide(deploying).allowed) authorizedNamespace(options, request, identity);
  const query = await readJson(request, ImageQuery, bodyOptions);
  return jsonResponse(200, { built: await findImage(options, namespace, query) });
}

/** Lists the files that were copied into an image. The answer is streamed, because a large image takes minutes. */
export async function serveCopiedFiles(options: BuildRouteOptions, request: Request, identity: Identity) {
  const namespace = authorizedNamespace(options, request, identity);
  const { image } = await readJson(request, CopiedFilesQuery, bodyOptions);
  const events = eventStream<CopiedFilesResult>(options, (send, signal) =>
    findCopiedFiles(options, namespace, image, signal).then(
      (paths) => send({ paths }),
      (error: unknown) => send({ problem: describeError(error) }),
    ),
  );
  return streamResponse(events, [], "application/x-ndjson");
}

/** Streams a build's events. The build is cancelled if the client disconnects. */
export async function serveBuild(options: BuildRouteOptions, request: Request, identity: Identity): Promise<Response> {
  const namespace = authorizedNamespace(options, request, identity);
  const spec = await readJson(request, BuildSpec, bodyOptions);
  const { metadata } = await options.client.get(namespaceKind, { name: namespace });
  if (metadata.deletionTimestamp !== undefined)
    throw new StatusError(403, "Forbidden", `cannot build in the namespace ${namespace}, because it is being deleted`);
  const job = { id: uuid(options.random), user: identity.name, namespace, namespaceUid: metadata.uid, spec };
  const events = eventStream<BuildEvent>(options, async (send, signal) => {
    const outcome = await coordinateBuild(options, { job, signal, send });
    const result = "built" in outcome ? outcome.built.image : signal.aborted ? "Cancelled" : outcome.failure.reason;
    options.log.info("a build has ended", { build: `${namespace}/${spec.name}`, user: identity.name, result });
    send({ type: "done", outcome });
    void cleanUpNamespace(options, namespace, options.stopSignal);
  });
  return streamResponse(events, [], "application/x-ndjson");
}

/** Forwards one chunk of the uploaded Docker build context to the node that runs the build. */
export async function serveContextUpload(options: BuildRouteOptions, request: Request, identity: Identity) {
  const namespace = authorizedNamespace(options, request, identity);
  const piece = await readJson(request, ContextPiece, bodyOptions);
  const { searchParams } = new URL(request.url);
  const id = searchParams.get("id");
  const node = searchParams.get("node");
  if (!id || !node) throw badRequest('the parameters "id" and "node" of the upload event are required');
  // `collectTransferGarbage` counts transferred bytes, and runs the JavaScript garbage collector once enough have
  // accumulated. Skip it if the build runs on this node, because the node's RPC handler counts the same bytes.
  if (node !== options.nodeName) options.collectTransferGarbage?.(piece.data.length);
  const body = { id, user: identity.name, namespace, piece };
  return jsonResponse(200, await options.nodeRpc.call(node, writeContext, body, { signal: request.signal }));
}

/**
 * Streams the events of `work` as JSON lines. No backpressure is needed, because the node that runs the build limits
 * the size of the build log.
 */
function eventStream<Event>(
  { clock, stopSignal }: BuildRouteOptions,
  work: (send: (event: Event) => void, signal: AbortSignal) => Promise<void>,
): ReadableStream<Uint8Array> {
  const stop = childAbortController(stopSignal);
  let timer: Timer | undefined;
  let isClosed = false;
  const close = () => {
    isClosed = true;
    timer?.cancel();
    stop.abort();
  };
  return new ReadableStream<Uint8Array>({
    start(controller) {
      const writeLine = (line: string) => {
        if (stop.signal.aborted) return;
        controller.enqueue(new TextEncoder().encode(`${line}\n`));
        timer?.cancel();
        timer = clock.schedule(keepAliveMs, () => writeLine(""));
      };
      writeLine("");
      void work((event) => writeLine(JSON.stringify(event)), stop.signal).finally(() => {
        if (!isClosed) controller.close();
        close();
      });
    },
    cancel: close,
  });
}
