/** Helpers for both users of node:net: listening, and opening a connection that can be cancelled. */
import type net from "node:net";
import type { Listening } from "./stream.ts";

/** Rejects when the port cannot be had. Later faults of a connection that was not accepted yet are nobody's. */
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

/** Calls exactly one of `opened`, at the event that says so, and `failed`; none after `cancel`. */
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
