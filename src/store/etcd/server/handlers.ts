import type { GrpcError, ServerStream, StreamMethod, UnaryCall, UnaryMethod } from "../../../protocols/grpc/grpc.ts";
import type { ClusterStore } from "../../cluster.ts";
import { toEtcdError } from "../protocol/errors.ts";

/** One entry of GrpcMethods. */
export type Handler = readonly [path: string, method: UnaryMethod | StreamMethod];

/** A method from `services.ts`, which determines the request and response types. */
export interface MethodSpec<Request, Response> {
  readonly path: string;
  readonly request: { decode(bytes: Uint8Array): Request };
  readonly response: { encode(response: Response): Uint8Array };
}

/** Creates the handler for a unary method. Errors from `handle` are converted to etcd's errors. */
export function unaryHandler<Request, Response>(
  store: ClusterStore,
  { path, request, response }: MethodSpec<Request, Response>,
  handle: (request: Request, call: UnaryCall) => Promise<Response> | Response,
): Handler {
  const method: UnaryMethod = {
    kind: "unary",
    async handle(bytes, call) {
      try {
        return response.encode(await handle(request.decode(bytes), call));
      } catch (error) {
        throw asEtcdError(store, error);
      }
    },
  };
  return [path, method];
}

/** The response side of a server-streaming call. */
export interface ResponseStream<Response> {
  /** Resolves when the client can accept more. Does nothing once the call has ended or was cancelled. */
  send(response: Response): Promise<void>;
  /** Aborted when the client cancels the call. */
  readonly signal: AbortSignal;
}

/** Creates the handler for a server-streaming method. The call ends when `handle` settles. */
export function serverStreamHandler<Request, Response>(
  store: ClusterStore,
  { path, request, response }: MethodSpec<Request, Response>,
  handle: (request: Request, responses: ResponseStream<Response>) => Promise<void>,
): Handler {
  const open = (call: ServerStream) => {
    const cancellation = new AbortController();
    let hasRequest = false;
    const responses: ResponseStream<Response> = {
      signal: cancellation.signal,
      async send(message) {
        if (!cancellation.signal.aborted && !call.send(response.encode(message))) await call.drained();
      },
    };
    return {
      message(bytes: Uint8Array) {
        if (hasRequest) return;
        hasRequest = true;
        const handling = Promise.resolve(bytes).then((bytes) => handle(request.decode(bytes), responses));
        handling.then(
          () => call.end(),
          (error: unknown) => call.end(asEtcdError(store, error)),
        );
      },
      halfClosed() {
        if (!hasRequest) call.end();
      },
      cancelled: () => cancellation.abort(),
    };
  };
  return [path, { kind: "stream", open }];
}

export function asEtcdError(store: ClusterStore, error: unknown): GrpcError {
  return toEtcdError(error, () => store.status().leaderId !== 0n);
}
