/** Fixtures for tests that do real I/O: real and fast clocks, free ports, and certificates. */
import { createServer } from "node:net";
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

/** Returns an unused TCP port on 127.0.0.1. */
export function freePort(): Promise<number> {
  return new Promise((resolve, reject) => {
    const server = createServer();
    server.on("error", reject);
    server.listen(0, "127.0.0.1", () => {
      const address = server.address();
      server.close(() =>
        address && typeof address === "object" ? resolve(address.port) : reject(new Error("no port")),
      );
    });
  });
}
