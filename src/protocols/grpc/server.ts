/** The gRPC server. See DESIGN.md. */

import type { Timer } from "../../env/clock.ts";
import {
  type ByteDuplex,
  discardingOwner,
  type HeaderList,
  Http2Connection,
  type Http2ConnectionOwner,
  type Http2Stream,
  oversizedHeaders,
  type StreamOwner,
} from "../http2/connection.ts";
import { errorCode } from "../http2/frames.ts";
import { readRequestHead } from "../http2/request_head.ts";
import { afterTick, type ByteReceiver } from "../http2/socket_duplex.ts";
import { GrpcError, type GrpcServer, type GrpcServerTls, grpcCodes, type ServeGrpcOptions } from "./grpc.ts";
import { ByteBudget } from "./message_reader.ts";
import {
  type CallConnection,
  noBytes,
  type RequestHead,
  type ServerState,
  StreamCall,
  UnaryServerCall,
} from "./server_calls.ts";
import { Listener } from "./sockets.ts";
import { contentType, httpErrorResponse, trailersOnlyResponse } from "./status.ts";
import { Deadlines, parseTimeout } from "./timeouts.ts";

/**
 * The default limit on the size of a request. For comparison, etcd's server allows 1.5 MiB and its client allows 2 MiB.
 */
const defaultMaxRequestBytes = 2 << 20;
/** The memory budget that all clients share for partially received requests. */
const partialRequestBudgetBytes = 128 << 20;
/**
 * The interval between keepalive checks ("ticks"). A silent connection is pinged after three ticks and closed after
 * five.
 */
const tickMs = 10_000;
const pingAfterTicks = 3;
const deadAfterTicks = 5;
const defaultGraceMs = 1000;

/** Starts a gRPC server, which runs until `close` is called. Throws if it cannot listen. */
export async function serveGrpc(options: ServeGrpcOptions): Promise<GrpcServer> {
  const server = new Server(options);
  await server.listen();
  return server;
}

class Server implements GrpcServer {
  readonly #shared: ServerState;
  readonly #listener: Listener;
  readonly #connections = new Set<ServerConnection>();
  #port = 0;
  #ticker: Timer | undefined;
  #closed: Promise<void> | undefined;

