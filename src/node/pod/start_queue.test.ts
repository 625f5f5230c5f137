import { expect, test } from "bun:test";
import { VirtualClock } from "../../sim/clock.ts";
import { maxConcurrentSteps, StartQueue } from "./start_queue.ts";

test("limits concurrency, and runs all start steps of earlier pods before those of later pods", async () => {
  const clock = new VirtualClock();
  const startQueue = new StartQueue(clock, 2);
  const order: string[] = [];
  const step = (pod: string, name: string) => async () => {
    order.push(`${pod} ${name}`);
    await new Promise<void>((resolve) => clock.schedule(100, resolve));
  };
  const start = async (pod: string) => {
    const ticket = startQueue.newTicket();
    await startQueue.run(ticket, step(pod, "sandbox"));
    await startQueue.run(ticket, step(pod, "container"));
  };
  await clock.complete(Promise.all(["a", "b", "c", "d"].map(start)), 10_000);
  expect(order).toEqual(
    ["a", "b"]
      .flatMap((pod) => `${pod} sandbox`)
      .concat(
        ["a", "b"].map((pod) => `${pod} container`),
        ["c", "d"].map((pod) => `${pod} sandbox`),
        ["c", "d"].map((pod) => `${pod} container`),
      ),
  );
  expect(clock.monotonicMs()).toBe(400);
});

test("a hung step loses its slot after ten seconds if earlier steps were fast, and a failed step frees its slot immediately", async () => {
  const clock = new VirtualClock();
  const startQueue = new StartQueue(clock, 1);
  for (let step = 0; step < 8; step++) await startQueue.run(startQueue.newTicket(), async () => undefined);
  void startQueue.run(startQueue.newTicket(), () => new Promise(() => undefined));
  const failing = startQueue.run(startQueue.newTicket(), () => Promise.reject(new Error("no")));
  const last = startQueue.run(startQueue.newTicket(), async () => "done");
  expect(await clock.complete(failing, 20_000).catch(String)).toBe("Error: no");
  expect(await clock.complete(last, 1000)).toBe("done");
  expect(clock.monotonicMs()).toBe(10_000);
});

test("frees the slot of a hung step even if no step has completed yet", async () => {
  const clock = new VirtualClock();
  const startQueue = new StartQueue(clock, 1);
  void startQueue.run(startQueue.newTicket(), () => new Promise(() => undefined));
  const next = startQueue.run(startQueue.newTicket(), async () => "done");
  expect(await clock.complete(next, 60_000)).toBe("done");
});

test.each([0.5, 3, 6, 12])(
  "starts all pods without timeouts on one CPU if each step takes %d CPU seconds",
  async (seconds) => {
    const clock = new VirtualClock();
    const startQueue = new StartQueue(clock, maxConcurrentSteps(1));
    const sliceMs = 500;
    const dockerTimeoutMs = 180_000;
    let running = 0;
    let maxRunning = 0;
    const step = async () => {
      const beganMs = clock.monotonicMs();
      maxRunning = Math.max(maxRunning, ++running);
      for (let leftMs = seconds * 1000; leftMs > 0; leftMs -= sliceMs / running)
        await new Promise<void>((resolve) => clock.schedule(sliceMs, resolve));
      running--;
      expect(clock.monotonicMs() - beganMs).toBeLessThan(dockerTimeoutMs);
    };
    const start = async () => {
      const ticket = startQueue.newTicket();
      for (let count = 0; count < 4; count++) await startQueue.run(ticket, step);
    };
    await clock.complete(Promise.all(Array.from({ length: 30 }, start)), 3_600_000);
    expect(maxRunning).toBeLessThanOrEqual(2 * maxConcurrentSteps(1));
  },
);
