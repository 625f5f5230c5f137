/** The interface through which the API serves operations on a node's volumes (rpc/DESIGN.md). */
import type { NodeOperationRequest } from "../additions/wherry_api/storage/node_operations.ts";

/** Resolves to the response body once the node has accepted the request. Rejects with StatusError. */
export type VolumeService = (request: NodeOperationRequest) => Promise<AsyncIterable<Uint8Array>>;
