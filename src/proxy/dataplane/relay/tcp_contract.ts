import { afterEach, describe, expect, test } from "bun:test";
import { createHash } from "node:crypto";
import net from "node:net";
import { realClock } from "../../../env/real/clock.ts";
import { Balancer } from "../../balancer.ts";
import type { EndpointAddress } from "../../state.ts";
import type { TcpSockets } from "./stream.ts";
import { type ConnectionBudget, listenTcp, type TcpListener } from "./tcp.ts";

const address = "127.0.0.1";

/** Defines the tests that every `TcpSockets` implementation must pass. Clients and backends always use node:net. */
export function tcpContract(name: string, sockets: TcpSockets): void {
  const cleanUps: (() => void)[] = [];
  afterEach(() => {
    for (const cleanUp of cleanUps.splice(0)) cleanUp();
  });

  async function backend(serve: (socket: net.Socket) => void): Promise<EndpointAddress> {
    const open = new Set<net.Socket>();
    const server = net.createServer({ allowHalfOpen: true }, (socket) => {
      open.add(socket);
      socket.on("error", () => {});
      serve(socket);
    });
    await new Promise<void>((resolve) => server.listen(0, address, resolve));
    cleanUps.push(() => {
      server.close();
      for (const socket of open) socket.destroy();
    });
    return { address, port: portOf(server) };
  }

  async function proxy(
    endpoints: readonly EndpointAddress[],
    options: { budget?: ConnectionBudget; connectTimeoutMs?: number } = {},
  ): Promise<TcpListener & { balancer: Balancer }> {
    const balancer = new Balancer({ nowMs: () => realClock.monotonicMs() });
    balancer.setEndpoints(endpoints);
    const listener = await listenTcp({
      sockets,
      clock: realClock,
      address,
      port: 0,
      balancer,
      budget: options.budget ?? { limit: 5000, open: 0, refused: 0 },
      connectTimeoutMs: options.connectTimeoutMs ?? 500,
    });
    cleanUps.push(() => {
      listener.stop();
      listener.abort();
    });
    return Object.assign(Object.create(listener), { balancer });
  }

  function client(port: number): Promise<net.Socket> {
    const socket = net.connect({ port, host: address, allowHalfOpen: true });
    cleanUps.push(() => socket.destroy());
    return new Promise((resolve, reject) => {
      socket.once("error", reject);
      socket.once("connect", () => {
        socket.off("error", reject);
        socket.on("error", () => {});
        resolve(socket);
      });
    });
  }

  /** Connects to a port and returns the resulting error code. The RST may arrive before the client's connect event. */
  function connectionErrorAt(port: number): Promise<string> {
    const socket = net.connect({ port, host: address, allowHalfOpen: true });
    cleanUps.push(() => socket.destroy());
    return errorOf(socket);
  }

  const respondingWith = (text: string) => backend((socket) => socket.end(text));
  const deadPort = async (): Promise<EndpointAddress> => {
    const server = net.createServer();
    await new Promise<void>((resolve) => server.listen(0, address, resolve));
    const port = portOf(server);
    await new Promise((resolve) => server.close(resolve));
    return { address, port };
  };

  describe(name, () => {
    test("a reply that is sent after the client's FIN arrives complete", async () => {
      const endpoint = await backend((socket) => {
        let received = "";
        socket.on("data", (chunk) => {
          received += chunk;
        });
        socket.on("end", () => realClock.schedule(30, () => socket.end(`got ${received}`)));
      });
      const socket = await client((await proxy([endpoint])).port);
      socket.end("good bye");
      expect(await readAll(socket)).toBe("got good bye");
    });

    test("a backend that half-closes first still receives the client's later data", async () => {
      const received = Promise.withResolvers<string>();
      const endpoint = await backend((socket) => {
        socket.end("that is all");
        readAll(socket).then(received.resolve);
      });
      const listener = await proxy([endpoint]);
      const socket = await client(listener.port);
      expect(await readAll(socket)).toBe("that is all");
      socket.end("but listen");
      expect(await received.promise).toBe("but listen");
      await until(() => listener.connections === 0);
    });

    test("transfers 48 MiB in both directions at once without corruption", async () => {
      const bytes = 48 * 1024 * 1024;
      const fromClient = Promise.withResolvers<string>();
      const endpoint = await backend((socket) => {
        digestOf(socket).then(fromClient.resolve);
        send(socket, bytes, 7);
      });
      const socket = await client((await proxy([endpoint])).port);
      const fromBackend = digestOf(socket);
      send(socket, bytes, 11);
      expect(await fromClient.promise).toBe(digestFor(bytes, 11));
      expect(await fromBackend).toBe(digestFor(bytes, 7));
    }, 30_000);

    test("an RST from the client reaches the backend as an RST", async () => {
      const error = Promise.withResolvers<string>();
      const opened = Promise.withResolvers<void>();
      const endpoint = await backend((socket) => {
        socket.on("error", (cause) => error.resolve("code" in cause ? String(cause.code) : cause.message));
        socket.on("data", () => opened.resolve());
      });
      const listener = await proxy([endpoint]);
      const socket = await client(listener.port);
      socket.write("x");
      await opened.promise;
      socket.resetAndDestroy();
      expect(await error.promise).toBe("ECONNRESET");
      await until(() => listener.connections === 0);
    });

    test("an RST from the backend reaches the client as an RST", async () => {
      const endpoint = await backend((socket) => socket.once("data", () => socket.resetAndDestroy()));
      const listener = await proxy([endpoint]);
      const socket = await client(listener.port);
      const error = errorOf(socket);
      socket.write("x");
      expect(await error).toBe("ECONNRESET");
      await until(() => listener.connections === 0);
    });

    test("a dead backend is skipped, and not retried immediately", async () => {
      const [dead, alive] = [await deadPort(), await respondingWith("alive")];
      const listener = await proxy([dead, alive]);
      for (let n = 0; n < 4; n++) expect(await readAll(await client(listener.port))).toBe("alive");
    });

    test("a client is reset if every backend is dead", async () => {
      const listener = await proxy([await deadPort(), await deadPort()]);
      expect(await connectionErrorAt(listener.port)).toBe("ECONNRESET");
      await until(() => listener.connections === 0);
    });

    test("a client is reset if there is no backend", async () => {
      const listener = await proxy([]);
      expect(await connectionErrorAt(listener.port)).toBe("ECONNRESET");
      await until(() => listener.connections === 0);
    });

    test("data that the client sends before a backend connects survives a failed attempt", async () => {
      const endpoint = await backend((socket) => socket.pipe(socket));
      const listener = await proxy([await deadPort(), endpoint]);
      const socket = net.connect({ port: listener.port, host: address, allowHalfOpen: true });
      cleanUps.push(() => socket.destroy());
      socket.end("early data");
      expect(await readAll(socket)).toBe("early data");
    });

    test("1,000 concurrent connections each get their own echo", async () => {
      const endpoint = await backend((socket) => socket.pipe(socket));
      const listener = await proxy([endpoint]);
      const all: net.Socket[] = [];
      while (all.length < 1000)
        all.push(...(await Promise.all(Array.from({ length: 100 }, () => client(listener.port)))));
      await until(() => listener.connections === 1000);
      const echoes = all.map((socket, n) => {
        socket.end(`I am ${n}`);
        return readAll(socket);
      });
      expect(await Promise.all(echoes)).toEqual(all.map((_, n) => `I am ${n}`));
      await until(() => listener.connections === 0);
    }, 30_000);

    test("a client that does not read pauses the backend without losing data", async () => {
      const bytes = 64 * 1024 * 1024;
      let backendSocket: net.Socket | undefined;
      const endpoint = await backend((socket) => {
        backendSocket = socket;
        send(socket, bytes, 3);
      });
      const listener = await proxy([endpoint]);
      const socket = await client(listener.port);
      socket.pause();
      // The transfer stalls once the kernel's buffers are full and the proxy has queued one chunk.
      let previousBytes = -1;
      await until(() => {
        const sentBytes = (backendSocket?.bytesWritten ?? 0) - (backendSocket?.writableLength ?? 0);
        const stalled = sentBytes === previousBytes && sentBytes > 0;
        previousBytes = sentBytes;
        return stalled;
      }, 100);
      expect(previousBytes).toBeLessThan(bytes / 2);
      const digest = digestOf(socket);
      socket.resume();
      expect(await digest).toBe(digestFor(bytes, 3));
    }, 30_000);

    test("a backend that does not read pauses the client", async () => {
      const bytes = 64 * 1024 * 1024;
      const pausedBackend = Promise.withResolvers<net.Socket>();
      const endpoint = await backend((socket) => {
        socket.pause();
        pausedBackend.resolve(socket);
      });
      const socket = await client((await proxy([endpoint])).port);
      send(socket, bytes, 5);
      const backendSocket = await pausedBackend.promise;
      let previousBytes = -1;
      await until(() => {
        const sentBytes = socket.bytesWritten - socket.writableLength;
        const stalled = sentBytes === previousBytes && sentBytes > 0;
        previousBytes = sentBytes;
        return stalled;
      }, 100);
      expect(previousBytes).toBeLessThan(bytes / 2);
      const digest = digestOf(backendSocket);
      backendSocket.resume();
      expect(await digest).toBe(digestFor(bytes, 5));
    }, 30_000);

    test("removing an endpoint affects only new connections", async () => {
      const old = await backend((socket) => socket.on("data", (chunk) => socket.write(`old ${chunk}`)));
      const next = await backend((socket) => socket.on("data", (chunk) => socket.write(`new ${chunk}`)));
      const listener = await proxy([old]);
      const openSocket = await client(listener.port);
      expect(await exchange(openSocket, "1")).toBe("old 1");
      listener.balancer.setEndpoints([next]);
      for (let n = 0; n < 3; n++) expect(await exchange(await client(listener.port), "2")).toBe("new 2");
      expect(await exchange(openSocket, "3")).toBe("old 3");
    });

    test("a stopped listener refuses new connections and keeps open ones", async () => {
      const endpoint = await backend((socket) => socket.pipe(socket));
      const listener = await proxy([endpoint]);
      const openSocket = await client(listener.port);
      expect(await exchange(openSocket, "a")).toBe("a");
      listener.stop();
      expect(
        await client(listener.port).then(
          () => "accepted",
          (error) => error.code,
        ),
      ).toBe("ECONNREFUSED");
      expect(await exchange(openSocket, "b")).toBe("b");
      openSocket.end();
      await until(() => listener.connections === 0);
    });

    test("resets connections while the connection limit is reached", async () => {
      const endpoint = await backend((socket) => socket.pipe(socket));
      const budget = { limit: 2, open: 0, refused: 0 };
      const listener = await proxy([endpoint], { budget });
      const first = await client(listener.port);
      expect(await exchange(first, "1")).toBe("1");
      expect(await exchange(await client(listener.port), "2")).toBe("2");
      expect(await connectionErrorAt(listener.port)).toBe("ECONNRESET");
      expect(budget.refused).toBe(1);
      first.end();
      await until(() => budget.open === 1);
      expect(await exchange(await client(listener.port), "4")).toBe("4");
    });
  });
}

