import { StatusError } from "../../kinds/meta/status_error.ts";
import type { KubeletLink } from "../../wherry_api/node/kubelet_request_handler.ts";
import type { NodeOperationRequest } from "../../wherry_api/storage/node_operations.ts";

/** A transport for calling one node. Every implementation must pass contract.test.ts. */
export interface NodeLink {
  /** Sends a request, and returns the response body once the node has accepted it. Throws StatusError on failure. */
  open(request: NodeOperationRequest): Promise<AsyncIterable<Uint8Array>>;
  /** Undefined if the node is known to run no kubelet. */
  readonly kubelet: KubeletLink | undefined;
}

export interface ServerAddress {
  readonly name: string;
  /** The URL of the server's API, such as "https://192.0.2.8:6443". */
  readonly url: string;
}

export const nodeUnreachableError = (nodeName: string, why: string): StatusError =>
  new StatusError(503, "ServiceUnavailable", `cannot reach node "${nodeName}": ${why}`, {
    kind: "nodes",
    name: nodeName,
  });

export const isNodeUnreachable = (error: unknown, nodeName: string): boolean =>
  error instanceof StatusError && error.code === 503 && error.details?.name === nodeName;
