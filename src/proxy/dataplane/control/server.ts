import { chmodSync, rmSync } from "node:fs";
import { describeError, type Log } from "../../../env/log.ts";
import { LineReader } from "./line_reader.ts";
import { type Hello, maxLineBytes, parseRequest, type Reply, type Request } from "./protocol.ts";

export interface ControlServer {
  close(): void;
}

export interface ControlServerOptions {
  readonly path: string;
  readonly hello: Hello;
  readonly log: Log;
  /** Handles one request. If it throws, the error is sent to the client. */
  handle(request: Request): Promise<Omit<Extract<Reply, { ok: true }>, "id" | "ok">>;
}

const maxClients = 4;
/** The maximum number of pending requests per client. A client that exceeds it is disconnected. */
const maxPending = 64;

/** Serves the control socket. It is safe to remove a stale socket file, because the caller has locked the directory. */
export async function serveControl(options: ControlServerOptions): Promise<ControlServer> {
  rmSync(options.path, { force: true });
  const server = typeof Bun === "undefined" ? await serveWithNode(options) : serveWithBun(options);
  chmodSync(options.path, 0o600);
  return server;
}

/** Handles one client connection. Used under both Bun and Node.js. */
class ClientHandler {
  readonly #options: ControlServerOptions;
  readonly #send: (bytes: Uint8Array) => void;
  readonly #disconnect: () => void;
  readonly #reader = new LineReader(maxLineBytes);
  #queue: Promise<void> = Promise.resolve();
  #pending = 0;

  constructor(options: ControlServerOptions, send: (bytes: Uint8Array) => void, disconnect: () => void) {
    this.#options = options;
    this.#send = send;
    this.#disconnect = disconnect;
    send(encode(options.hello));
  }

  receive(chunk: Uint8Array): void {
    let lines: string[];
    try {
      lines = this.#reader.push(chunk);
    } catch (error) {
      this.#options.log.warn("disconnecting a client of the control socket", { error: describeError(error) });
      this.#disconnect();
      return;
    }
    for (const line of lines) {
      let request: Request;
      try {
        request = parseRequest(line);
      } catch (error) {
        // Try to extract the request's ID anyway, so that the client can match the error to its request.
        this.#enqueue(() => this.#sendError(idOf(line), error));
        continue;
      }
      // A probe waits for an app, so it must not delay the next state. A heartbeat must not wait for a state.
      if (request.type === "probe" || request.type === "heartbeat") void this.#respond(request);
      else this.#enqueue(() => this.#respond(request));
    }
  }

  #enqueue(work: () => Promise<void> | void): void {
    if (this.#pending >= maxPending) {
      this.#disconnect();
      return;
    }
    this.#pending++;
    this.#queue = this.#queue.then(work).finally(() => this.#pending--);
  }

  async #respond(request: Request): Promise<void> {
    try {
      this.#send(encode({ id: request.id, ok: true, ...(await this.#options.handle(request)) } satisfies Reply));
    } catch (error) {
      this.#sendError(request.id, error);
    }
  }

  #sendError(id: number, error: unknown): void {
    this.#send(encode({ id, ok: false, error: describeError(error) } satisfies Reply));
  }
}

function serveWithBun(options: ControlServerOptions): ControlServer {
  interface Peer {
    client: ClientHandler;
    unsent: Uint8Array[];
  }
  let clientCount = 0;
  const listener = Bun.listen<Peer | undefined>({
    unix: options.path,
    socket: {
      open(socket) {
        clientCount++;
        if (clientCount > maxClients) {
          socket.end();
          return;
        }
        const unsent: Uint8Array[] = [];
        const send = (bytes: Uint8Array) => {
          if (unsent.length > 0) return void unsent.push(bytes);
          const sent = Math.max(0, socket.write(bytes));
          if (sent < bytes.length) unsent.push(bytes.subarray(sent));
        };
        socket.data = { client: new ClientHandler(options, send, () => socket.terminate()), unsent };
      },
      data(socket, chunk) {
        socket.data?.client.receive(chunk);
      },
      drain(socket) {
        const unsent = socket.data?.unsent ?? [];
        for (let bytes = unsent.shift(); bytes !== undefined; bytes = unsent.shift()) {
          const sent = Math.max(0, socket.write(bytes));
          if (sent === bytes.length) continue;
          unsent.unshift(bytes.subarray(sent));
          return;
        }
      },
      close() {
        clientCount--;
      },
      error() {},
    },
  });
  return { close: () => listener.stop(true) };
}

async function serveWithNode(options: ControlServerOptions): Promise<ControlServer> {
  const { createServer } = await import("node:net");
  const sockets = new Set<{ destroy(): void }>();
  const server = createServer((socket) => {
    sockets.add(socket);
    socket.on("error", () => {});
    socket.on("close", () => sockets.delete(socket));
    const client = new ClientHandler(
      options,
      (bytes) => void socket.write(bytes),
      () => socket.destroy(),
    );
    socket.on("data", (chunk: Buffer) => client.receive(chunk));
  });
  server.maxConnections = maxClients;
  await new Promise<void>((resolve, reject) => {
    server.once("error", reject);
    server.listen(options.path, resolve);
  });
  return {
    close() {
      server.close();
      for (const socket of sockets) socket.destroy();
    },
  };
}

function encode(message: Hello | Reply): Uint8Array {
  return new TextEncoder().encode(`${JSON.stringify(message)}\n`);
}

function idOf(line: string): number {
  const id = Number(/"id"\s*:\s*(\d{1,15})/.exec(line.slice(0, 1000))?.[1]);
  return Number.isInteger(id) ? id : 0;
}
