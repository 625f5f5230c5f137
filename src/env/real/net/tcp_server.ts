import { createServer } from "node:net";
import type { TcpServer } from "../../tcp_server.ts";
import { rawConnection } from "../http/raw_connection.ts";

export const realTcpServer: TcpServer = {
  listen: (address, port, accept) =>
    new Promise((resolve, reject) => {
      const server = createServer({ allowHalfOpen: true }, (socket) => {
        // Ignore the error event, because the code that reads the connection handles the failure.
        socket.on("error", () => undefined);
        accept(rawConnection(socket, undefined, { allowsHalfClose: true }));
      });
      server.once("error", (cause) => {
        const code = "code" in cause ? String(cause.code) : cause.message;
        reject(new Error(`listen tcp ${address}:${port}: ${code}`, { cause }));
      });
      server.listen({ host: address, port }, () => {
        const bound = server.address();
        resolve({ port: bound !== null && typeof bound === "object" ? bound.port : port });
      });
    }),
};
