import { expect, test } from "bun:test";
import { Client } from "../../client/client.ts";
import { FakeApi } from "../../sim/fake_api.ts";
import { simulate } from "../../sim/simulation.ts";
import { createKeptImagesReader } from "./kept_images.ts";

test("if the server stops answering, the request ends and images without an answer are kept", () =>
  simulate(1, async ({ clock, random }) => {
    const signals: AbortSignal[] = [];
    const ask = (_: readonly string[], signal: AbortSignal) =>
      signals.push(signal) === 1 ? Promise.resolve(["named:1"]) : new Promise<never>(() => {});
    const read = createKeptImagesReader(new Client(new FakeApi(clock, random)), ask, clock);
    expect(await clock.complete(read(["named:1", "unused:1"]), 5000)).toEqual(["named:1"]);
    expect(await clock.complete(read(["named:1", "unused:1", "new:1"]), 5000)).toEqual(["named:1", "new:1"]);
    await clock.advance(30_000);
    expect(signals[1]?.aborted).toBe(true);
  }));