  constructor(options: ServeGrpcOptions) {
    const { methods, clock, log, listen, tls, http1 } = options;
    this.#shared = {
      options,
      methods,
      services: new Set([...methods.keys()].map((path) => path.split("/")[1] ?? "")),
      maxRequestBytes: options.maxRequestBytes ?? defaultMaxRequestBytes,
      budget: new ByteBudget(partialRequestBudgetBytes),
      deadlines: new Deadlines(clock),
    };
    this.#listener = new Listener({ listen, tls, http1, log, clock, accept: (transport) => this.#accept(transport) });
  }

  async listen(): Promise<void> {
    this.#port = await this.#listener.listen();
    this.#scheduleKeepaliveTick();
  }

  get port(): number {
    return this.#port;
  }

  setTls(tls: GrpcServerTls): void {
    this.#listener.setTls(tls);
  }

  close(graceMs = defaultGraceMs): Promise<void> {
    this.#closed ??= this.#close(graceMs);
    return this.#closed;
  }

  async #close(graceMs: number): Promise<void> {
    const { clock } = this.#shared.options;
    this.#ticker?.cancel();
    this.#listener.stop();
    for (const connection of [...this.#connections]) connection.shutDownGracefully();
    const graceTimer = clock.schedule(graceMs, () => {
      for (const connection of [...this.#connections])
        connection.http2.end(errorCode.noError, "the server is shutting down");
      this.#listener.destroyAll();
    });
    await this.#listener.allClosed();
    graceTimer.cancel();
    this.#shared.deadlines.close();
  }

  #accept(transport: ByteDuplex): ByteReceiver {
    const connection = new ServerConnection(transport, this.#shared, () => this.#connections.delete(connection));
    this.#connections.add(connection);
    return connection.http2;
  }

  #scheduleKeepaliveTick(): void {
    this.#ticker = this.#shared.options.clock.schedule(tickMs, () => {
      for (const connection of [...this.#connections]) connection.tick();
      this.#scheduleKeepaliveTick();
    });
  }
}

const malformedHead: RequestHead = {
  path: "",
  method: undefined,
  timeoutMs: undefined,
  headers: [],
  errorResponse: undefined,
};

class ServerConnection implements Http2ConnectionOwner, CallConnection {
  readonly http2: Http2Connection;
  readonly server: ServerState;
  readonly streamCalls = new Set<StreamCall>();
  readonly #onEnded: () => void;
  #lastHeaders: HeaderList | undefined;
  #lastParsedHead: RequestHead = malformedHead;
  #silentTicks = 0;

  constructor(transport: ByteDuplex, server: ServerState, onEnded: () => void) {
    this.server = server;
    this.#onEnded = onEnded;
    const { clock, maxConcurrentCalls } = server.options;
    this.http2 = new Http2Connection(
      transport,
      {
        role: "server",
        defer: afterTick,
        monotonicMs: () => clock.monotonicMs(),
        ...(maxConcurrentCalls === undefined ? {} : { maxStreams: maxConcurrentCalls }),
      },
      this,
    );
  }

  onStreamOpened(stream: Http2Stream, headers: HeaderList, isEnd: boolean): StreamOwner {
    // If a request has the same headers as the previous one, the HTTP/2 layer passes the same array again. The previous
    // parse result is then reused.
    if (headers !== this.#lastHeaders) {
      this.#lastParsedHead = this.#parse(headers);
      this.#lastHeaders = headers;
    }
    const head = this.#lastParsedHead;
    const { method } = head;
    if (method === undefined) {
      if (head.errorResponse === undefined)
        this.http2.reset(stream, head.requiresHttp1 ? errorCode.http11Required : errorCode.protocolError);
      else this.http2.finish(stream, head.errorResponse);
      return discardingOwner;
    }
    const call =
      method.kind === "unary"
        ? new UnaryServerCall(this, stream, head, method)
        : new StreamCall(this, stream, head, method);
    call.begin();
    if (isEnd) call.data(noBytes, 0, 0, true);
    return call;
  }

  onCapacityChanged(): void {}

  onClosed(reason: string, isFault: boolean): void {
    this.#onEnded();
    if (isFault) this.server.options.log.warn("closed a gRPC client's connection after an error", { reason });
  }

  /** Starts a graceful shutdown of the connection: sends GOAWAY and ends all streaming calls. */
  shutDownGracefully(): void {
    this.http2.closeGracefully("the server is shutting down");
    for (const call of [...this.streamCalls]) call.stop();
  }

  /**
   * Runs one keepalive check. Silence is measured in ticks rather than elapsed time, so that a stall of this process is
   * not mistaken for client silence.
   */
  tick(): void {
    if (this.http2.takeActivityFlag()) {
      this.#silentTicks = 0;
      return;
    }
    this.#silentTicks++;
    if (this.#silentTicks >= deadAfterTicks) this.http2.end(errorCode.noError, "silent for too long");
    else if (!this.http2.hasPeerSettings) this.http2.end(errorCode.settingsTimeout, "no SETTINGS");
    else if (this.#silentTicks >= pingAfterTicks) this.http2.ping();
  }

  #parse(headers: HeaderList): RequestHead {
    if (headers === oversizedHeaders)
      return {
        ...malformedHead,
        errorResponse: trailersOnlyResponse(new GrpcError(grpcCodes.resourceExhausted, "The headers are too large")),
      };
    const head = readRequestHead(headers);
    if (head === undefined) return malformedHead;
    const { method: httpMethod, path } = head;
    let type = "";
    let timeoutMs: number | undefined;
    for (let at = head.firstRegularIndex; at < headers.length; at += 2) {
      const value = headers[at + 1] ?? "";
      if (headers[at] === "content-type") type = value;
      else if (headers[at] === "grpc-timeout") {
        timeoutMs = parseTimeout(value);
        if (timeoutMs === undefined)
          return {
            ...malformedHead,
            errorResponse: trailersOnlyResponse(
              new GrpcError(grpcCodes.internal, `"${value}" is not a valid grpc-timeout`),
            ),
          };
      }
    }
    const isGrpc = type === contentType || /^application\/grpc[+;]/.test(type);
    if (!isGrpc && this.server.options.http1 !== undefined) return { ...malformedHead, path, requiresHttp1: true };
    if (httpMethod !== "POST") return { ...malformedHead, path, errorResponse: httpErrorResponse(405) };
    if (!isGrpc) return { ...malformedHead, path, errorResponse: httpErrorResponse(415) };
    const method = this.server.methods.get(path);
    return {
      path,
      method,
      timeoutMs,
      headers,
      errorResponse: method === undefined ? this.#unknownMethodResponse(path) : undefined,
    };
  }

  #unknownMethodResponse(path: string): Uint8Array {
    const [, service = "", method = ""] = path.split("/");
    const description = this.server.services.has(service)
      ? `unknown method ${method} for service ${service}`
      : `unknown service ${service}`;
    return trailersOnlyResponse(new GrpcError(grpcCodes.unimplemented, description));
  }
}