function portOf(server: net.Server): number {
  const bound = server.address();
  if (typeof bound !== "object" || bound === null) throw new Error("not bound to a port");
  return bound.port;
}

function readAll(socket: net.Socket): Promise<string> {
  return new Promise((resolve, reject) => {
    let text = "";
    socket.on("data", (chunk) => {
      text += chunk;
    });
    socket.on("end", () => resolve(text));
    socket.on("error", reject);
  });
}

function exchange(socket: net.Socket, text: string): Promise<string> {
  return new Promise((resolve, reject) => {
    socket.once("data", (chunk) => resolve(String(chunk)));
    socket.once("error", reject);
    socket.once("end", () => reject(new Error("closed without a response")));
    socket.write(text);
  });
}

function errorOf(socket: net.Socket): Promise<string> {
  return new Promise((resolve) => {
    socket.once("error", (error) => resolve("code" in error ? String(error.code) : error.message));
    socket.on("end", () => resolve("FIN"));
    socket.resume();
  });
}

const blockBytes = 64 * 1024;

/** Generates block `n` of a test stream: pseudo-random bytes that depend on `seed` and `n`. */
function block(seed: number, n: number): Uint8Array {
  const bytes = new Uint8Array(blockBytes);
  let state = (seed * 2654435761 + n * 40503) >>> 0;
  for (let at = 0; at < blockBytes; at += 4) {
    state = (state * 1664525 + 1013904223) >>> 0;
    bytes[at] = state;
    bytes[at + 1] = state >>> 8;
    bytes[at + 2] = state >>> 16;
    bytes[at + 3] = state >>> 24;
  }
  return bytes;
}

