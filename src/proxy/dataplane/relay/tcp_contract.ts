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

  async function startBackend(serve: (socket: net.Socket) => void): Promise<EndpointAddress> {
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

  async function startProxy(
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

  function connectClient(port: number): Promise<net.Socket> {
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

  /**
   * Connects to a port and returns the resulting error code. Does not wait for the connect event, because the RST may
   * arrive first.
   */
  function connectionErrorAt(port: number): Promise<string> {
    const socket = net.connect({ port, host: address, allowHalfOpen: true });
    cleanUps.push(() => socket.destroy());
    return errorOf(socket);
  }

  const startBackendThatSends = (text: string) => startBackend((socket) => socket.end(text));
  const deadEndpoint = async (): Promise<EndpointAddress> => {
    const server = net.createServer();
    await new Promise<void>((resolve) => server.listen(0, address, resolve));
    const port = portOf(server);
    await new Promise((resolve) => server.close(resolve));
    return { address, port };
  };

  describe(name, () => {
    test("the client receives the full reply even if the backend sends it after the client's FIN", async () => {
      const endpoint = await startBackend((socket) => {
        let received = "";
        socket.on("data", (chunk) => {
          received += chunk;
        });
        socket.on("end", () => realClock.schedule(30, () => socket.end(`got ${received}`)));
      });
      const socket = await connectClient((await startProxy([endpoint])).port);
      socket.end("good bye");
      expect(await readAll(socket)).toBe("got good bye");
    });

    test("a backend that half-closes first still receives the client's later data", async () => {
      const received = Promise.withResolvers<string>();
      const endpoint = await startBackend((socket) => {
        socket.end("that is all");
        readAll(socket).then(received.resolve);
      });
      const listener = await startProxy([endpoint]);
      const socket = await connectClient(listener.port);
      expect(await readAll(socket)).toBe("that is all");
      socket.end("but listen");
      expect(await received.promise).toBe("but listen");
      await until(() => listener.connections === 0);
    });

    test("transfers 48 MiB in both directions at once without corruption", async () => {
      const bytes = 48 * 1024 * 1024;
      const fromClient = Promise.withResolvers<string>();
      const endpoint = await startBackend((socket) => {
        digestOfReceivedData(socket).then(fromClient.resolve);
        sendTestData(socket, bytes, 7);
      });
      const socket = await connectClient((await startProxy([endpoint])).port);
      const fromBackend = digestOfReceivedData(socket);
      sendTestData(socket, bytes, 11);
      expect(await fromClient.promise).toBe(expectedDigest(bytes, 11));
      expect(await fromBackend).toBe(expectedDigest(bytes, 7));
    }, 30_000);

    test("an RST from the client reaches the backend as an RST", async () => {
      const error = Promise.withResolvers<string>();
      const opened = Promise.withResolvers<void>();
      const endpoint = await startBackend((socket) => {
        socket.on("error", (cause) => error.resolve("code" in cause ? String(cause.code) : cause.message));
        socket.on("data", () => opened.resolve());
      });
      const listener = await startProxy([endpoint]);
      const socket = await connectClient(listener.port);
      socket.write("x");
      await opened.promise;
      socket.resetAndDestroy();
      expect(await error.promise).toBe("ECONNRESET");
      await until(() => listener.connections === 0);
    });

    test("an RST from the backend reaches the client as an RST", async () => {
      const endpoint = await startBackend((socket) => socket.once("data", () => socket.resetAndDestroy()));
      const listener = await startProxy([endpoint]);
      const socket = await connectClient(listener.port);
      const error = errorOf(socket);
      socket.write("x");
      expect(await error).toBe("ECONNRESET");
      await until(() => listener.connections === 0);
    });

    test("a dead backend is skipped, and not retried immediately", async () => {
      const dead = await deadEndpoint();
      const alive = await startBackendThatSends("alive");
      const listener = await startProxy([dead, alive]);
      for (let n = 0; n < 4; n++) expect(await readAll(await connectClient(listener.port))).toBe("alive");
    });

    test("a client is reset if every backend is dead", async () => {
      const listener = await startProxy([await deadEndpoint(), await deadEndpoint()]);
      expect(await connectionErrorAt(listener.port)).toBe("ECONNRESET");
      await until(() => listener.connections === 0);
    });

    test("a client is reset if there is no backend", async () => {
      const listener = await startProxy([]);
      expect(await connectionErrorAt(listener.port)).toBe("ECONNRESET");
      await until(() => listener.connections === 0);
    });

    test("delivers the client's early data even if the first backend refuses the connection", async () => {
      const endpoint = await startBackend((socket) => socket.pipe(socket));
      const listener = await startProxy([await deadEndpoint(), endpoint]);
      const socket = net.connect({ port: listener.port, host: address, allowHalfOpen: true });
      cleanUps.push(() => socket.destroy());
      socket.end("early data");
      expect(await readAll(socket)).toBe("early data");
    });

    test("1,000 concurrent connections each get their own echo", async () => {
      const endpoint = await startBackend((socket) => socket.pipe(socket));
      const listener = await startProxy([endpoint]);
      const all: net.Socket[] = [];
      while (all.length < 1000)
        all.push(...(await Promise.all(Array.from({ length: 100 }, () => connectClient(listener.port)))));
      await until(() => listener.connections === 1000);
      const echoes = all.map((socket, n) => {
        socket.end(`I am ${n}`);
        return readAll(socket);
      });
      expect(await Promise.all(echoes)).toEqual(all.map((_, n) => `I am ${n}`));
      await until(() => listener.connections === 0);
    }, 30_000);

    test("applies back-pressure to the backend if the client does not read, and loses no data", async () => {
      const bytes = 64 * 1024 * 1024;
      let backendSocket: net.Socket | undefined;
      const endpoint = await startBackend((socket) => {
        backendSocket = socket;
        sendTestData(socket, bytes, 3);
      });
      const listener = await startProxy([endpoint]);
      const socket = await connectClient(listener.port);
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
      const digest = digestOfReceivedData(socket);
      socket.resume();
      expect(await digest).toBe(expectedDigest(bytes, 3));
    }, 30_000);

    test("applies back-pressure to the client if the backend does not read", async () => {
      const bytes = 64 * 1024 * 1024;
      const pausedBackend = Promise.withResolvers<net.Socket>();
      const endpoint = await startBackend((socket) => {
        socket.pause();
        pausedBackend.resolve(socket);
      });
      const socket = await connectClient((await startProxy([endpoint])).port);
      sendTestData(socket, bytes, 5);
      const backendSocket = await pausedBackend.promise;
      let previousBytes = -1;
      await until(() => {
        const sentBytes = socket.bytesWritten - socket.writableLength;
        const stalled = sentBytes === previousBytes && sentBytes > 0;
        previousBytes = sentBytes;
        return stalled;
      }, 100);
      expect(previousBytes).toBeLessThan(bytes / 2);
      const digest = digestOfReceivedData(backendSocket);
      backendSocket.resume();
      expect(await digest).toBe(expectedDigest(bytes, 5));
    }, 30_000);

    test("removing an endpoint affects only new connections", async () => {
      const old = await startBackend((socket) => socket.on("data", (chunk) => socket.write(`old ${chunk}`)));
      const next = await startBackend((socket) => socket.on("data", (chunk) => socket.write(`new ${chunk}`)));
      const listener = await startProxy([old]);
      const openSocket = await connectClient(listener.port);
      expect(await exchange(openSocket, "1")).toBe("old 1");
      listener.balancer.setEndpoints([next]);
      for (let n = 0; n < 3; n++) expect(await exchange(await connectClient(listener.port), "2")).toBe("new 2");
      expect(await exchange(openSocket, "3")).toBe("old 3");
    });

    test("a stopped listener refuses new connections and keeps open ones", async () => {
      const endpoint = await startBackend((socket) => socket.pipe(socket));
      const listener = await startProxy([endpoint]);
      const openSocket = await connectClient(listener.port);
      expect(await exchange(openSocket, "a")).toBe("a");
      listener.stop();
      expect(
        await connectClient(listener.port).then(
          () => "accepted",
          (error) => error.code,
        ),
      ).toBe("ECONNREFUSED");
      expect(await exchange(openSocket, "b")).toBe("b");
      openSocket.end();
      await until(() => listener.connections === 0);
    });

    test("resets connections while the connection limit is reached", async () => {
      const endpoint = await startBackend((socket) => socket.pipe(socket));
      const budget = { limit: 2, open: 0, refused: 0 };
      const listener = await startProxy([endpoint], { budget });
      const first = await connectClient(listener.port);
      expect(await exchange(first, "1")).toBe("1");
      expect(await exchange(await connectClient(listener.port), "2")).toBe("2");
      expect(await connectionErrorAt(listener.port)).toBe("ECONNRESET");
      expect(budget.refused).toBe(1);
      first.end();
      await until(() => budget.open === 1);
      expect(await exchange(await connectClient(listener.port), "4")).toBe("4");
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
function sendTestData(socket: net.Socket, byteCount: number, seed: number): void {
  let n = 0;
  const writeMore = () => {
    while (n < byteCount / blockBytes) if (!socket.write(block(seed, n++))) return void socket.once("drain", writeMore);
    socket.end();
  };
  writeMore();
}

function expectedDigest(bytes: number, seed: number): string {
  const hash = createHash("sha256");
  for (let n = 0; n < bytes / blockBytes; n++) hash.update(block(seed, n));
  return hash.digest("hex");
}

function digestOfReceivedData(socket: net.Socket): Promise<string> {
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
