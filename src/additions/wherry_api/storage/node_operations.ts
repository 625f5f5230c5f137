/** The route for operations on a node's volumes, which the API server and its callers share. */

/** The rights of a caller. "servers" includes everything that "admins" may do. */
export type OperationAccess = "admins" | "servers";

export interface NodeOperationRequest {
  readonly nodeName: string;
  readonly operation: string;
  /** JSON. */
  readonly body: unknown;
  readonly access: OperationAccess;
  /** True if another server has forwarded the request. It is not forwarded again, so that it cannot loop. */
  readonly isForwarded?: boolean;
  readonly signal: AbortSignal;
}

/** A server that forwards a request states the original caller's rights in this header. It can only reduce rights. */
export const forwardedAccessHeader = "wherry-forwarded-access";

export const nodeOperationPath = (nodeName: string, operation: string): string =>
  `/wherry/v1/nodes/${encodeURIComponent(nodeName)}/volumes/${encodeURIComponent(operation)}`;
