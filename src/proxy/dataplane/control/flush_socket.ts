/** Both ends of the socket on which the proxy asks for flushes. See "The flush socket" in proxy/DESIGN.md. */
import { chmodSync, rmSync } from "node:fs";
import { connect, createServer, type Socket } from "node:net";
import { describeError, type Log } from "../../../env/log.ts";
import type { Flush } from "../../flushes.ts";
import { LineReader } from "./line_reader.ts";
import { checkInteger, checkObject, checkString } from "./validation.ts";

const maxLineBytes = 64 << 10;

/** An invalid message closes the socket. */
function readMessages(socket: Socket, receive: (message: Record<string, unknown>) => void): void {
  const reader = new LineReader(maxLineBytes);
  socket.on("error", () => socket.destroy());
  socket.on("end", () => socket.destroy());
  socket.on("data", (chunk: Buffer) => {
    try {
      for (const line of reader.push(chunk)) receive(checkObject(JSON.parse(line), "the message"));
    } catch {
      socket.destroy();
    }
  });
}

function send(socket: Socket, message: object): void {
  if (!socket.destroyed) socket.write(`${JSON.stringify(message)}\n`);
}

/** Listens until `signal` is aborted. The caller has locked the data directory, so a socket file there is stale. */
export function serveFlushes(path: string, flush: Flush, log: Log, signal: AbortSignal): void {
  const sockets = new Set<Socket>();
  const server = createServer((socket) => {
    sockets.add(socket);
    socket.on("close", () => sockets.delete(socket));
    readMessages(socket, ({ id, app, waitedMs }) => {
      flush({ app: checkString(app, "app"), waitedMs: checkInteger(waitedMs, "waitedMs", 0) }).then(
        ({ dataAgeMs }) => send(socket, { id, ok: true, dataAgeMs: dataAgeMs && Math.floor(dataAgeMs) }),
        (error: unknown) => send(socket, { id, ok: false, error: describeError(error).slice(0, 1000) }),
      );
    });
  });
  server.on("error", (error) =>
    log.error("cannot listen for flushes; write requests of apps with --sync-writes fail on this node", {
      path,
      error: describeError(error),
    }),
  );
  rmSync(path, { force: true });
  server.listen(path, () => signal.aborted || chmodSync(path, 0o600));
  signal.addEventListener("abort", () => {
    server.close();
    for (const socket of sockets) socket.destroy();
  });
}

/** Connects at the first flush, and again after the connection has ended. */
export function flushClient(path: string): Flush {
  let flushOnConnection: Flush | undefined;
  const open = (): Flush => {
    const socket = connect({ path }).unref();
    const pending = new Map<unknown, PromiseWithResolvers<Awaited<ReturnType<Flush>>>>();
    let nextId = 1;
    readMessages(socket, ({ id, ok, dataAgeMs, error }) => {
      if (ok !== true) pending.get(id)?.reject(new Error(String(error)));
      else pending.get(id)?.resolve(dataAgeMs === undefined ? {} : { dataAgeMs: checkInteger(dataAgeMs, "age", 0) });
      pending.delete(id);
    });
    socket.on("close", () => {
      flushOnConnection = undefined;
      for (const { reject } of pending.values()) reject(new Error("Wherry is not running on this node"));
    });
    return ({ app, waitedMs }) => {
      const reply = Promise.withResolvers<Awaited<ReturnType<Flush>>>();
      pending.set(nextId, reply);
      send(socket, { id: nextId++, app, waitedMs: Math.floor(waitedMs) });
      return reply.promise;
    };
  };
  return (request) => {
    flushOnConnection ??= open();
    return flushOnConnection(request);
  };
}
