/** In-memory nodes for tests. They use the real RPC client, server and wire format, but no network. */
import type { Clock } from "../../env/clock.ts";
import { StatusError } from "../../kinds/meta/status_error.ts";
import type { OperationAccess } from "../../wherry_api/storage/node_operations.ts";
import { createNodeRpcClient } from "./client.ts";
import { NodeRpcServer } from "./handlers.ts";
import type { NodeRpcClient, OperationHandlers } from "./operation.ts";

export class FakeNodes {
  /** An RPC client with a server's permissions. */
  readonly nodeRpc: NodeRpcClient;
  /** An RPC client with an administrator's permissions, like the CLI. */
  readonly adminRpc: NodeRpcClient;
  /** Every request so far, as "NODE OPERATION". */
  readonly calls: string[] = [];
  readonly #clock: Clock;
  readonly #nodes = new Map<string, { readonly operations: NodeRpcServer; readonly stopController: AbortController }>();
  readonly #truncateAfterBytes = new Map<string, number>();

  constructor(clock: Clock) {
    this.#clock = clock;
    this.nodeRpc = this.#createClient("servers");
    this.adminRpc = this.#createClient("admins");
  }

  /** Returns the node's handlers, and starts the node if it is not running. */
  node(name: string): OperationHandlers {
    const running = this.#nodes.get(name);
    if (running !== undefined) return running.operations;
    const stopController = new AbortController();
    const operations = new NodeRpcServer(name, this.#clock, stopController.signal);
    operations.start();
    this.#nodes.set(name, { operations, stopController });
    return operations;
  }

  /**
   * Aborts the node's running operations and removes its handlers. Calls to the node fail with 503 until `node()`
   * starts it again.
   */
  stop(name: string): void {
    this.#nodes.get(name)?.stopController.abort();
    this.#nodes.delete(name);
  }

  /** Truncates the next response to this operation or download after `afterBytes` bytes. */
  truncateNextResponse(operation: string, afterBytes: number): void {
    this.#truncateAfterBytes.set(operation, afterBytes);
  }

  #createClient(access: OperationAccess): NodeRpcClient {
    return createNodeRpcClient(async (request) => {
      const { nodeName, operation } = request;
      this.calls.push(`${nodeName} ${operation}`);
      const node = this.#nodes.get(nodeName);
      if (node === undefined) throw new StatusError(503, "ServiceUnavailable", `node "${nodeName}" is unreachable`);
      const body: unknown = request.body === undefined ? undefined : JSON.parse(JSON.stringify(request.body));
      const chunks = node.operations.open({ ...request, body, access });
      const limit = this.#truncateAfterBytes.get(operation);
      this.#truncateAfterBytes.delete(operation);
      return limit === undefined ? chunks : truncated(chunks, limit);
    }, this.#clock);
  }
}

async function* truncated(chunks: AsyncIterable<Uint8Array>, limit: number): AsyncGenerator<Uint8Array> {
  let remainingBytes = limit;
  for await (const chunk of chunks) {
    yield chunk.subarray(0, remainingBytes);
    remainingBytes -= chunk.length;
    if (remainingBytes <= 0) return;
  }
}
