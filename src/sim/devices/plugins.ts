/** Simulated kubelet plugins behind Unix sockets. A gRPC call invokes the method directly, in virtual time. */
import type { Clock } from "../../env/clock.ts";
import type { PluginSocket, PluginSockets } from "../../node/csi/plugin_sockets.ts";
import {
  type ClientReceiver,
  type ClientStream,
  GrpcCallError,
  type GrpcChannel,
  GrpcError,
  type GrpcMethods,
  grpcCodes,
  type UnaryCall,
} from "../../protocols/grpc/grpc.ts";

const latencyMs = 1;
const stubCallContext: UnaryCall = { header: () => undefined, onCancel: () => undefined };

export class SimPlugins implements PluginSockets {
  readonly #clock: Clock;
  /** The plugins by socket path. `methods` is null if the socket file exists but no process listens. */
  readonly #plugins = new Map<string, { readonly id: string; methods: GrpcMethods | null }>();
  readonly #watchers = new Set<{ readonly directory: string; changed(): void }>();
  /** The open streams. The key is a function that ends the stream, and the value is the socket path. */
  readonly #streams = new Map<(error: GrpcError) => void, string>();
  #lastSocketId = 0;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  serve(path: string, methods: GrpcMethods): void {
    this.#plugins.set(path, { id: String(++this.#lastSocketId), methods });
    this.#notifyWatchers(path);
  }

  /** Kills the plugin, which leaves its socket file behind. */
  kill(path: string): void {
    const plugin = this.#plugins.get(path);
    if (plugin !== undefined) plugin.methods = null;
    for (const [end, socket] of this.#streams)
      if (socket === path) end(new GrpcError(grpcCodes.unavailable, "the connection was closed"));
  }

  remove(path: string): void {
    this.#plugins.delete(path);
    this.#notifyWatchers(path);
  }

  async listen(path: string, methods: GrpcMethods): Promise<{ close(): Promise<void> }> {
    this.serve(path, methods);
    const { id } = this.#plugins.get(path) ?? {};
    return {
      close: async () => {
        if (this.#plugins.get(path)?.id === id) this.remove(path);
      },
    };
  }

  async unlink(path: string): Promise<void> {
    this.remove(path);
  }

  #notifyWatchers(path: string): void {
    for (const { directory, changed } of this.#watchers) if (path.startsWith(`${directory}/`)) changed();
  }

  async listSockets(directory: string): Promise<readonly PluginSocket[]> {
    return [...this.#plugins].flatMap(([path, { id }]) => (path.startsWith(`${directory}/`) ? [{ path, id }] : []));
  }

  watch(directory: string, changed: () => void): () => void {
    const watcher = { directory, changed };
    this.#watchers.add(watcher);
    return () => void this.#watchers.delete(watcher);
  }

  connect(socket: string): GrpcChannel {
    const streams: ClientStream[] = [];
    return {
      unary: (path, request, options) => this.#call(socket, path, request, options?.timeoutMs),
      stream: (path, receiver) => {
        const stream = this.#stream(socket, path, receiver);
        streams.push(stream);
        return stream;
      },
      switchEndpoint: () => undefined,
      close: () => {
        for (const stream of streams) stream.cancel();
      },
    };
  }

  #stream(socket: string, path: string, receiver: ClientReceiver): ClientStream {
    const later = (step: () => void) => void this.#clock.schedule(latencyMs, step);
    const end = (error?: GrpcError) => {
      if (this.#streams.delete(end)) later(() => receiver.ended(error));
    };
    this.#streams.set(end, socket);
    const send = (message: Uint8Array) => {
      if (this.#streams.has(end)) later(() => receiver.message(message));
      return true;
    };
    const method = this.#plugins.get(socket)?.methods?.get(path);
    const call = { header: () => undefined, queuedBytes: 0, drained: async () => undefined, send, end };
    const server = method?.kind === "stream" ? method.open(call) : undefined;
    if (server === undefined) end(new GrpcError(grpcCodes.unavailable, `connect unix ${socket}: refused`));
    return {
      send: (message) => server?.message(message),
      halfClose: () => server?.halfClosed(),
      cancel: () => {
        if (this.#streams.has(end)) server?.cancelled();
        end(new GrpcError(grpcCodes.cancelled, "cancelled"));
      },
    };
  }

  #call(socket: string, path: string, request: Uint8Array, timeoutMs: number | undefined): Promise<Uint8Array> {
    return new Promise((resolve, reject) => {
      const timeoutTimer =
        timeoutMs === undefined
          ? undefined
          : this.#clock.schedule(timeoutMs, () =>
              reject(new GrpcCallError(grpcCodes.deadlineExceeded, "no answer", { sent: true })),
            );
      const settle = (finish: () => void) => {
        timeoutTimer?.cancel();
        finish();
      };
      const fail = (error: unknown) =>
        settle(() =>
          reject(error instanceof GrpcError ? error : new GrpcError(grpcCodes.unknown, "it failed", { cause: error })),
        );
      this.#clock.schedule(latencyMs, () => {
        const methods = this.#plugins.get(socket)?.methods;
        if (!methods) {
          fail(new GrpcCallError(grpcCodes.unavailable, `connect unix ${socket}: refused`, { sent: false }));
          return;
        }
        const method = methods.get(path);
        if (method?.kind !== "unary") {
          fail(new GrpcCallError(grpcCodes.unimplemented, `unknown method ${path}`, { sent: true }));
          return;
        }
        Promise.resolve()
          .then(() => method.handle(request, stubCallContext))
          .then((response) => settle(() => resolve(response)), fail);
      });
    });
  }
}
