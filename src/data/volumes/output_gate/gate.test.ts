/** Tests the holder's gate for a group of two volumes. The tests play the sender, the standby and the leader. */
import { expect, test } from "bun:test";
import { Client } from "../../../client/client.ts";
import { Informer } from "../../../client/informer.ts";
import type { ApiCall } from "../../../client/transport.ts";
import { createNodeRpcClient } from "../../../cluster/rpc/client.ts";
import { NodeRpcServer } from "../../../cluster/rpc/handlers.ts";
import { sleep } from "../../../env/clock.ts";
import { persistentVolumeKind } from "../../../kinds/core/persistent_volume.ts";
import {
  firstReplicaRecord,
  type ReplicaRecord,
  replicaAnnotation,
  replicaRecordOf,
  replicatedDriver,
  syncWritesAnnotation,
} from "../../../kinds/storage/replicated.ts";
import { FakeApi } from "../../../sim/fake_api.ts";
import { type Simulation, simulate } from "../../../sim/simulation.ts";
import { changeRecord } from "../replication/change_record.ts";
import { toGroupMember, volumesCopiedWith } from "../replication/groups.ts";
import { listPoolVolumesOperation } from "../replication/operations.ts";
import { dataAgeMsOf } from "./data_age.ts";
import type { RoundOutcome } from "./gate.ts";
import { Gates } from "./gates.ts";
import { RoundPace } from "./round_pace.ts";

const names = ["a", "b"];
const baseRecord: ReplicaRecord = { ...firstReplicaRecord("n1", 0), standby: "n2", state: "Protected", group: names };

async function setUp(sim: Simulation, fields: Partial<ReplicaRecord>) {
  const { clock, random, log } = sim;
  const api = new FakeApi(clock, random);
  const admin = new Client(api);
  const annotations = {
    [replicaAnnotation]: JSON.stringify({ ...baseRecord, ...fields }),
    [syncWritesAnnotation]: "true",
  };
  for (const name of names)
    await admin.create(persistentVolumeKind, {
      metadata: { name, annotations },
      spec: { csi: { driver: replicatedDriver, volumeHandle: name } },
    });
  const world = { syncs: 0, isStandbyUp: true, send: (call: ApiCall) => api.send(call) };
  const standby = new NodeRpcServer("n2", clock, sim.signal);
  standby.handle(listPoolVolumesOperation, () => (world.isStandbyUp ? Promise.resolve([]) : new Promise(() => {})));
  standby.start();
  const context = {
    clock,
    log,
    client: new Client({ send: (call) => world.send(call), watch: (call, end) => api.watch(call, end) }),
    nodeRpc: createNodeRpcClient(async (request) => standby.open({ ...request, access: "servers" }), clock),
    pool: { sync: async () => void world.syncs++ },
    uptime: () => ({ bootId: "boot", uptimeMs: 7000 }),
  };
  const volumes = new Informer(persistentVolumeKind, { client: admin, clock, random, log });
  const membersOf = (name: string) => {
    const member = toGroupMember(volumes.byKey(name));
    return member?.record.holder === "n1" ? volumesCopiedWith(member, (each) => volumes.byKey(each)) : undefined;
  };
  void volumes.run(sim.signal);
  await volumes.synced;
  let process = new AbortController();
  let gates = new Gates(context, { membersOf, wakeSender: () => {} }, process.signal);
  volumes.on({ update: ({ metadata }) => gates.update(metadata.name) });
  gates.update("a");
  const gate = () => gates.of(membersOf("a") ?? []);
  const wait = (ms = 100) => sleep(clock, ms);
  await wait();
  return {
    world,
    api,
    admin,
    wait,
    gate,
    inSync: () => api.stored(persistentVolumeKind).map((volume) => replicaRecordOf(volume)?.inSync === true),
    change: async (name: string, next: Partial<ReplicaRecord>) => {
      await changeRecord(admin, name, 0, (record) => ({ ...record, ...next }));
      await wait();
    },
    async round(outcome: RoundOutcome = "delivered", tookMs = 0) {
      const end = gate()?.beginRound();
      await wait(tookMs);
      end?.(outcome);
      await wait();
    },
    flush(waitedMs = 0) {
      const call = { result: "waiting" };
      gates.flush({ volumes: names, waitedMs }, sim.signal).then(
        () => Object.assign(call, { result: "confirmed" }),
        (error) => Object.assign(call, { result: `${error.code}` }),
      );
      return call;
    },
    restart() {
      process.abort();
      process = new AbortController();
      gates = new Gates(context, { membersOf, wakeSender: () => {} }, process.signal);
      gates.update("a");
    },
    /** Makes the next write to the volume time out. Returns a function that lets it reach the store. */
    delayWrite(name: string) {
      let delayed: ApiCall | undefined;
      world.send = (call) => {
        if (call.verb !== "patch" || call.name !== name || delayed !== undefined) return api.send(call);
        delayed = call;
        return Promise.reject(new Error("timeout"));
      };
      return async () => {
        if (delayed === undefined) throw new Error("nothing was written");
        await api.send(delayed).catch(() => undefined);
      };
    },
  };
}

