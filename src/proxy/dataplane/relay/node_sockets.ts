/** Helpers for both users of node:net: listening, and opening a connection that can be cancelled. */
import type net from "node:net";
import type { Listening } from "./stream.ts";

/** Rejects if the port cannot be bound. Later errors, which concern connections not yet accepted, are ignored. */
export function listening(server: net.Server, options: net.ListenOptions): Promise<Listening> {
  return new Promise((resolve, reject) => {
    server.once("error", reject);
    server.listen({ ...options, backlog: 1024 }, () => {
      server.off("error", reject);
      server.on("error", () => {});
      const bound = server.address();
      resolve({
        port: typeof bound === "object" && bound !== null ? bound.port : (options.port ?? 0),
        stop: () => server.close(),
      });
    });
  });
}

/** Calls either `opened`, on `event`, or `failed`. Calls neither after `cancel`. */
export function opening(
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
