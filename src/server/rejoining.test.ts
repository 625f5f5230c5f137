import { expect, test } from "bun:test";
import { configMapKind } from "../kinds/core/config_map.ts";
import { nodeKind } from "../kinds/core/node.ts";
import { fetchMembers, startThreeServers } from "../sim/fleet.ts";
import { type Simulation, simulate } from "../sim/simulation.ts";
import { RejoinRequiredError } from "../store/membership/members_file.ts";
import { startWithAutoRejoin } from "./rejoining.ts";
import type { Server } from "./server.ts";
import type { ServerEnv } from "./server_env.ts";

const metadata = { namespace: "default", name: "order" };

test("a follower whose disk was rolled back rejoins without losing an acknowledged write", async () => {
  for (const seed of [1, 2])
    await simulate(seed, async (sim) => {
      const { clock } = sim;
      const [first, second, third] = await startThreeServers(sim);
      if (!first || !second || !third) throw new Error("expected three servers");
      const idOfSecond = async () => (await fetchMembers(first, sim)).members.find(({ name }) => name === "n2")?.id;
      const oldId = await idOfSecond();
      const diskSnapshot = second.disk.copy(sim.random.fork());
      // With the third server down, the write reaches only the leader's disk and the disk that is about to be rolled
      // back.
      third.kill();
      await clock.complete(first.server.client.create(configMapKind, { metadata, data: { paid: "yes" } }), 5000);
      second.kill();
      second.disk.restoreFrom(diskSnapshot);

      await clock.complete(Promise.all([second.start(), third.start()]), 60_000, "the restart of both servers");
      await clock.complete(second.server.ready, 60_000, "the node's readiness");
      await clock.advance(5000);
      expect(second.failure).toBeUndefined();
      expect(await idOfSecond()).not.toBe(oldId);
      expect((await fetchMembers(first, sim)).tolerates).toBe(1);
      first.kill();
      expect((await clock.complete(second.client.get(configMapKind, metadata), 15_000)).data).toEqual({ paid: "yes" });
      expect((await clock.complete(second.server.client.list(nodeKind), 5000)).items).toHaveLength(3);
    });
});

/** Starts a fake server that only records its starts and stops. `runs` lists the ServerEnv that each start received. */
async function startRecordingServer({ clock, log }: Simulation) {
  const events: string[] = [];
  const runs: ServerEnv[] = [];
  const onFatalError = (error: Error) => void events.push(`failed: ${error.message}`);
  // Safe cast: startWithAutoRejoin uses only these three fields.
  const env = { clock, log, onFatalError } as unknown as ServerEnv;
  const server = await startWithAutoRejoin(env, async (runEnv, lifecycle) => {
    const run = runs.push(runEnv);
    events.push(`start ${run}`);
    lifecycle.onStop(() => events.push(`stop ${run}`));
    return { url: "", ready: Promise.resolve() } as Server;
  });
  return { events, runs, server };
}

test("a running server restarts after losing its membership, but not after other failures", async () => {
  await simulate(1, async (sim) => {
    const { events, runs, server } = await startRecordingServer(sim);
    runs[0]?.onFatalError(new RejoinRequiredError("rolled back"));
    await sim.clock.advance(10);
    runs[1]?.onFatalError(new Error("a sync failed"));
    await sim.clock.complete(server.stop(), 1000);
    expect(events).toEqual(["start 1", "stop 1", "start 2", "failed: a sync failed", "stop 2"]);
  });
});

test("a server that is being stopped does not restart", async () => {
  await simulate(1, async (sim) => {
    const { runs, server } = await startRecordingServer(sim);
    runs[0]?.onFatalError(new RejoinRequiredError("rolled back"));
    await sim.clock.complete(server.stop(), 1000);
    await sim.clock.advance(10);
    expect(runs).toHaveLength(1);
  });
});
