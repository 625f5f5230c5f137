import { afterEach, expect, test } from "bun:test";
import net from "node:net";
import { join } from "node:path";
import { realClock } from "../../../../env/real/clock.ts";
import type { EndpointAddress } from "../../../state.ts";
import { SharedBudget } from "../shared_budget.ts";
import { until } from "../tcp_contract.ts";
import { libc } from "./system_calls.ts";
import { ThreadRelays } from "./thread_relays.ts";

const address = "127.0.0.1";
const bindAddress = { address, port: 0, frontend: { address, port: 80 } };
const targets = (...endpoints: EndpointAddress[]) => ({ endpoints, affinitySeconds: undefined, relayOptions: {} });

const cleanUps: (() => unknown)[] = [];
afterEach(async () => {
  for (const cleanUp of cleanUps.splice(0)) await cleanUp();
});

/** Starts the proxy's relay thread. `relays.open` then opens a port that forwards connections to the given targets. */
async function startRelayThread(entry = "../../../../main.ts", budget = new SharedBudget(100)) {
  const failures: Error[] = [];
  const onFailure = (error: Error) => void failures.push(error);
  const relays = await ThreadRelays.start({
    entry: join(import.meta.dirname, entry),
    clock: realClock,
    budget,
    onFailure,
  });
  cleanUps.push(() => relays.shutDown());
  return { relays, failures };
}

/** An echo server that records what it receives. */
function startEchoServer() {
  const received = { text: "" };
  const server = Bun.listen({
    hostname: address,
    port: 0,
    socket: {
      data(socket, chunk) {
        received.text += chunk;
        socket.write(chunk);
      },
    },
  });
  cleanUps.push(() => server.stop(true));
  return { endpoint: { address, port: server.port }, received };
}

/** Sends a byte, and returns the first response or the error code. */
function roundTrip(port: number): Promise<string> {
  const socket = net.connect(port, address, () => socket.write("x"));
  cleanUps.push(() => socket.destroy());
  return new Promise((resolve) => {
    socket.on("data", (chunk) => resolve(String(chunk)));
    socket.on("error", (error: NodeJS.ErrnoException) => resolve(error.code ?? ""));
  });
}

test("the main thread and the relay thread share one connection limit", async () => {
  const budget = new SharedBudget(3);
  const { relays } = await startRelayThread(undefined, budget);
  const { port } = await relays.open(bindAddress, targets(startEchoServer().endpoint));
  // Simulate two open connections on the main thread.
  budget.open += 2;
  expect(await roundTrip(port)).toBe("x");
  expect(await roundTrip(port)).toMatch(/ECONNRESET|EPIPE/);
  // `budget.limit` is the main thread's share: the total of 3, minus the relay thread's one connection.
  expect([budget.totals, budget.limit]).toEqual([{ open: 3, refused: 1 }, 2]);
  budget.open--;
  expect(await roundTrip(port)).toBe("x");
});

test("reports a port that is in use and keeps accepting commands", async () => {
  const { relays } = await startRelayThread();
  const { endpoint } = startEchoServer();
  expect(await relays.open({ ...bindAddress, ...endpoint }, targets()).catch(String)).toEndWith(
    `Cannot listen on ${address}:${endpoint.port}: EADDRINUSE`,
  );
  expect(await roundTrip((await relays.open(bindAddress, targets(endpoint))).port)).toBe("x");
});

test("an endpoint that never accepts is skipped after two seconds", async () => {
  // Create a listening socket (AF_INET = 2, SOCK_STREAM = 1) that never accepts, and fill its accept queue with one
  // client.
  const listenerFd = libc.socket(2, 1, 0);
  cleanUps.push(() => libc.close(listenerFd));
  const socketAddress = Uint8Array.of(2, 0, 0, 0, 127, 0, 0, 1, ...new Uint8Array(8));
  expect([
    libc.bind(listenerFd, socketAddress, 16),
    libc.listen(listenerFd, 0),
    libc.getsockname(listenerFd, socketAddress, Int32Array.of(16)),
  ]).toEqual([0, 0, 0]);
  const clientFd = libc.socket(2, 1, 0);
  cleanUps.push(() => libc.close(clientFd));
  expect(libc.connect(clientFd, socketAddress, 16)).toBe(0);
  const { relays } = await startRelayThread();
  const { port } = await relays.open(
    bindAddress,
    targets({ address, port: Buffer.from(socketAddress).readUInt16BE(2) }, startEchoServer().endpoint),
  );
  expect(await roundTrip(port)).toBe("x");
}, 30_000);

test("immediately forwards the data that follows a TCP urgent (out-of-band) byte", async () => {
  const { relays } = await startRelayThread();
  const { endpoint, received } = startEchoServer();
  const { port } = await relays.open(bindAddress, targets(endpoint));
  const fd = libc.socket(2, 1, 0);
  cleanUps.push(() => libc.close(fd));
  expect(libc.connect(fd, Uint8Array.of(2, 0, port >> 8, port & 255, 127, 0, 0, 1, ...new Uint8Array(8)), 16)).toBe(0);
  // Set TCP_CORK (level 6, option 3), so that all three writes arrive together. The "!" is sent with MSG_OOB (flag 1).
  const cork = (on: number) => libc.setsockopt(fd, 6, 3, Int32Array.of(on), 4);
  cork(1);
  for (const [text, flags] of [
    ["before ", 0],
    ["!", 1],
    ["after", 0],
  ] as const)
    libc.send(fd, Buffer.from(text), text.length, flags);
  cork(0);
  await until(() => received.text.endsWith("after"));
  expect(received.text).toBe("before after");
}, 30_000);

test("reports a failed thread once and rejects its pending commands", async () => {
  const { relays, failures } = await startRelayThread("../../testdata/failing_thread.ts");
  expect(await relays.open(bindAddress, targets()).catch(String)).toEndWith("The proxy's thread has failed");
  await relays.abort();
  expect(failures).toHaveLength(1);
});
