/** The interface through which the API serves operations on a node's volumes (rpc/DESIGN.md). */
import type { NodeOperationRequest } from "../wherry_api/storage/node_operations.ts";

/**
 * Runs an operation on a node. Returns the response body once the node has accepted the request. Throws StatusError on
 * failure.
 */
export type RunNodeOperation = (request: NodeOperationRequest) => Promise<AsyncIterable<Uint8Array>>;
