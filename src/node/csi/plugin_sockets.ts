/**
 * How the kubelet discovers and connects to the Unix sockets of CSI drivers and device plugins.
 * The real implementation is in env/real/, and the simulated one is in sim/.
 */
import type { GrpcChannel, GrpcMethods } from "../../protocols/grpc/grpc.ts";

export interface PluginSocket {
  readonly path: string;
  /** Changes if the socket is re-created at the same path. */
  readonly id: string;
}

export interface PluginSockets {
  /** Lists the sockets in the directory, recursively. */
  listSockets(directory: string): Promise<readonly PluginSocket[]>;
  /** Calls `onChange` when the directory's contents may have changed. Returns a function that stops the watch. */
  watch(directory: string, onChange: () => void): () => void;
  /** Returns a channel that connects on its first call. The caller must close it. */
  connect(socket: string): GrpcChannel;
  /** Serves gRPC on a socket, which must not exist yet. `close` never throws. */
  listen(socket: string, methods: GrpcMethods): Promise<{ close(): Promise<void> }>;
  /** Removes a socket file. A missing socket is not an error. */
  unlink(socket: string): Promise<void>;
}
