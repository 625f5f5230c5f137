/**
 * Sends node operations (RPC calls) over a tunnel. Contains both the client, which runs on a server, and the handler,
 * which runs on the agent.
 */

import { z } from "zod";
import { errorResponse } from "../../api/http/respond.ts";
import { operationResponse } from "../../api/http/wherry/volume_route.ts";
import type { NodeRpcServer } from "../../cluster/rpc/handlers.ts";
import { bodyChunks, readBodyText } from "../../env/http.ts";
import { describeError } from "../../env/log.ts";
import { parseStatusError } from "../../kinds/meta/read_status.ts";
import { StatusError } from "../../kinds/meta/status_error.ts";
import type { Tunnel } from "../../protocols/tunnel/tunnel.ts";
import type { NodeOperationRequest } from "../../wherry_api/storage/node_operations.ts";
import { AgentOperationCall } from "./agent_protocol.ts";
import { fetchViaTunnel } from "./http_stream.ts";

/** `access` states whether the caller has the rights of an administrator or of a server. */
const Call = AgentOperationCall.extend({ access: z.enum(["admins", "servers"]) });
const maxErrorBodyBytes = 64 * 1024;

/** Returns the body of an operation's response. Throws StatusError if the request failed. */
export async function operationResponseBody(
  nodeName: string,
  pendingResponse: Promise<Response>,
): Promise<AsyncIterable<Uint8Array>> {
  try {
    const response = await pendingResponse;
    if (response.ok) return bodyChunks(response.body);
    throw parseStatusError(response.status, await readBodyText(response.body, maxErrorBodyBytes));
  } catch (error) {
    if (error instanceof StatusError) throw error;
    throw new StatusError(503, "ServiceUnavailable", `cannot reach node "${nodeName}": ${describeError(error)}`);
  }
}

export function callOperationViaTunnel(
  tunnel: Tunnel,
  { nodeName, operation, body, access, signal }: NodeOperationRequest,
): Promise<AsyncIterable<Uint8Array>> {
  const init = { method: "POST", body: JSON.stringify({ nodeName, operation, body, access }), signal };
  // All node operations use the stream type "volumes", even if they do not concern volumes.
  return operationResponseBody(nodeName, fetchViaTunnel(tunnel, "volumes", "/", init));
}

/** Serves an operation that a server sent through the tunnel. That server has already authorized the caller. */
export async function serveOperation(handlers: NodeRpcServer, request: Request): Promise<Response> {
  const { body, ...call } = Call.parse(await request.json());
  try {
    return await operationResponse(request.signal, async (signal) => handlers.open({ ...call, body, signal }));
  } catch (error) {
    if (error instanceof StatusError) return errorResponse(error);
    throw error;
  }
}
