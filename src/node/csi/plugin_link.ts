/** How the kubelet reaches programs that say through a socket what they do for it: storage drivers. Real in env/real/, simulated in sim/. */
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
