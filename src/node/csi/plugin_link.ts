/**
 * How the kubelet discovers and connects to the Unix sockets of CSI drivers. The real implementation is in env/real/,
 * and the simulated one is in sim/.
 */
import type { GrpcChannel } from "../../protocols/grpc/grpc.ts";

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
}
