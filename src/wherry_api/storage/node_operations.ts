/**
 * The API route for running an operation on a node's volumes. These definitions are shared by the API server and its
 * clients.
 */

/**
 * The caller's permission level: a cluster administrator, or another Wherry server. Servers may do everything that
 * administrators may do.
 */
export type OperationAccess = "admins" | "servers";

export interface NodeOperationRequest {
  readonly nodeName: string;
  readonly operation: string;
  /** The operation's arguments, as parsed JSON. */
  readonly body: unknown;
  readonly access: OperationAccess;
  /** True if another server has forwarded the request. It is not forwarded again, so that it cannot loop. */
  readonly isForwarded?: boolean;
  readonly signal: AbortSignal;
}

export const nodeOperationPath = (nodeName: string, operation: string): string =>
  `/wherry/v1/nodes/${encodeURIComponent(nodeName)}/volumes/${encodeURIComponent(operation)}`;
