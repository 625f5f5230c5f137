import type { GrpcError, ServerStream, StreamMethod, UnaryCall, UnaryMethod } from "../../../protocols/grpc/grpc.ts";
import type { ClusterStore } from "../../cluster.ts";
import { toEtcdError } from "../protocol/errors.ts";

/** One entry of GrpcMethods. */
export type Handler = readonly [path: string, method: UnaryMethod | StreamMethod];

/** As `services.ts` has it; types of request and answer follow. */
export interface CallOf<Request, Response> {
  readonly path: string;
  readonly request: { decode(bytes: Uint8Array): Request };
  readonly response: { encode(response: Response): Uint8Array };
}

/** A call of `store` with one request and one answer. What `handle` throws is told as etcd tells it. */
export function unaryHandler<Request, Response>(
  store: ClusterStore,
  { path, request, response }: CallOf<Request, Response>,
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

/** Where the answers to one request go. */
export interface ResponseStream<Response> {
  /** Resolves when the client can take more. After the end, or when it went away, it does nothing. */
  send(response: Response): Promise<void>;
  /** Aborted when nobody listens any more. */
  readonly signal: AbortSignal;
}

/** A call with one request and many answers: it ends when `handle` does. */
export function serverStreamHandler<Request, Response>(
  store: ClusterStore,
  { path, request, response }: CallOf<Request, Response>,
  handle: (request: Request, answers: ResponseStream<Response>) => Promise<void>,
): Handler {
  const open = (call: ServerStream) => {
    const ending = new AbortController();
    let asked = false;
    const answers: ResponseStream<Response> = {
      signal: ending.signal,
      async send(message) {
        if (!ending.signal.aborted && !call.send(response.encode(message))) await call.drained();
      },
    };
    return {
      message(bytes: Uint8Array) {
        if (asked) return;
        asked = true;
        const started = Promise.resolve(bytes).then((bytes) => handle(request.decode(bytes), answers));
        started.then(
          () => call.end(),
          (error: unknown) => call.end(asEtcdError(store, error)),
        );
      },
      halfClosed() {
        if (!asked) call.end();
      },
      cancelled: () => ending.abort(),
    };
  };
  return [path, { kind: "stream", open }];
}

export function asEtcdError(store: ClusterStore, error: unknown): GrpcError {
  return toEtcdError(error, () => store.status().leaderId !== 0n);
}
