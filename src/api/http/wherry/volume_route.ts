import { badRequest } from "../../../kinds/meta/status_error.ts";
import { childAbortController } from "../../../lib/abort.ts";
import { authorize } from "../../authorization.ts";
import type { Identity } from "../../core.ts";
import { readBody } from "../codec/body.ts";
import type { HttpOptions } from "../options.ts";
import { pathNotFound } from "../respond.ts";
import { pullStream } from "../streams/pull_stream.ts";

/** The same size limit as for an API object. */
const maxBodyBytes = 3 * 1024 * 1024;

/**
 * Runs an operation on a node's volumes. Only administrators may call this, because the operations run as root and can
 * read and replace the data of every namespace.
 */
export async function serveVolumeOperation(
  { runVolumeOperation, authorizer }: HttpOptions,
  identity: Identity,
  request: Request,
  { nodeName, operation }: { readonly nodeName: string; readonly operation: string },
): Promise<Response> {
  if (runVolumeOperation === undefined) return pathNotFound();
  authorize(authorizer, { identity, verb: "create", group: "wherry", resource: "volumeoperations", name: operation });
  const body = parseOperationBody(await readBody(request, maxBodyBytes));
  const call = { nodeName, operation, body, access: "admins" } as const;
  return operationResponse(request.signal, (signal) => runVolumeOperation({ ...call, signal }));
}

/** Starts an operation and streams its output. The operation is aborted if the client disconnects. */
export async function operationResponse(
  clientSignal: AbortSignal,
  open: (signal: AbortSignal) => Promise<AsyncIterable<Uint8Array>>,
): Promise<Response> {
  const controller = childAbortController(clientSignal);
  try {
    const chunks = await open(controller.signal);
    const source = chunks[Symbol.asyncIterator]();
    // If the operation fails midway, just end the response. The client notices that the operation's final message is
    // missing, and reports a truncated stream.
    const stream = pullStream({
      source,
      encode: (chunk: Uint8Array) => chunk,
      encodeError: () => new Uint8Array(),
      release: () => controller.abort(),
    });
    return new Response(stream, { headers: { "content-type": "application/octet-stream" } });
  } catch (error) {
    controller.abort();
    throw error;
  }
}

export function parseOperationBody(bytes: Uint8Array): unknown {
  if (bytes.length === 0) return undefined;
  try {
    return JSON.parse(new TextDecoder().decode(bytes));
  } catch (cause) {
    throw badRequest("The request body is not valid JSON", cause);
  }
}
