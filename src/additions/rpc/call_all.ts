/** Calls several nodes at once. */
import { abortedWith } from "../../lib/abort.ts";
import type { NodeCaller, Operation } from "./operation.ts";

export type Outcome<Result> =
  | { readonly nodeName: string; readonly ok: true; readonly result: Result }
  | { readonly nodeName: string; readonly ok: false; readonly error: unknown };

/** A function like `callAll`, bound to a fixed set of nodes. */
export type GroupCall = <Request, Result>(
  operation: Operation<Request, Result>,
  request: Request,
  timeoutMs: number,
) => AsyncIterable<Outcome<Result>>;

/**
 * Runs an operation on all the nodes in parallel, and yields each node's result or error as it arrives. An unreachable
 * node does not affect the other calls. If you stop iterating, the remaining calls are aborted.
 */
export async function* callAll<Request, Result, Progress>(
  caller: Pick<NodeCaller, "call">,
  nodeNames: readonly string[],
  operation: Operation<Request, Result, Progress>,
  request: Request,
  { timeoutMs, signal }: { readonly timeoutMs: number; readonly signal?: AbortSignal },
): AsyncGenerator<Outcome<Result>> {
  const abortController = signal === undefined ? new AbortController() : abortedWith(signal);
  const call = (nodeName: string): Promise<Outcome<Result>> =>
    caller.call(nodeName, operation, request, { timeoutMs, signal: abortController.signal }).then(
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
