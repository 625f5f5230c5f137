/** node:net helpers shared by tcp_node.ts and wire_node.ts: listening, and opening a cancellable connection. */
import type net from "node:net";
import type { TcpListener } from "./stream.ts";

/**
 * Starts listening. Throws if the port cannot be bound. Later server errors are ignored, because they only mean that an
 * incoming connection could not be accepted.
 */
export function startListening(server: net.Server, options: net.ListenOptions): Promise<TcpListener> {
  return new Promise((resolve, reject) => {
    server.once("error", reject);
    server.listen({ ...options, backlog: 1024 }, () => {
      server.off("error", reject);
      server.on("error", () => {});
      const boundAddress = server.address();
      resolve({
        port: typeof boundAddress === "object" && boundAddress !== null ? boundAddress.port : (options.port ?? 0),
        stop: () => server.close(),
      });
    });
  });
}

/**
 * Waits for a socket to connect. Calls `opened` when `event` fires, or `failed` on an error. Calls neither after
 * `cancel`.
 */
export function watchConnect(
  socket: net.Socket,
  event: "connect" | "secureConnect",
  { opened, failed }: { opened(): void; failed(error: Error): void },
): { cancel(): void } {
  socket.once("error", failed);
  socket.once(event, () => {
    socket.off("error", failed);
    opened();
  });
  return {
    cancel() {
      socket.removeAllListeners();
      socket.on("error", () => {});
      socket.destroy();
    },
  };
}
