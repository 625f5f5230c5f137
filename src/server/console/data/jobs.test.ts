import { expect, test } from "bun:test";
import { sleep } from "../../../env/clock.ts";
import { simulate } from "../../../sim/simulation.ts";
import { Destinations } from "./destinations.ts";
import { Jobs, type JobsOptions, type JobWork } from "./jobs.ts";

const jobInfo = { kind: "restore", subject: "namespace shop", user: "ada" } as const;
const neverFinishes: JobWork = () => new Promise(() => {});

/**
 * Creates a fake store, and a factory for servers that share it. The servers run "jobs": backups and restores started
 * from the web console, not Kubernetes Jobs.
 */
function fakeCluster({ clock, random }: Pick<JobsOptions, "clock" | "random">) {
  const state = { writes: 0, isDown: false, clusterId: "c1" };
  const values = new Map<string, { value: Uint8Array; modRevision: number }>();
  type Put = { key: Uint8Array; value: Uint8Array };
  const store = {
    range: async ({ key }: Put) => ({ kvs: [values.get(key.join()) ?? []].flat() }),
    async txn({ compare: [{ operand }], success: [put] }: { compare: [{ operand: number }]; success: [Put] }) {
      if (state.isDown) throw new Error("no quorum");
      const succeeded = operand === (values.get(put.key.join())?.modRevision ?? 0);
      if (succeeded) values.set(put.key.join(), { value: put.value, modRevision: ++state.writes });
      return { succeeded };
    },
  };
  const server = (nodeName: string) => {
    const shutdown = new AbortController();
    const options = { store, clock, random, nodeName, log: { info() {} }, clusterId: () => state.clusterId };
    const jobs = new Jobs({ ...options, stopSignal: shutdown.signal } as unknown as JobsOptions);
    return { jobs, stop: () => shutdown.abort(), jobState: async () => (await jobs.list())[0]?.state };
  };
  return { state, server };
}

test("every server reports a job's progress and result", async () => {
  await simulate(1, async (sim) => {
    const { server, state } = fakeCluster(sim);
    const first = server("n1");
    const second = server("n2");
    await first.jobs.start(jobInfo, async ({ print, warn, showProgress }) => {
      await warn("an early warning");
      for (let line = 0; line < 150; line++) await print(`line ${line}`);
      showProgress({ text: "copying" });
      await sleep(sim.clock, 300_000);
      // Returning false marks the job as "incomplete".
      return false;
    });
    await sim.clock.advance(200_000);
    expect(await second.jobs.list()).toMatchObject([{ state: "running", progress: { text: "copying" } }]);
    expect(await second.jobs.start(jobInfo, neverFinishes).catch(String)).toContain("started by ada) is running");
    state.isDown = true;
    await sim.clock.advance(110_000);
    state.isDown = false;
    await sim.clock.advance(10_000);
    const [job] = await second.jobs.list();
    expect([job?.state, job?.lines[0]?.text, job?.omittedLines]).toEqual(["incomplete", "an early warning", 51]);
    // A finished job causes no further writes.
    const { writes } = state;
    await sim.clock.advance(600_000);
    expect(state.writes).toBe(writes);
  });
});

test("a job is reported as interrupted if its server stops", async () => {
  await simulate(1, async (sim) => {
    const { server, state } = fakeCluster(sim);
    const first = server("n1");
    const second = server("n2");
    await first.jobs.start(jobInfo, neverFinishes);
    first.stop();
    expect([await server("n1").jobState(), await second.jobState()]).toEqual(["interrupted", "running"]);
    await sim.clock.advance(62_000);
    expect(await second.jobState()).toBe("interrupted");
    await second.jobs.start(jobInfo, () => Promise.reject(new Error("the disk is full")));
    await sim.clock.advance(1000);
    expect(await server("n1").jobs.list()).toMatchObject([{ state: "failed", error: "the disk is full" }]);
    // Restoring the whole cluster from a backup gives it a new ID. Jobs recorded under the old ID are ignored.
    state.clusterId = "c2";
    expect(await second.jobState()).toBeUndefined();
  });
});

test("a hung destination times out", async () => {
  await simulate(1, async ({ clock }) => {
    const destinations = new Destinations({ clock } as never);
    const callDestination = (work: () => Promise<unknown>) =>
      destinations.runWithTimeout({ to: "/mnt/share" }, work).catch(String);
    const hungCall = callDestination(() => sleep(clock, 60_000));
    await clock.advance(21_000);
    expect(await hungCall).toContain("did not respond within 20 s");
    await clock.advance(40_000);
    expect(await callDestination(async () => "called")).toBe("called");
  });
});
