import { afterEach, expect, test } from "bun:test";
import net from "node:net";
import { join } from "node:path";
import { realClock } from "../../../../env/real/clock.ts";
import type { EndpointAddress } from "../../../state.ts";
import { SharedBudget } from "../shared_budget.ts";
import { until } from "../tcp_contract.ts";
import { system } from "./system_calls.ts";
import { ThreadRelays } from "./thread_relays.ts";

const address = "127.0.0.1";
const bind = { address, port: 0, frontend: { address, port: 80 } };
const targets = (...endpoints: EndpointAddress[]) => ({ endpoints, affinitySeconds: undefined, relayOptions: {} });

const cleanUps: (() => unknown)[] = [];
afterEach(async () => {
  for (const cleanUp of cleanUps.splice(0)) await cleanUp();
});

/**
 * Starts the proxy's forwarding thread. `relays.open` then opens a port that forwards connections to the given targets.
 */
async function start(entry = "../../../../main.ts", budget = new SharedBudget(100)) {
  const failures: Error[] = [];
  const failed = (error: Error) => void failures.push(error);
  const relays = await ThreadRelays.start({
    entry: join(import.meta.dirname, entry),
    clock: realClock,
    budget,
    onFailure: failed,
  });
  cleanUps.push(() => relays.end());
  return { relays, failures };
}

/** An echo server that records what it receives. */
function backend() {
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

test("both threads share one connection limit", async () => {
  const budget = new SharedBudget(3);
  const { relays } = await start(undefined, budget);
  const { port } = await relays.open(bind, targets(backend().endpoint));
  // Simulate two open connections on the main thread.
  budget.open += 2;
  expect(await roundTrip(port)).toBe("x");
  expect(await roundTrip(port)).toMatch(/ECONNRESET|EPIPE/);
  expect([budget.totals, budget.limit]).toEqual([{ open: 3, refused: 1 }, 2]);
  budget.open--;
  expect(await roundTrip(port)).toBe("x");
});

test("reports a port that is in use and keeps accepting commands", async () => {
  const { relays } = await start();
  const { endpoint } = backend();
  expect(await relays.open({ ...bind, ...endpoint }, targets()).catch(String)).toEndWith(
    `Cannot listen on ${address}:${endpoint.port}: EADDRINUSE`,
  );
  expect(await roundTrip((await relays.open(bind, targets(endpoint))).port)).toBe("x");
});

test("an endpoint that never accepts is skipped after two seconds", async () => {
  // Create a listening socket (AF_INET = 2, SOCK_STREAM = 1) that never accepts, and fill its accept queue with one
  // client.
  const listenerFd = system.socket(2, 1, 0);
  cleanUps.push(() => system.close(listenerFd));
  const socketAddress = Uint8Array.of(2, 0, 0, 0, 127, 0, 0, 1, ...new Uint8Array(8));
  expect([
    system.bind(listenerFd, socketAddress, 16),
    system.listen(listenerFd, 0),
    system.getsockname(listenerFd, socketAddress, Int32Array.of(16)),
  ]).toEqual([0, 0, 0]);
  const clientFd = system.socket(2, 1, 0);
  cleanUps.push(() => system.close(clientFd));
  expect(system.connect(clientFd, socketAddress, 16)).toBe(0);
  const { relays } = await start();
  const { port } = await relays.open(
    bind,
    targets({ address, port: Buffer.from(socketAddress).readUInt16BE(2) }, backend().endpoint),
  );
  expect(await roundTrip(port)).toBe("x");
}, 30_000);

test("data after an urgent byte is forwarded without waiting for more data", async () => {
  const { relays } = await start();
  const { endpoint, received } = backend();
  const { port } = await relays.open(bind, targets(endpoint));
  const fd = system.socket(2, 1, 0);
  cleanUps.push(() => system.close(fd));
  expect(system.connect(fd, Uint8Array.of(2, 0, port >> 8, port & 255, 127, 0, 0, 1, ...new Uint8Array(8)), 16)).toBe(
    0,
  );
  // Set TCP_CORK (level 6, option 3), so that all three writes arrive together. The "!" is sent with MSG_OOB (flag 1).
  const cork = (on: number) => system.setsockopt(fd, 6, 3, Int32Array.of(on), 4);
  cork(1);
  for (const [text, flags] of [
    ["before ", 0],
    ["!", 1],
    ["after", 0],
  ] as const)
    system.send(fd, Buffer.from(text), text.length, flags);
  cork(0);
  await until(() => received.text.endsWith("after"));
  expect(received.text).toBe("before after");
}, 30_000);

test("reports a failed thread once and rejects its pending commands", async () => {
  const { relays, failures } = await start("../../testdata/failing_thread.ts");
  expect(await relays.open(bind, targets()).catch(String)).toEndWith("The proxy's thread has failed");
  await relays.abort();
  expect(failures).toHaveLength(1);
});
