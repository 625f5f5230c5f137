import { expect, test } from "bun:test";
import { VirtualClock } from "../../sim/clock.ts";
import { drainAtExit } from "./drain_at_exit.ts";

/** Starts to read `count` numbered chunks of 1 MiB, and stalls after the first. */
async function stalledReader(count: number, failure?: Error) {
  const clock = new VirtualClock();
  const exec = { chunksRead: 0, checks: 0, hasExited: false };
  async function* output() {
    while (exec.chunksRead < count) yield new Uint8Array(1 << 20).fill(exec.chunksRead++);
    if (failure) throw failure;
  }
  const mayHaveExited = async () => {
    exec.checks++;
    return exec.hasExited;
  };
  const reader = drainAtExit(output(), mayHaveExited, clock);
  await reader.next();
  return { clock, exec, reader, rest: () => Array.fromAsync(reader, (bytes) => bytes[0]) };
}

test("a stalled reader holds a running process back, and gets all that it left within a second of its exit", async () => {
  const { clock, exec, rest } = await stalledReader(4);
  await clock.advance(60_000);
  expect(exec.chunksRead).toBe(1);
  exec.hasExited = true;
  await clock.advance(1000);
  expect(exec.chunksRead).toBe(4);
  expect(await rest()).toEqual([1, 2, 3]);
});

test("output that goes on after the exit is buffered only up to a limit, and stays in order", async () => {
  const { clock, exec, rest } = await stalledReader(30);
  exec.hasExited = true;
  await clock.advance(60_000);
  expect(exec.chunksRead).toBe(9);
  expect(await rest()).toEqual(Array.from({ length: 29 }, (_, index) => index + 1));
});

test("a failure during the read ahead reaches the reader", async () => {
  const { clock, exec, rest } = await stalledReader(2, new Error("reset"));
  exec.hasExited = true;
  await clock.advance(1000);
  await expect(rest()).rejects.toThrow("reset");
});

test("Docker is not asked once the reader has left", async () => {
  const { clock, exec, reader } = await stalledReader(4);
  await reader.return(undefined);
  await clock.advance(60_000);
  expect(exec.checks).toBe(0);
});
