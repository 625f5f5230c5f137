/**
 * Node RPC: operations that run on one node. The CLI, the leader or another node can request them through any server's
 * API. Both sides share the operation's definition: `handlers.ts` serves it and `client.ts` calls it.
 */
import type { z } from "zod";

/**
 * The definition of an RPC that returns JSON. A call may run for hours and report progress. It is aborted if the caller
 * disconnects.
 */
export interface Operation<Request, Result, Progress = never> {
  /**
   * The operation's name in the URL, such as "backup". Never change a name, because servers of different releases call
   * each other.
   */
  readonly name: string;
  /**
   * Who may call the operation: "servers" allows only the cluster's servers, and "admins" allows both administrators
   * and servers.
   */
  readonly allowed: "admins" | "servers";
  readonly request: z.ZodType<Request>;
  readonly result: z.ZodType<Result>;
  /**
   * Whether the operation is also available on a server that runs no kubelet. Set it only if the operation does not
   * need the node's volumes.
   */
  readonly isAlwaysAvailable?: boolean;
  readonly progress?: z.ZodType<Progress>;
}

/**
 * The definition of an RPC that returns a stream of bytes. There is no upload counterpart, because the receiving node
 * always pulls the data.
 */
export interface Download<Request> {
  readonly name: string;
  readonly allowed: "admins" | "servers";
  readonly request: z.ZodType<Request>;
  readonly isAlwaysAvailable?: boolean;
}

export interface OperationContext<Progress> {
  /** Aborted if the caller disconnects or the server stops. */
  readonly signal: AbortSignal;
  report(progress: Progress): void;
}

/**
 * Registers this node's handlers: `handle` is for operations, and `serve` is for downloads. If a handler throws a
 * StatusError, the caller gets the same code and message.
 */
export interface OperationHandlers {
  handle<Request, Result, Progress>(
    operation: Operation<Request, Result, Progress>,
    handler: (request: Request, context: OperationContext<Progress>) => Promise<Result>,
  ): void;
  serve<Request>(
    download: Download<Request>,
    handler: (request: Request, signal: AbortSignal) => Promise<AsyncIterable<Uint8Array>>,
  ): void;
}

export interface CallOptions<Progress> {
  readonly signal?: AbortSignal;
  /**
   * The timeout for the entire call, after which it fails with 503. Without a timeout, a call continues for as long as
   * the node responds.
   */
  readonly timeoutMs?: number;
  readonly onProgress?: (progress: Progress) => void;
}

/**
 * Calls operations on a node. A failed call throws StatusError: the handler's own error, 503 if the node is unreachable
 * or stops responding, or 501 if the node's release does not have the operation.
 */
export interface NodeRpcClient {
  call<Request, Result, Progress>(
    nodeName: string,
    operation: Operation<Request, Result, Progress>,
    request: Request,
    options?: CallOptions<Progress>,
  ): Promise<Result>;
  /**
   * Starts a download. Iterating throws if the stream is truncated or the handler fails, so a stream that ends normally
   * is complete.
   */
  stream<Request>(
    nodeName: string,
    download: Download<Request>,
    request: Request,
    signal: AbortSignal,
  ): Promise<AsyncIterable<Uint8Array>>;
}
