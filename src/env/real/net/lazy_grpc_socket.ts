/**
 * A gRPC server on a Unix socket. The server code is loaded when the first client connects, because on most nodes no
 * client ever does.
 */
import { once } from "node:events";
import { chmod, open } from "node:fs/promises";
import { createServer, type Socket } from "node:net";
import { basename, dirname } from "node:path";
import type { GrpcMethods } from "../../../protocols/grpc/grpc.ts";
import type { Clock } from "../../clock.ts";
import { describeError, type Log } from "../../log.ts";

/** The kernel's limit for a socket's path. */
const maxPathBytes = 107;

export async function listenLazily(path: string, methods: GrpcMethods, clock: Clock, log: Log) {
  // The gRPC server replaces this placeholder with its own connection handler once it has loaded.
  let accept: (socket: Socket) => void = (socket) => socket.destroy();
  const setConnectionHandler = (handler: typeof accept) => {
    accept = handler;
  };
  const loadGrpcServer = async () => {
    const { serveGrpc } = await import("../../../protocols/grpc/server.ts");
    return serveGrpc({ listen: { connections: setConnectionHandler }, tls: undefined, methods, clock, log });
  };
  const warn = (error: unknown) => log.warn("cannot accept a connection", { path, error: describeError(error) });
  let grpcServer: ReturnType<typeof loadGrpcServer> | undefined;
  const server = createServer((socket) => {
    socket.on("error", () => socket.destroy());
    grpcServer ??= loadGrpcServer();
    grpcServer.catch(warn).then(() => socket.destroyed || accept(socket));
  });
  // If the path is too long, open its directory and bind the socket as /proc/self/fd/N/NAME. The directory must stay
  // open until the server closes, because the server then unlinks the socket through that same /proc path.
  const directory = Buffer.byteLength(path) > maxPathBytes ? await open(dirname(path), "r") : undefined;
  const close = async () => {
    server.close();
    await grpcServer?.then((loaded) => loaded.close()).catch(() => undefined);
    await directory?.close().catch(() => undefined);
  };
  try {
    const listening = once(server, "listening");
    server.listen(directory === undefined ? path : `/proc/self/fd/${directory.fd}/${basename(path)}`);
    await listening;
    await chmod(path, 0o755);
  } catch (error) {
    await close();
    throw error;
  }
  server.on("error", warn);
  return { close };
}