/** Sends `byteCount` bytes (a multiple of 64 KiB) as fast as the socket accepts them, and then sends FIN. */
function send(socket: net.Socket, bytes: number, seed: number): void {
  let n = 0;
  const writeMore = () => {
    while (n < bytes / blockBytes) if (!socket.write(block(seed, n++))) return void socket.once("drain", writeMore);
    socket.end();
  };
  writeMore();
}

function digestFor(bytes: number, seed: number): string {
  const hash = createHash("sha256");
  for (let n = 0; n < bytes / blockBytes; n++) hash.update(block(seed, n));
  return hash.digest("hex");
}

function digestOf(socket: net.Socket): Promise<string> {
  const hash = createHash("sha256");
  return new Promise((resolve, reject) => {
    socket.on("data", (chunk) => hash.update(chunk));
    socket.on("end", () => resolve(hash.digest("hex")));
    socket.on("error", reject);
  });
}

/** Polls until `condition` is true. By default it fails after 10 s. */
export async function until(condition: () => boolean, intervalMs = 5, timeoutMs = 10_000): Promise<void> {
  const deadlineMs = realClock.monotonicMs() + timeoutMs;
  while (!condition()) {
    if (realClock.monotonicMs() > deadlineMs) throw new Error(`Timed out waiting for: ${condition}`);
    await new Promise<void>((resolve) => realClock.schedule(intervalMs, resolve));
  }
}
