/**
 * etcd's JSON gateway. It serves etcd's services as POST requests over HTTP/1.1, plus /health and /version. It calls
 * the same handlers as gRPC, so validation and errors are defined once.
 */
import { Buffer } from "node:buffer";
import type { IncomingMessage, ServerResponse } from "node:http";
import { describeError, type Log } from "../../../env/log.ts";
import {
  GrpcError,
  type GrpcMethods,
  grpcCodes,
  type ServerStream,
  type StreamMethod,
  type UnaryMethod,
} from "../../../protocols/grpc/grpc.ts";
import type { ClusterStore } from "../../cluster.ts";
import { fromJson, MalformedJson, toJson } from "../protocol/json.ts";
import { type Method, methods } from "../protocol/services.ts";
import { etcdVersion } from "./cluster_service.ts";
import { JsonSplitter } from "./json_splitter.ts";

export interface JsonGatewayOptions {
  readonly store: ClusterStore;
  readonly handlers: GrpcMethods;
  readonly log: Log;
}

/** The maximum size of a JSON request: etcd's limit after base64 encoding, plus a margin. */
const maxRequestBytes = 3 * 1024 * 1024;
/**
 * After rejecting a request, the server reads and discards up to this many more bytes. If it closed the connection at
 * once, the client might not receive the error response.
 */
const maxDiscardedBytes = 32 * 1024 * 1024;
/** A stream applies backpressure when this many bytes are buffered. */
const highWaterBytes = 64 * 1024;

/** grpc-gateway v1's mapping from gRPC codes to HTTP statuses (runtime/errors.go). */
const httpStatusByGrpcCode: Readonly<Record<number, number>> = {
  [grpcCodes.ok]: 200,
  [grpcCodes.cancelled]: 408,
  [grpcCodes.invalidArgument]: 400,
  [grpcCodes.deadlineExceeded]: 504,
  [grpcCodes.notFound]: 404,
  [grpcCodes.alreadyExists]: 409,
  [grpcCodes.permissionDenied]: 403,
  [grpcCodes.unauthenticated]: 401,
  [grpcCodes.resourceExhausted]: 429,
  [grpcCodes.failedPrecondition]: 412,
  [grpcCodes.aborted]: 409,
  [grpcCodes.outOfRange]: 400,
  [grpcCodes.unimplemented]: 501,
  [grpcCodes.unavailable]: 503,
};
const statusOf = (code: number) => httpStatusByGrpcCode[code] ?? 500;

/** Maps HTTP paths to methods. Older etcd clients use the /v3beta prefix. */
function routesOf(handlers: GrpcMethods): ReadonlyMap<string, Route> {
  const routes = new Map<string, Route>();
  for (const method of Object.values<Method>(methods)) {
    const handler = handlers.get(method.path);
    if (handler === undefined) continue;
    for (const path of method.httpPaths)
      for (const prefix of ["/v3/", "/v3beta/"]) routes.set(path.replace("/v3/", prefix), { method, handler });
  }
  return routes;
}

interface Route {
  readonly method: Method;
  readonly handler: UnaryMethod | StreamMethod;
}

export function jsonGateway({
  store,
  handlers,
  log,
}: JsonGatewayOptions): (request: IncomingMessage, response: ServerResponse) => void {
  const routes = routesOf(handlers);
  return (request, response) => {
    const path = (request.url ?? "/").split("?")[0] ?? "/";
    // The client may disconnect at any point.
    request.on("error", () => response.destroy());
    response.on("error", () => request.destroy());
    const route = routes.get(path);
    if (path === "/health") void serveHealth(store, response);
    else if (path === "/version") sendJson(response, 200, { etcdserver: etcdVersion, etcdcluster: clusterVersion });
    else if (route === undefined) sendJson(response, 404, { error: "Not Found", message: "Not Found", code: 5 });
    else if (request.method !== "POST")
      sendJson(response, 405, { error: "Method Not Allowed", message: "Method Not Allowed", code: 12 });
    else if (route.handler.kind === "unary") void serveUnary(route.method, route.handler, request, response, log);
    else new StreamOverHttp(route.method, route.handler, request, response);
  };
}

/** The version that all members support, such as "3.4.0". */
const clusterVersion = `${etcdVersion.split(".").slice(0, 2).join(".")}.0`;

function sendJson(response: ServerResponse, status: number, body: unknown): void {
  if (response.headersSent || response.destroyed) return;
  const text = JSON.stringify(body);
  response.writeHead(status, { "content-type": "application/json", "content-length": Buffer.byteLength(text) });
  response.end(text);
}

function sendError(response: ServerResponse, { code, message }: GrpcError): void {
  sendJson(response, statusOf(code), { error: message, message, code });
}

/** Reports healthy if there is no alarm and a linearizable read succeeds. */
async function serveHealth(store: ClusterStore, response: ServerResponse): Promise<void> {
  let healthy = store.alarms().length === 0;
  try {
    if (healthy) await store.range({ key: new Uint8Array([0]), countOnly: true });
  } catch {
    healthy = false;
  }
  sendJson(response, healthy ? 200 : 503, { health: String(healthy) });
}

/** Converts an error to a GrpcError. Malformed JSON becomes InvalidArgument. */
function toGrpcError(error: unknown): GrpcError {
  if (error instanceof GrpcError) return error;
  if (error instanceof MalformedJson || error instanceof SyntaxError)
    return new GrpcError(grpcCodes.invalidArgument, error.message, { cause: error });
  return new GrpcError(grpcCodes.internal, error instanceof Error ? error.message : String(error), { cause: error });
}

