/**
 * The client side of node RPC: sends a request over any transport, enforces the idle timeout and decodes the response.
 */
import type { Clock } from "../../env/clock.ts";
import { describeError } from "../../env/log.ts";
import { StatusError } from "../../kinds/meta/status_error.ts";
import { childAbortController } from "../../lib/abort.ts";
import { downloadedData } from "../../protocols/download_frames.ts";
import type { NodeOperationRequest } from "../../wherry_api/storage/node_operations.ts";
import type { CallOptions, NodeRpcClient, Operation } from "./operation.ts";
import { decodeMessages, deserializeError, idleTimeoutMs } from "./wire.ts";

type Call = Pick<NodeOperationRequest, "nodeName" | "operation" | "body">;

/** Delivers a request to a node, and resolves to the response body. Throws StatusError for an error response. */
export type NodeTransport = (request: Call & { readonly signal: AbortSignal }) => Promise<AsyncIterable<Uint8Array>>;

export function createNodeRpcClient(transport: NodeTransport, clock: Clock): NodeRpcClient {
  const run = async <Request, Result, Progress>(
    call: Call,
    operation: Operation<Request, Result, Progress>,
    { signal, onProgress }: CallOptions<Progress>,
  ): Promise<Result> => {
    for await (const { type, value } of decodeMessages(await sendRequest(transport, clock, call, signal))) {
      if (type === "error") throw deserializeError(value);
      if (type === "result") {
        const result = operation.result.safeParse(value);
        if (result.success) return result.data;
        const problem = `node "${call.nodeName}" returned an invalid result for the operation "${operation.name}"`;
        throw new StatusError(502, "InternalError", `${problem}: ${result.error.message}`);
      }
      const progress = type === "progress" ? operation.progress?.safeParse(value) : undefined;
      if (progress?.success) onProgress?.(progress.data);
    }
    signal?.throwIfAborted();
    throw unavailableError(call, "the connection closed before the operation finished");
  };

  return {
    call(nodeName, operation, body, options = {}) {
      const call = { nodeName, operation: operation.name, body };
      const { signal, timeoutMs } = options;
      if (timeoutMs === undefined) return run(call, operation, options);
      const timeoutController = signal === undefined ? new AbortController() : childAbortController(signal);
      const timer = clock.schedule(timeoutMs, () =>
        timeoutController.abort(unavailableError(call, `the request timed out after ${timeoutMs / 1000} s`)),
      );
      return run(call, operation, { ...options, signal: timeoutController.signal }).finally(() => {
        timer.cancel();
        timeoutController.abort();
      });
    },

    async stream(nodeName, download, body, signal) {
      const call = { nodeName, operation: download.name, body };
      const chunks = await sendRequest(transport, clock, call, signal);
      return downloadedData(chunks, (error) => {
        if (error !== undefined) return deserializeError(error);
        return signal.aborted ? signal.reason : unavailableError(call, "the stream was cut before its end");
      });
    },
  };
}

function unavailableError({ nodeName, operation }: Call, reason: string, cause?: unknown): StatusError {
  const message = `the operation "${operation}" on node "${nodeName}" failed: ${reason}`;
  return new StatusError(503, "ServiceUnavailable", message, undefined, cause);
}

/**
 * Sends the request and returns the response body. The idle timeout runs only while the caller is waiting for the node,
 * so a slow reader does not trigger it.
 */
async function sendRequest(
  transport: NodeTransport,
  clock: Clock,
  call: Call,
  signal: AbortSignal | undefined,
): Promise<AsyncIterable<Uint8Array>> {
  signal?.throwIfAborted();
  const requestController = signal === undefined ? new AbortController() : childAbortController(signal);
  let rejectPendingWait = (_reason: unknown) => {};
  requestController.signal.addEventListener("abort", () => rejectPendingWait(requestController.signal.reason), {
    once: true,
  });
  const withIdleTimeout = async <T>(start: () => Promise<T>): Promise<T> => {
    requestController.signal.throwIfAborted();
    const timer = clock.schedule(idleTimeoutMs, () =>
      requestController.abort(unavailableError(call, `the node has not responded for ${idleTimeoutMs / 1000} s`)),
    );
    try {
      return await new Promise<T>((resolve, reject) => {
        rejectPendingWait = reject;
        start().then(resolve, reject);
      });
    } catch (error) {
      requestController.abort();
      if (signal?.aborted || error instanceof StatusError) throw error;
      throw unavailableError(call, describeError(error));
    } finally {
      timer.cancel();
    }
  };
  const body = await withIdleTimeout(() => transport({ ...call, signal: requestController.signal }));
  const source = body[Symbol.asyncIterator]();
  return (async function* () {
    try {
      for (;;) {
        const next = await withIdleTimeout(() => source.next());
        if (next.done) return;
        yield next.value;
      }
    } finally {
      requestController.abort();
      source.return?.().catch(() => undefined);
    }
  })();
}
