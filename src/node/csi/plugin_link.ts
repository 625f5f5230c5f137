/**
 * How the kubelet discovers and connects to the Unix sockets of CSI drivers and device plugins.
 * The real implementation is in env/real/, and the simulated one is in sim/.
 */
import type { GrpcChannel, GrpcMethods } from "../../protocols/grpc/grpc.ts";

export interface PluginSocket {
  readonly path: string;
  /** Another one when the socket was made anew under the same name. */
  readonly id: string;
}

export interface PluginLink {
  /** All sockets in the folder and below it. */
  sockets(directory: string): Promise<readonly PluginSocket[]>;
  /** Calls back when the folder's content may be different. What it returns ends that. */
  watch(directory: string, changed: () => void): () => void;
  /** Connects with the first call. Whoever opens the channel closes it. */
  connect(socket: string): GrpcChannel;
  /** Serves gRPC on a socket, which must not exist yet. `close` never rejects. */
  listen(socket: string, methods: GrpcMethods): Promise<{ close(): Promise<void> }>;
  /** A missing socket is not an error. */
  unlink(socket: string): Promise<void>;
}
