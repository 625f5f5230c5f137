/** Accepts TLS connections on a Unix socket, each with its client's address in a PROXY header. */
import { chmodSync, mkdirSync, rmSync } from "node:fs";
import { createServer, type Server, type Socket } from "node:net";
import { dirname } from "node:path";
import { createServer as createTlsServer, type TLSSocket, type TlsOptions } from "node:tls";
import { parseProxyHeader } from "../../../protocols/proxy/proxy_header.ts";
import { describeError, type Log } from "../../log.ts";

export interface ProxySocketOptions {
  readonly path: string;
  readonly log: Log;
  /** Called for each connection, so that a renewed certificate is used. */
  tlsOptions(): TlsOptions;
  onSecured(socket: TLSSocket, clientAddress: string): void;
}

const handshakeTimeoutMs = 10_000;

/**
 * Only this process's user can open the socket, so the header can be believed. That would not hold for a TCP port,
 * which pods and SSH tunnels reach too. A failure to listen is logged. A socket file at the path must be stale.
 */
export function serveProxySocket(options: ProxySocketOptions): Server {
  const { path, log } = options;
  const server = createServer((socket) => accept(socket, options));
  const onError = (error: unknown) =>
    log.error("cannot listen on the socket; the API cannot be reached through the relay", {
      path,
      error: describeError(error),
    });
  server.on("error", onError);
  try {
    mkdirSync(dirname(path), { recursive: true, mode: 0o700 });
    chmodSync(dirname(path), 0o700);
    rmSync(path, { force: true });
    server.listen(path);
  } catch (error) {
    onError(error);
  }
  return server;
}

function accept(socket: Socket, { tlsOptions, onSecured }: ProxySocketOptions): void {
  const timer = setTimeout(() => socket.destroy(), handshakeTimeoutMs);
  socket.on("error", () => socket.destroy()).once("close", () => clearTimeout(timer));
  let bytes = Buffer.alloc(0);
  const onData = (chunk: Buffer) => {
    bytes = Buffer.concat([bytes, chunk]);
    const header = parseProxyHeader(bytes);
    if (header === "incomplete") return;
    if (header === "invalid" || header.address === undefined) return void socket.destroy();
    const { address, length } = header;
    socket.off("data", onData).pause();
    if (length < bytes.length) socket.unshift(bytes.subarray(length));
    // Each connection has its own server, because node:tls does not tell which socket a secured one came from.
    createTlsServer(tlsOptions(), (secured) => {
      clearTimeout(timer);
      onSecured(secured, address);
    })
      .on("tlsClientError", () => socket.destroy())
      .emit("connection", socket);
  };
  socket.on("data", onData);
}
