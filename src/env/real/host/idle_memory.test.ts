import { expect, test } from "bun:test";
import { VirtualClock } from "../../../sim/clock.ts";
import { releaseMemoryWhenIdle } from "./idle_memory.ts";

const megabyte = 2 ** 20;

/** Simulates a process. `run` advances the clock while the process uses the fraction `load` of a CPU core. */
function startProcess() {
  const clock = new VirtualClock();
  const state = {
    load: 0,
    heapBytes: 20 * megabyte,
    availableBytes: 500 * megabyte,
    shrinkCount: 0,
    isJitDelayed: false,
  };
  let cpuMs = 900;
  let lastSampleMs = 0;
  releaseMemoryWhenIdle(clock, {
    cpuMs: () => {
      cpuMs += (clock.monotonicMs() - lastSampleMs) * state.load;
      lastSampleMs = clock.monotonicMs();
      return cpuMs;
    },
    heapBytes: () => state.heapBytes,
    availableBytes: () => state.availableBytes,
    setJitDelayed: (isDelayed) => {
      state.isJitDelayed = isDelayed;
    },
    shrink: () => {
      state.shrinkCount++;
    },
  });
  const run = async (load: number, seconds: number) => {
    state.load = load;
    await clock.advance(seconds * 1000);
  };
  return { state, run };
}

test("memory from startup is released once, when the process becomes idle", async () => {
  const { state, run } = startProcess();
  await run(0.1, 20);
  expect(state.shrinkCount).toBe(0);
  await run(0.004, 10);
  expect(state.shrinkCount).toBe(1);
  await run(0.004, 24 * 3600);
  expect(state.shrinkCount).toBe(1);
});

test("memory is released again only after substantial work followed by a long idle period", async () => {
  const { state, run } = startProcess();
  await run(0, 10);
  expect(state.shrinkCount).toBe(1);
  await run(0.04, 5);
  await run(0, 60);
  expect(state.shrinkCount).toBe(1);
  for (let times = 0; times < 5; times++) {
    await run(1, 60);
    await run(0, 30);
  }
  expect(state.shrinkCount).toBe(1);
  await run(0, 60);
  expect(state.shrinkCount).toBe(2);
});

test("periodic housekeeping neither prevents a release nor causes one", async () => {
  const { state, run } = startProcess();
  await run(0, 10);
  await run(0.2, 5);
  for (let minute = 0; minute < 10; minute++) {
    await run(0.02, 25);
    await run(0.08, 5);
  }
  expect(state.shrinkCount).toBe(2);
});

test("a large heap is not shrunk, because the pause would be too long", async () => {
  const { state, run } = startProcess();
  state.heapBytes = 500 * megabyte;
  await run(0, 60);
  expect(state.shrinkCount).toBe(0);
});

test("after heavy work, memory is released five more times, to free cached data that expires in the following minutes", async () => {
  const { state, run } = startProcess();
  await run(0, 10);
  state.heapBytes = 100 * megabyte;
  await run(1, 60);
  await run(0, 70);
  expect(state.shrinkCount).toBe(2);
  await run(0, 13 * 60);
  expect(state.shrinkCount).toBe(7);
  await run(0, 3600);
  expect(state.shrinkCount).toBe(7);
});

test("the JIT compiler is held back at rest, and only then", async () => {
  const { state, run } = startProcess();
  await run(0.004, 120);
  expect(state.isJitDelayed).toBe(true);
  await run(1, 5);
  expect(state.isJitDelayed).toBe(false);
  await run(0.004, 10);
  expect(state.isJitDelayed).toBe(true);
});

test("on a host that runs out of memory, a busy process releases memory every minute, and an idle one does not", async () => {
  const { state, run } = startProcess();
  await run(0.5, 120);
  expect(state.shrinkCount).toBe(0);
  state.availableBytes = 70 * megabyte;
  await run(0.5, 180);
  expect(state.shrinkCount).toBe(3);
  await run(0, 3600);
  const { shrinkCount } = state;
  await run(0, 3600);
  expect(state.shrinkCount).toBe(shrinkCount);
});
