/**
 * Serves RPC calls from other servers, before they reach the API handler. This route accepts only the servers' RPC
 * credentials, which are not valid for the API itself.
 */

import type { ApiHandler } from "../../api/http/app.ts";
import { readBody } from "../../api/http/codec/body.ts";
import { errorResponse } from "../../api/http/respond.ts";
import { operationResponse, parseOperationBody } from "../../api/http/wherry/volume_route.ts";
import { type CallCredentials, ExpiredCredential, timeHeader } from "../../cluster/rpc/credentials.ts";
import type { Clock } from "../../env/clock.ts";
import type { HttpHandler, Peer, ProtocolSwitch } from "../../env/http.ts";
import { badRequest, StatusError } from "../../kinds/meta/status_error.ts";
import { Tunnel } from "../../protocols/tunnel/tunnel.ts";
import type { KubeletLink } from "../../wherry_api/node/kubelet_request_handler.ts";
import { componentIdentity } from "../api/in_process_transport.ts";
import { tunnelProtocol } from "../tunnel/agent_protocol.ts";
import { KubeletStreamHeader, serveKubeletStream } from "../tunnel/kubelet_stream.ts";
import { nodeUnreachableError } from "./node_link.ts";
import type { NodeRouter } from "./router.ts";
import { rpcPath, ServerCall } from "./server_protocol.ts";

export interface ServerRoutesOptions {
  readonly nodeName: string;
  readonly router: NodeRouter;
  readonly credentials: CallCredentials;
  readonly clock: Clock;
  readonly stopSignal: AbortSignal;
}

/**
 * The maximum body size of an RPC call. It is higher than the API's own limit, so that an oversized forwarded request
 * is rejected by the API, with the usual error, and not by this route.
 */
const maxBodyBytes = 4 * 1024 * 1024;
/**
 * The only headers that are passed on to the API. The credential's signature does not cover headers, so do not list any
 * header that affects the caller's rights.
 */
const forwardedHeaders = ["accept", "content-type", "user-agent"];

/** Wraps the `inner` handler with the RPC route. All other requests are passed to `inner`. */
export function withServerRoutes(
  inner: HttpHandler,
  api: Pick<ApiHandler, "fetchAs">,
  { nodeName, router, credentials, clock, stopSignal }: ServerRoutesOptions,
): HttpHandler {
  const authenticate = async (request: Request) => {
    const { method, headers } = request;
    const url = new URL(request.url);
    const read = () => readBody(request, maxBodyBytes);
    const body = await credentials.verify(nodeName, { method, url }, headers.get("authorization"), read);
    const call = ServerCall.safeParse(Object.fromEntries(url.searchParams)).data;
    if (call !== undefined) return { call, body, origin: url.origin };
    throw new StatusError(
      501,
      "NotImplemented",
      `server "${nodeName}" does not support this call: upgrade Wherry there`,
    );
  };

  const kubeletOf = (node: string): KubeletLink => {
    // `true` marks the call as already forwarded, so that the router does not forward it to yet another server.
    const kubelet = router.kubelet(node, true);
    if (kubelet !== undefined) return kubelet;
    throw nodeUnreachableError(node, `its kubelet is not running, or is not connected to server "${nodeName}"`);
  };

  const serve = async (request: Request, peer: Peer): Promise<Response> => {
    const { call, body, origin } = await authenticate(request);
    const { method, signal } = request;
    switch (call.purpose) {
      case "operation": {
        const { node, operation, access } = call;
        const forwarded = { nodeName: node, operation, access, body: parseOperationBody(body), isForwarded: true };
        return operationResponse(signal, (signal) => router.open({ ...forwarded, signal }));
      }
      case "kubelet":
        return kubeletOf(call.node).serve(method, call.path, signal);
      case "api": {
        const identity = componentIdentity(call.user, ...(call.group === undefined ? [] : [call.group]));
        const headers = [...request.headers].filter(([name]) => forwardedHeaders.includes(name));
        const init = { method, headers, signal, body: body.length === 0 ? null : Buffer.from(body) };
        return api.fetchAs(identity, new Request(origin + call.path, init), peer);
      }
      default:
        throw badRequest(`a call for ${call.purpose} must upgrade the connection to ${tunnelProtocol}`);
    }
  };

  const acceptUpgrade = async (request: Request): Promise<ProtocolSwitch> => {
    const { call } = await authenticate(request);
    if (call.purpose === "operation" || call.purpose === "kubelet" || call.purpose === "api")
      throw badRequest(`a call for ${call.purpose} cannot upgrade the connection`);
    const kubelet = kubeletOf(call.node);
    return {
      upgradeHeaders: new Headers({ connection: "Upgrade", upgrade: tunnelProtocol }),
      async serveRaw(connection) {
        let hasServedStream = false;
        const tunnel = new Tunnel({
          connection,
          clock,
          isDialer: false,
          async serve(rawHeader, stream) {
            const header = KubeletStreamHeader.parse(rawHeader);
            if (hasServedStream || header.type !== call.purpose)
              throw new Error(`the credential is valid for only one stream of the type ${call.purpose}`);
            hasServedStream = true;
            await serveKubeletStream(header, stream, kubelet);
          },
        });
        const close = () => tunnel.close("the server is shutting down");
        stopSignal.addEventListener("abort", close);
        await tunnel.closed;
        stopSignal.removeEventListener("abort", close);
      },
    };
  };

  return {
    fetch: (request, peer) =>
      isRpcRequest(request) ? serve(request, peer).catch(toErrorResponse) : inner.fetch(request, peer),
    upgrade: (request, peer) =>
      isRpcRequest(request) ? acceptUpgrade(request).catch(toErrorResponse) : inner.upgrade(request, peer),
  };
}

/**
 * Whether the request is for the RPC route. This runs for every API request, so a substring check comes before parsing
 * the URL.
 */
const isRpcRequest = ({ url }: Request) => url.includes(rpcPath) && new URL(url).pathname === rpcPath;

function toErrorResponse(error: unknown): Response {
  if (!(error instanceof StatusError)) throw error;
  const response = errorResponse(error);
  if (error instanceof ExpiredCredential) response.headers.set(timeHeader, String(error.nowMs));
  return response;
}