const gateTest = (
  title: string,
  fields: Partial<ReplicaRecord>,
  body: (fixture: Awaited<ReturnType<typeof setUp>>) => Promise<void>,
) =>
  test(
    title,
    async () => void (await simulate(1, (sim) => sim.clock.complete(setUp(sim, fields).then(body), 600_000))),
  );

const inSync = { inSync: true } as const;

gateTest("a closed gate confirms only after a round that began after the call", inSync, async (f) => {
  const endEarlierRound = f.gate()?.beginRound();
  const first = f.flush();
  const second = f.flush();
  endEarlierRound?.("delivered");
  await f.wait();
  expect([first.result, f.gate()?.needsRound]).toEqual(["waiting", true]);
  await f.round();
  expect([first.result, second.result, f.gate()?.needsRound]).toEqual(["confirmed", "confirmed", false]);
  expect([f.inSync(), f.world.syncs]).toEqual([[true, true], 0]);
});

gateTest("without inSync, a flush syncs the pool, until two rounds have closed the gate", {}, async (f) => {
  const open = f.flush();
  await f.wait();
  expect([open.result, f.world.syncs]).toEqual(["confirmed", 1]);
  await f.round();
  const closing = f.flush();
  await f.wait();
  expect([closing.result, f.inSync()]).toEqual(["waiting", [false, false]]);
  await f.round("unchanged");
  expect([closing.result, f.inSync(), f.world.syncs]).toEqual(["confirmed", [true, true], 1]);
});

gateTest("a round that began while the gate was open does not close it", {}, async (f) => {
  const endFirst = f.gate()?.beginRound();
  const endSecond = f.gate()?.beginRound();
  endFirst?.("delivered");
  endSecond?.("delivered");
  await f.wait();
  expect(f.inSync()).toEqual([false, false]);
});

gateTest("rounds of 3 s close the gate, and rounds of 11 s do not", {}, async (f) => {
  for (const _ of [1, 2]) await f.round("delivered", 11_000);
  expect(f.inSync()).toEqual([false, false]);
  for (const _ of [1, 2]) await f.round("delivered", 3000);
  expect(f.inSync()).toEqual([true, true]);
});

gateTest("a group without a standby confirms from its own disk", { standby: undefined, state: "Alone" }, async (f) => {
  const call = f.flush();
  await f.wait();
  expect([call.result, f.world.syncs]).toEqual(["confirmed", 1]);
});

for (const [cause, arrange, opensAtMs] of [
  ["the last round has failed", (f) => f.round("failed"), 4000],
  ["the standby does not answer", async (f) => void Object.assign(f.world, { isStandbyUp: false }), 4000],
  ["the standby answers, but the round hangs", async () => {}, 20_000],
] satisfies [string, Parameters<typeof gateTest>[2], number][])
  gateTest(`the gate opens after ${opensAtMs / 1000} s if ${cause}`, inSync, async (f) => {
    await arrange(f);
    const call = f.flush();
    await f.wait(opensAtMs - 100);
    expect([call.result, f.inSync()]).toEqual(["waiting", [true, true]]);
    await f.wait(300);
    expect([call.result, f.inSync(), f.world.syncs]).toEqual(["confirmed", [false, false], 1]);
  });

gateTest("the wait counts from the start of the flush", inSync, async (f) => {
  await f.round("failed");
  const call = f.flush(4000);
  await f.wait();
  expect(call.result).toBe("confirmed");
});

gateTest("the gate stays open while the standby's host shuts down", inSync, async (f) => {
  for (const name of names) await f.change(name, { standbyIsStopping: true });
  for (const _ of [1, 2]) await f.round();
  const call = f.flush();
  await f.wait();
  expect([call.result, f.inSync()]).toEqual(["confirmed", [false, false]]);
});

gateTest("a holder that can reach neither the standby nor the store confirms nothing", inSync, async (f) => {
  f.world.send = (call) => (call.verb === "get" ? f.api.send(call) : Promise.reject(new Error("no quorum")));
  await f.round("failed");
  const call = f.flush();
  await f.wait(60_000);
  expect([call.result, f.inSync()]).toEqual(["waiting", [true, true]]);
});

