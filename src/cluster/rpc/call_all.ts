/** Calls several nodes at once. */
import { childAbortController } from "../../lib/abort.ts";
import type { NodeRpcClient, Operation } from "./operation.ts";

export type CallOutcome<Result> =
  | { readonly nodeName: string; readonly ok: true; readonly result: Result }
  | { readonly nodeName: string; readonly ok: false; readonly error: unknown };

/** A function like `callAll`, bound to a fixed set of nodes. */
export type GroupCall = <Request, Result>(
  operation: Operation<Request, Result>,
  request: Request,
  timeoutMs: number,
) => AsyncIterable<CallOutcome<Result>>;

/**
 * Runs an operation on all the nodes in parallel, and yields each node's result or error as it arrives. An unreachable
 * node does not affect the other calls. If you stop iterating, the remaining calls are aborted.
 */
export async function* callAll<Request, Result, Progress>(
  nodeRpc: Pick<NodeRpcClient, "call">,
  nodeNames: readonly string[],
  operation: Operation<Request, Result, Progress>,
  request: Request,
  { timeoutMs, signal }: { readonly timeoutMs: number; readonly signal?: AbortSignal },
): AsyncGenerator<CallOutcome<Result>> {
  const abortController = signal === undefined ? new AbortController() : childAbortController(signal);
  const call = (nodeName: string): Promise<CallOutcome<Result>> =>
    nodeRpc.call(nodeName, operation, request, { timeoutMs, signal: abortController.signal }).then(
      (result) => ({ nodeName, ok: true, result }),
      (error: unknown) => ({ nodeName, ok: false, error }),
    );
  const pending = new Map([...new Set(nodeNames)].map((nodeName) => [nodeName, call(nodeName)]));
  try {
    while (pending.size > 0) {
      const outcome = await Promise.race(pending.values());
      pending.delete(outcome.nodeName);
      yield outcome;
    }
  } finally {
    abortController.abort();
  }
}
