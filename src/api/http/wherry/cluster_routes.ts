import { StatusError } from "../../../kinds/meta/status_error.ts";
import { authorize } from "../../authorization.ts";
import { JoiningMember, JoinTokenRequest, PrepareJoinRequest, rpcVersionHeader } from "../../cluster_service.ts";
import type { Identity } from "../../core.ts";
import { unauthorizedError } from "../authentication.ts";
import type { HttpOptions } from "../options.ts";
import { jsonResponse, methodNotAllowed, pathNotFound, textResponse } from "../respond.ts";
import { pullStream } from "../streams/pull_stream.ts";
import { readJson } from "./json_body.ts";

/** Serves the public CA certificate without authentication, as k3s does. */
export function caCertResponse({ cluster }: HttpOptions): Response {
  if (cluster === undefined) return pathNotFound();
  const response = textResponse(200, cluster.caPem);
  response.headers.set(rpcVersionHeader, "1");
  return response;
}

/**
 * Adds a joining server to the cluster. The request is authenticated with a join token, which no other route accepts.
 */
export async function serveJoin({ cluster }: HttpOptions, request: Request): Promise<Response> {
  if (cluster === undefined) return pathNotFound();
  const [, token] = /^Bearer +(\S+) *$/i.exec(request.headers.get("authorization") ?? "") ?? [];
  if (token === undefined) throw unauthorizedError();
  if (new URL(request.url).searchParams.has("prepare")) {
    if (cluster.prepareJoin === undefined) return pathNotFound();
    return jsonResponse(200, await cluster.prepareJoin(token, () => readJson(request, PrepareJoinRequest)));
  }
  return jsonResponse(200, await cluster.admit(token, () => readJson(request, JoiningMember)));
}

/** POST creates a join token. For administrators. */
export async function serveTokens(options: HttpOptions, identity: Identity, request: Request): Promise<Response> {
  const { cluster, authorizer } = options;
  if (cluster === undefined) return pathNotFound();
  authorize(authorizer, { identity, verb: "create", group: "wherry", resource: "tokens" });
  return jsonResponse(201, await cluster.createToken(await readJson(request, JoinTokenRequest)));
}

/** POST rotates the key for encryption at rest. For administrators. */
export async function serveEncryptionKeys(
  options: HttpOptions,
  identity: Identity,
  request: Request,
): Promise<Response> {
  const { cluster, authorizer } = options;
  if (cluster === undefined) return pathNotFound();
  authorize(authorizer, { identity, verb: "update", group: "wherry", resource: "encryptionkeys" });
  if (request.method !== "POST") throw methodNotAllowed();
  return jsonResponse(200, { rewritten: await cluster.rotateEncryptionKey() });
}

/**
 * GET streams a backup of the cluster, including Secrets. For administrators. An error during the transfer truncates
 * the response, so the client must verify the archive. `hasVolumeData` is a query parameter that says whether the
 * client will store volume data next to the archive.
 */
export async function serveBackup(
  { cluster, authorizer }: HttpOptions,
  identity: Identity,
  hasVolumeData: string | undefined,
): Promise<Response> {
  if (cluster === undefined) return pathNotFound();
  authorize(authorizer, { identity, verb: "create", group: "wherry", resource: "backups" });
  if (hasVolumeData !== undefined && hasVolumeData !== "true" && hasVolumeData !== "false")
    throw new StatusError(400, "BadRequest", `hasVolumeData is "${hasVolumeData}": use "true" or "false"`, {});
  const source = cluster
    .backup(hasVolumeData === undefined ? undefined : hasVolumeData === "true")
    [Symbol.asyncIterator]();
  // Wait for the first chunk, so that an early error is returned as an HTTP status.
  let firstChunk = await source.next().then((result) => (result.done === true ? undefined : result));
  const allChunks: typeof source = {
    next: async () => {
      const next = firstChunk ?? (await source.next());
      firstChunk = undefined;
      return next;
    },
    return: async () => (await source.return?.()) ?? { done: true, value: undefined },
  };
  const body = pullStream({ source: allChunks, encode: (piece: Uint8Array) => piece, release: () => undefined });
  return new Response(body, { headers: { "content-type": "application/x-tar" } });
}

/**
 * Serves traffic statistics. Any authenticated user can call this, and gets the data for the namespaces in which they
 * can list pods.
 */
export async function serveTraffic({ traffic, authorizer }: HttpOptions, identity: Identity): Promise<Response> {
  if (traffic === undefined) return pathNotFound();
  const visibleByNamespace = new Map<string, boolean>();
  const isVisible = (namespace: string) => {
    const isAllowed =
      visibleByNamespace.get(namespace) ??
      authorizer.decide({ identity, verb: "list", group: "", resource: "pods", namespace }).allowed;
    visibleByNamespace.set(namespace, isAllowed);
    return isAllowed;
  };
  return jsonResponse(200, await traffic(isVisible));
}

/** Lists the agents (worker nodes). Requires the permission to list cluster members. */
export function serveAgents({ cluster, authorizer }: HttpOptions, identity: Identity): Response {
  if (cluster?.agents === undefined) return pathNotFound();
  authorize(authorizer, { identity, verb: "list", group: "wherry", resource: "members" });
  return jsonResponse(200, { agents: cluster.agents() });
}

/** GET lists the members of the control plane, and DELETE removes a member. For administrators. */
export async function serveMembers(
  options: HttpOptions,
  identity: Identity,
  method: string,
  name: string | undefined,
): Promise<Response> {
  const { cluster, authorizer } = options;
  if (cluster === undefined) return pathNotFound();
  const verb = method === "DELETE" ? "delete" : name === undefined ? "list" : "get";
  authorize(authorizer, { identity, verb, group: "wherry", resource: "members", name });
  if (method === "GET" && name === undefined) return jsonResponse(200, await cluster.members());
  if (method !== "DELETE" || name === undefined) throw methodNotAllowed();
  await cluster.remove(name);
  return jsonResponse(200, { status: "Success" });
}