for (const isRestarted of [false, true])
  gateTest(
    `a write of inSync that commits late has no effect${isRestarted ? " after a restart" : ""}`,
    {},
    async (f) => {
      const commit = f.delayWrite("b");
      await f.round();
      if (isRestarted) {
        const { send } = f.world;
        f.world.send = async (call) => {
          if (call.verb === "patch" && call.name === "b") f.restart();
          if (call.verb === "patch" && call.name === "b") f.world.send = send;
          return send(call);
        };
      }
      await f.round();
      const call = f.flush();
      await f.wait();
      await commit();
      expect([call.result, f.inSync()]).toEqual(["confirmed", [false, false]]);
    },
  );

gateTest("if the leader has begun Fencing, the gate cannot open", inSync, async (f) => {
  await f.change("a", { state: "Fencing" });
  await f.round("failed");
  const call = f.flush(4000);
  await f.wait(20_000);
  expect([call.result, f.inSync()]).toEqual(["waiting", [true, true]]);
});

gateTest("if the gate has opened the first record, the second alone keeps it from confirming", inSync, async (f) => {
  await f.change("b", { state: "Fencing" });
  await f.round("failed");
  const call = f.flush(4000);
  await f.wait(20_000);
  expect([call.result, f.inSync()]).toEqual(["waiting", [false, true]]);
  await f.change("b", { state: "Protected" });
  await f.wait(500);
  expect([call.result, f.inSync()]).toEqual(["confirmed", [false, false]]);
});

for (const change of [
  { state: "Fencing" },
  { requested: { node: "n2", action: "promote" } },
  { standby: "n3" },
  { epoch: 2, holder: "n2" },
  { group: undefined },
] satisfies Partial<ReplicaRecord>[])
  gateTest(`a round confirms nothing if a record has meanwhile got ${Object.keys(change)}`, inSync, async (f) => {
    const call = f.flush();
    const endRound = f.gate()?.beginRound();
    await changeRecord(f.admin, "b", 0, (record) => ({ ...record, ...change }));
    endRound?.("delivered");
    await f.wait();
    expect(call.result).toBe("409");
  });

gateTest("a flush is refused for a volume without the mark", inSync, async (f) => {
  const patch = { metadata: { annotations: { [syncWritesAnnotation]: null } } };
  await f.admin.patch(persistentVolumeKind, { name: "b" }, "application/merge-patch+json", patch);
  await f.wait();
  const call = f.flush();
  await f.round();
  expect(call.result).toBe("409");
});

for (const change of [{ state: "Behind" }, { standby: "n3" }, { epoch: 2 }, { group: undefined }] as const)
  gateTest(`a write that changes ${Object.keys(change)} drops inSync`, inSync, async (f) => {
    expect((await changeRecord(f.admin, "a", 0, (record) => ({ ...record, ...change })))?.inSync).toBeUndefined();
  });

test("the data's age ends at a boot and at a failover, but not at a switchover", () => {
  const promotion = { from: "n2", at: "", kind: "automatic", tookOver: { bootId: "one", uptimeMs: 90_000 } } as const;
  const age = (records: Partial<ReplicaRecord>[], bootId = "one") =>
    dataAgeMsOf(
      records.map((fields) => ({ ...baseRecord, ...fields })),
      { bootId, uptimeMs: 100_000 },
    );
  expect(age([{}])).toBe(100_000);
  expect(age([{}, { promotion }])).toBe(10_000);
  expect(age([{ promotion }], "two")).toBe(100_000);
  expect(age([{ promotion: { ...promotion, dataAgeMs: 50_000 } }])).toBe(60_000);
  expect(age([{ promotion: { ...promotion, dataAgeMs: 500_000 } }])).toBe(100_000);
});

test("constant writes get ten rounds a second for over a minute, and then two", () => {
  const pace = new RoundPace();
  const times: number[] = [];
  for (let nowMs = 0; nowMs < 200_000; nowMs = pace.nextAtMs) {
    times.push(nowMs);
    pace.noteRound(nowMs, 0);
  }
  const roundsIn = (second: number) => times.filter((ms) => Math.floor(ms / 1000) === second).length;
  expect([roundsIn(0), roundsIn(70), roundsIn(80), roundsIn(199)]).toEqual([10, 10, 2, 2]);
  pace.noteRound(1_000_000, 80);
  expect(pace.nextAtMs).toBe(1_000_160);
  for (let round = 0; round < 100; round++) pace.noteRound(pace.nextAtMs, 80);
  const beganAtMs = pace.nextAtMs;
  pace.noteRound(beganAtMs, 80);
  expect(pace.nextAtMs - beganAtMs).toBe(800);
});