function encodeRequest({ request }: Method, text: string): Uint8Array {
  return request.encode(text.trim() === "" ? {} : fromJson(request, JSON.parse(text)));
}

/** Reads the complete body. Throws if it is too large. */
function readBody(request: IncomingMessage): Promise<string> {
  return new Promise((resolve, reject) => {
    const chunks: Buffer[] = [];
    let size = 0;
    request.on("data", (chunk: Buffer) => {
      size += chunk.length;
      if (size <= maxRequestBytes) chunks.push(chunk);
      else reject(requestTooLargeError());
      if (size > maxRequestBytes + maxDiscardedBytes) request.destroy();
    });
    request.on("end", () => resolve(Buffer.concat(chunks).toString()));
    request.on("error", reject);
  });
}

function requestTooLargeError(): GrpcError {
  return new GrpcError(grpcCodes.resourceExhausted, `the JSON request is larger than ${maxRequestBytes} bytes`);
}

async function serveUnary(
  method: Method,
  handler: UnaryMethod,
  request: IncomingMessage,
  response: ServerResponse,
  log: Log,
): Promise<void> {
  try {
    const encodedRequest = encodeRequest(method, await readBody(request));
    const onCancel = (listener: () => void) => {
      response.on("close", () => {
        if (!response.writableFinished) listener();
      });
    };
    const result = await handler.handle(encodedRequest, { onCancel, header: (name) => metadataOf(request, name) });
    sendJson(response, 200, toJson(method.response, method.response.decode(result)));
  } catch (error) {
    const failure = toGrpcError(error);
    if (failure.code === grpcCodes.internal) log.warn("a JSON request failed", { error: describeError(error) });
    sendError(response, failure);
  }
}

/** Like grpc-gateway, reads gRPC metadata from headers with the "grpc-metadata-" prefix. */
function metadataOf(request: IncomingMessage, name: string): string | undefined {
  const value = request.headers[`grpc-metadata-${name}`];
  return Array.isArray(value) ? value[0] : value;
}

/** A streaming call over HTTP. Each response is a JSON line {"result": ...}, and a failure is {"error": ...}. */
class StreamOverHttp implements ServerStream {
  readonly #method: Method;
  readonly #request: IncomingMessage;
  readonly #response: ServerResponse;
  #isEnded = false;
  #draining: Promise<void> | undefined;

  constructor(method: Method, handler: StreamMethod, request: IncomingMessage, response: ServerResponse) {
    this.#method = method;
    this.#request = request;
    this.#response = response;
    const receiver = handler.open(this);
    const splitter = new JsonSplitter(maxRequestBytes);
    let hasReceivedMessage = false;
    const deliver = (text: string) => {
      hasReceivedMessage = true;
      receiver.message(encodeRequest(method, text));
    };
    const runAndEndStreamOnError = (work: () => void) => {
      try {
        if (!this.#isEnded) work();
      } catch (error) {
        receiver.cancelled();
        this.end(toGrpcError(error));
      }
    };
    let discardedBytes = 0;
    request.on("data", (chunk: Buffer) => {
      if (this.#isEnded) discardedBytes += chunk.length;
      if (discardedBytes > maxDiscardedBytes) request.destroy();
      runAndEndStreamOnError(() => {
        for (const text of splitter.push(chunk)) deliver(text);
      });
    });
    request.on("end", () =>
      runAndEndStreamOnError(() => {
        splitter.end();
        // If the method takes a single request, an empty body means an empty request.
        if (!hasReceivedMessage && !method.requestStream) deliver("");
        receiver.halfClosed();
      }),
    );
    response.on("close", () => {
      if (!this.#isEnded) receiver.cancelled();
      this.#isEnded = true;
    });
  }

  header(name: string): string | undefined {
    return metadataOf(this.#request, name);
  }

  get queuedBytes(): number {
    return this.#response.writableLength;
  }

  send(message: Uint8Array): boolean {
    if (this.#isEnded) return true;
    this.#sendHeaders();
    const { response } = this.#method;
    this.#response.write(`${JSON.stringify({ result: toJson(response, response.decode(message)) })}\n`);
    return this.#response.writableLength < highWaterBytes;
  }

  drained(): Promise<void> {
    if (this.#isEnded || this.#response.writableLength < highWaterBytes) return Promise.resolve();
    // All waiters share one promise, so that listeners do not accumulate on a long stream.
    this.#draining ??= new Promise((resolve) => {
      const done = () => {
        this.#response.off("drain", done).off("close", done);
        this.#draining = undefined;
        resolve();
      };
      this.#response.on("drain", done).on("close", done);
    });
    return this.#draining;
  }

  end(error?: GrpcError): void {
    if (this.#isEnded) return;
    this.#isEnded = true;
    if (error !== undefined && !this.#response.headersSent) {
      sendError(this.#response, error);
      return;
    }
    this.#sendHeaders();
    if (error !== undefined) {
      const { code, message } = error;
      const status = statusOf(code);
      this.#response.write(`${JSON.stringify({ error: { grpc_code: code, http_code: status, message } })}\n`);
    }
    this.#response.end();
  }

  #sendHeaders(): void {
    if (this.#response.headersSent) return;
    this.#response.writeHead(200, { "content-type": "application/json" });
  }
}
