import { expect, test } from "bun:test";
import { VirtualClock } from "../../sim/clock.ts";
import { StartQueue } from "./start_queue.ts";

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

test("a step that hangs keeps its turn for a while only, and one that fails gives it back", async () => {
  const clock = new VirtualClock();
  const startQueue = new StartQueue(clock, 1);
  void startQueue.take(startQueue.newTicket(), () => new Promise(() => undefined));
  const failing = startQueue.take(startQueue.newTicket(), () => Promise.reject(new Error("no")));
  const last = startQueue.take(startQueue.newTicket(), async () => "done");
  expect(await clock.complete(failing, 20_000).catch(String)).toBe("Error: no");
  expect(await clock.complete(last, 1000)).toBe("done");
  expect(clock.monotonicMs()).toBe(10_000);
});
