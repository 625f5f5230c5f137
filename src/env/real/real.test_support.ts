/** Fixtures for tests that do real I/O: real and fast clocks, free ports, and certificates. */
import { randomInt } from "node:crypto";
import { createServer, type ListenOptions, type Server } from "node:net";
import type { Clock } from "../clock.ts";
import { realClock } from "./clock.ts";
import { realPki } from "./pki/pki.ts";
import { realRandom } from "./random.ts";

export const pki = realPki(realClock, realRandom);

/** Polls in real time until `condition` holds. Throws after `timeoutMs`. */
export async function until(condition: () => boolean, description: string, timeoutMs = 15_000): Promise<void> {
  const endMs = realClock.monotonicMs() + timeoutMs;
  while (!condition()) {
    if (realClock.monotonicMs() > endMs) throw new Error(`Timed out waiting for ${description}`);
    await new Promise<void>((resolve) => realClock.schedule(1, resolve));
  }
}

/** A clock that runs `factor` times as fast as real time. */
export function fastClock(factor: number): Clock {
  return {
    now: () => realClock.now(),
    monotonicMs: () => realClock.monotonicMs() * factor,
    schedule: (delayMs, callback) => realClock.schedule(delayMs / factor, callback),
  };
}

/** Resolves to undefined if the address is in use. */
function tryListen(address: ListenOptions): Promise<Server | undefined> {
  return new Promise((resolve, reject) => {
    const server = createServer();
    server.on("error", (error: NodeJS.ErrnoException) =>
      error.code === "EADDRINUSE" ? resolve(undefined) : reject(error),
    );
    server.listen(address, () => resolve(server));
  });
}

/** Below the node ports, and below the range from which the kernel picks ports for connections and for port 0. */
const testPorts = { first: 24_000, count: 4000 };

/**
 * Returns an unused TCP port on 127.0.0.1. It stays free until the caller listens on it: an abstract socket reserves
 * the number among all test processes, until this one exits.
 */
export async function freePort(): Promise<number> {
  const start = randomInt(testPorts.count);
  for (let tried = 0; tried < testPorts.count; tried++) {
    const port = testPorts.first + ((start + tried) % testPorts.count);
    const reservation = await tryListen({ path: `\0wherry-test-port-${port}` });
    reservation?.unref();
    const server = reservation && (await tryListen({ port, host: "127.0.0.1" }));
    if (server) return new Promise((resolve) => server.close(() => resolve(port)));
  }
  throw new Error(`No free port among the ${testPorts.count} ports from ${testPorts.first}`);
}
