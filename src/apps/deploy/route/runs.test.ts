import { expect, test } from "bun:test";
import { simulate } from "../../../sim/simulation.ts";
import type { ApplyEvent } from "../protocol/protocol.ts";
import { Run, RunRegistry } from "./runs.ts";

test("a deploy run starts only once, and replays its events only to the user who started it", async () => {
  await simulate(1, async ({ clock }) => {
    const runs = new RunRegistry();
    const gate = Promise.withResolvers<void>();
    const events: ApplyEvent[] = [
      { type: "progress", text: "waiting" },
      { type: "done", isOk: true },
    ];
    let starts = 0;
    const start = () =>
      new Run(clock, async (send) => {
        starts++;
        for (const event of events) {
          send(event);
          await gate.promise;
        }
      });
    const read = async (run: Run | undefined) => {
      const text = await clock.complete(new Response(run?.stream()).text(), 1000);
      return text.split("\n").flatMap((line): unknown => (line ? JSON.parse(line) : []));
    };
    await runs.findOrStart("ann", "1", start).stream().cancel();
    const eventsWhileRunning = read(runs.findOrStart("ann", "1", start));
    gate.resolve();
    expect([await eventsWhileRunning, await read(runs.find("ann", "1")), starts]).toEqual([events, events, 1]);
    expect(runs.find("bob", "1")).toBeUndefined();

    // The registry retains only the last 50 finished runs.
    for (let id = 2; id < 60; id++) await read(runs.findOrStart("ann", `${id}`, start));
    expect(runs.find("ann", "1")).toBeUndefined();
  });
});
