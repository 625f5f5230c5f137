import { expect, test } from "bun:test";
import { sleep } from "../env/clock.ts";
import { uuid } from "../env/random.ts";
import { VirtualClock } from "./clock.ts";
import { SeededRandom } from "./random.ts";
import { simulate } from "./simulation.ts";

test("timers fire by due time and then in scheduling order, and microtasks run between them", async () => {
  const clock = new VirtualClock();
  const fired: string[] = [];
  clock.schedule(20, () => fired.push("c"));
  clock.schedule(10, () => {
    fired.push("a");
    Promise.resolve()
      .then(() => {})
      .then(() => fired.push("a's promise"));
  });
  clock.schedule(10, () => fired.push("b"));
  clock.schedule(15, () => fired.push("never")).cancel();
  await clock.advance(19);
  expect(fired).toEqual(["a", "a's promise", "b"]);
  expect(clock.monotonicMs()).toBe(19);
  await clock.advance(1);
  expect(fired).toEqual(["a", "a's promise", "b", "c"]);
});

test("a thousand timers with random delays fire in order of due time", async () => {
  const clock = new VirtualClock();
  const random = new SeededRandom(1);
  const fired: number[] = [];
  for (let n = 0; n < 1000; n++) {
    const at = random.below(500);
    const timer = clock.schedule(at, () => fired.push(at));
    if (n % 3 === 0) timer.cancel();
  }
  await clock.advance(500);
  expect(fired.length).toBe(666);
  expect(fired).toEqual([...fired].sort((a, b) => a - b));
});

test("runUntil returns when the condition holds, and fails when time or timers run out", async () => {
  const clock = new VirtualClock();
  let done = false;
  sleep(clock, 500).then(() => {
    done = true;
  });
  await clock.runUntil(() => done, 1000);
  expect(clock.monotonicMs()).toBe(500);
  expect(await clock.runUntil(() => false, 1000, "godot").catch(String)).toContain(
    "Timed out waiting for godot: no timer is pending",
  );
  clock.schedule(5000, () => {});
  expect(await clock.runUntil(() => false, 1000).catch(String)).toContain("1000 ms of virtual time");
});

test("a wall clock jump does not affect the monotonic clock", async () => {
  const clock = new VirtualClock();
  const before = clock.now();
  clock.jumpWallClock(-3_600_000);
  await clock.advance(1000);
  expect(clock.now()).toBe(before - 3_600_000 + 1000);
  expect(clock.monotonicMs()).toBe(1000);
  expect(clock.skewed(7).now()).toBe(clock.now() + 7);
});

test("the same seed gives the same trace, and a different seed gives a different trace", async () => {
  const scenario = (seed: number) =>
    simulate(seed, async (sim) => {
      for (let n = 0; n < 5; n++) {
        await sim.clock.advance(sim.random.below(1000));
        sim.log.with({ area: "test" }).info("drew", { id: uuid(sim.random) });
      }
    });
  const first = await scenario(7);
  expect((await scenario(7)).hash).toBe(first.hash);
  expect((await scenario(8)).hash).not.toBe(first.hash);
  expect(first.lines).toHaveLength(5);
});

test("the global time, random and network APIs throw during a simulation, and work again afterwards", async () => {
  const attempts: Record<string, () => unknown> = {
    now: () => Date.now(),
    date: () => new Date(),
    random: () => Math.random(),
    timeout: () => setTimeout(() => {}, 1),
    interval: () => setInterval(() => {}, 1),
    fetch: () => fetch("http://127.0.0.1:1"),
    subtle: () => crypto.subtle.digest("SHA-256", new Uint8Array()),
    uuid: () => crypto.randomUUID(),
  };
  await simulate(1, async () => {
    for (const attempt of Object.values(attempts)) expect(attempt).toThrow("in the simulator");
    expect(new Date(0).toISOString()).toBe("1970-01-01T00:00:00.000Z");
    expect(new Date(5) instanceof Date).toBe(true);
  });
  expect(Date.now()).toBeGreaterThan(0);
  expect(crypto.randomUUID()).toHaveLength(36);
  expect(await crypto.subtle.digest("SHA-256", new Uint8Array())).toBeDefined();
});

test("if a scenario fails, the error includes the seed and the globals are restored", async () => {
  const failing = simulate(42, async (sim) => {
    sim.log.info("last words");
    throw new Error("broken");
  });
  await expect(failing).rejects.toThrow(/seed 42 failed at 0 ms: broken\n.*last words/);
  expect(Math.random()).toBeLessThan(1);
});
