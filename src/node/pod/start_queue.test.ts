import { expect, test } from "bun:test";
import { VirtualClock } from "../../sim/clock.ts";
import { concurrentStarts, StartQueue } from "./start_queue.ts";

test("so many steps run at once, and a pod that has begun goes on before the next one begins", async () => {
  const clock = new VirtualClock();
  const startQueue = new StartQueue(clock, 2);
  const order: string[] = [];
  const step = (pod: string, name: string) => async () => {
    order.push(`${pod} ${name}`);
    await new Promise<void>((resolve) => clock.schedule(100, resolve));
  };
  const start = async (pod: string) => {
    const ticket = startQueue.newTicket();
    await startQueue.take(ticket, step(pod, "sandbox"));
    await startQueue.take(ticket, step(pod, "container"));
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

test("on a fast host, a step that hangs loses its slot after ten seconds, and one that fails at once", async () => {
  const clock = new VirtualClock();
  const startQueue = new StartQueue(clock, 1);
  for (let step = 0; step < 8; step++) await startQueue.take(startQueue.newTicket(), async () => undefined);
  void startQueue.take(startQueue.newTicket(), () => new Promise(() => undefined));
  const failing = startQueue.take(startQueue.newTicket(), () => Promise.reject(new Error("no")));
  const last = startQueue.take(startQueue.newTicket(), async () => "done");
  expect(await clock.complete(failing, 20_000).catch(String)).toBe("Error: no");
  expect(await clock.complete(last, 1000)).toBe("done");
  expect(clock.monotonicMs()).toBe(10_000);
});

test("a first step that hangs loses its slot too", async () => {
  const clock = new VirtualClock();
  const startQueue = new StartQueue(clock, 1);
  void startQueue.take(startQueue.newTicket(), () => new Promise(() => undefined));
  const next = startQueue.take(startQueue.newTicket(), async () => "done");
  expect(await clock.complete(next, 60_000)).toBe("done");
});

test.each([0.5, 3, 6, 12])("all pods start on one CPU if a step needs %d s of it", async (seconds) => {
  const clock = new VirtualClock();
  const startQueue = new StartQueue(clock, concurrentStarts(1));
  const [sliceMs, dockerTimeoutMs] = [500, 180_000];
  let running = 0;
  let mostRunning = 0;
  const step = async () => {
    const beganMs = clock.monotonicMs();
    mostRunning = Math.max(mostRunning, ++running);
    for (let leftMs = seconds * 1000; leftMs > 0; leftMs -= sliceMs / running)
      await new Promise<void>((resolve) => clock.schedule(sliceMs, resolve));
    running--;
    expect(clock.monotonicMs() - beganMs).toBeLessThan(dockerTimeoutMs);
  };
  const start = async () => {
    const ticket = startQueue.newTicket();
    for (let count = 0; count < 4; count++) await startQueue.take(ticket, step);
  };
  await clock.complete(Promise.all(Array.from({ length: 30 }, start)), 3_600_000);
  expect(mostRunning).toBeLessThanOrEqual(2 * concurrentStarts(1));
});
