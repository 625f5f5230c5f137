/** Tests `--sync-writes` on three servers. Each scenario also runs without its protections, and must then fail. */
import { afterEach, expect, mock, setDefaultTimeout, spyOn, test } from "bun:test";
import { Gate } from "../../../data/volumes/output_gate/gate.ts";
import { GateRecords } from "../../../data/volumes/output_gate/gate_records.ts";
import { NodeReplicas } from "../../../data/volumes/replication/node_replicas.ts";
import { Observer } from "../../../data/volumes/replication/observer.ts";
import { Sender } from "../../../data/volumes/replication/sender.ts";
import { VolumeShutdown } from "../../../data/volumes/replication/shutdown.ts";
import { deploymentKind } from "../../../kinds/apps/deployment.ts";
import { persistentVolumeClaimKind } from "../../../kinds/core/persistent_volume_claim.ts";
import { secretKind } from "../../../kinds/core/secret.ts";
import { serviceKind } from "../../../kinds/core/service.ts";
import { fencingMs, firstReplicaRecord, syncWritesAnnotation } from "../../../kinds/storage/replicated.ts";
import { composeProjectLabel } from "../../../wherry_api/deploy/compose_label.ts";
import { armedAnnotation } from "../../../wherry_api/deploy/failover.ts";
import { runWherry } from "../../command_line.ts";
import { loadLazyModules } from "../../lazy_modules.test_support.ts";
import { simulationTimeoutMs } from "../../limits.test_support.ts";
import type { SimulatedNode } from "../../node.ts";
import { simulate } from "../../simulation.ts";
import { Shop, type ShopOptions } from "./shop.ts";
import { runOrdersWorkload } from "./workload.ts";

setDefaultTimeout(simulationTimeoutMs);
afterEach(() => mock.restore());

interface Roles {
  readonly holder: SimulatedNode;
  readonly standby: SimulatedNode;
  readonly third: SimulatedNode;
}
type Scenario = (shop: Shop, roles: Roles) => Promise<void>;

/** The leader is the first node. */
const thirdLeads: ShopOptions = { layout: { db: [1, 2], web: [1, 2] } };
const standbyLeads: ShopOptions = { layout: { db: [1, 0], web: [1, 0] } };

async function run(options: ShopOptions, scenario: Scenario): Promise<void> {
  await simulate(1, (sim) =>
    Shop.run(sim, options, (shop) => {
      const holder = shop.nodes[options.layout.db[0]];
      const standby = shop.nodes[options.layout.db[1]];
      const third = shop.nodes.find((node) => node !== holder && node !== standby) ?? holder;
      return scenario(shop, { holder, standby, third });
    }),
  );
}

const untilOn = (shop: Shop, node: SimulatedNode) =>
  shop.until(`on ${node.name}`, () => shop.writerOf("db")?.node === node && shop.writerOf("web")?.node === node);

const untilInterrupted = (shop: Shop) =>
  shop.untilRecords("interrupted", ({ state, reason }) => state === "Behind" && reason?.includes("was stopped"));

const failsOver: Scenario = async (shop, { holder, standby, third }) => {
  for (const _ of [1, 2, 3]) expect(await shop.order(third)).toBeLessThan(500);
  shop.powerOff(holder);
  await untilOn(shop, standby);
  shop.checkData();
  expect((await shop.records()).map(({ promotion }) => promotion?.wasInSync)).toEqual([true, true, true]);
  expect(await shop.order(third)).toBeDefined();
};

const waitsIfUnprotected: Scenario = async (shop, { holder, standby, third }) => {
  shop.cut(holder, [standby]);
  expect(await shop.order(third)).toBeWithin(4000, 10_000);
  expect(await shop.order(third)).toBeLessThan(500);
  shop.powerOff(holder);
  shop.heal();
  await shop.sleep(50_000);
  expect(await shop.records()).toMatchObject([{ epoch: 1 }, { epoch: 1 }, { epoch: 1 }]);
  await holder.start();
  await shop.untilProtected();
};

const refusesAfterSetback: Scenario = async (shop, { holder, standby, third }) => {
  const beforeReboot = await shop.write(third);
  shop.powerOff(holder);
  await shop.sleep(3000);
  await holder.start();
  await shop.untilProtected();
  const verdicts = [await beforeReboot?.confirm()];
  shop.checkData();
  const beforeFailover = await shop.write(third);
  shop.powerOff(holder);
  await untilOn(shop, standby);
  verdicts.push(await beforeFailover?.confirm());
  shop.checkData();
  expect(verdicts).toEqual([false, false]);
};

/** A paused VM is imitated by its result: an answer of the former pod that is stamped later than the takeover. */
const refusesAnswerOfFormerPod: Scenario = async (shop, { holder, standby, third }) => {
  shop.cut(holder);
  await untilOn(shop, standby);
  await shop.order(third);
  const forwardedAtMs = shop.sim.clock.monotonicMs();
  shop.heal();
  if (await holder.proxy.confirm("shop/web", forwardedAtMs)) throw new Error("the former pod's answer was confirmed");
  await shop.sleep(20_000);
  expect(await shop.order(holder)).toBeDefined();
};

/** The holder loses the leader. Its round hangs until the leader has chosen the round before it. */
const refusesLateRound: Scenario = async (shop, { holder, standby, third }) => {
  await shop.order(third);
  const chosen = Promise.withResolvers<void>();
  const receive = standby.pool.receive.bind(standby.pool);
  spyOn(standby.pool, "receive").mockImplementation(async (volume, ...rest) => {
    if (shop.volumesOf("db").includes(volume)) await chosen.promise;
    return receive(volume, ...rest);
  });
  const order = await shop.write(standby);
  shop.cut(holder, [third]);
  await shop.untilRecords("fencing", ({ state }) => state === "Fencing");
  await shop.sleep(20_000);
  const verdict = order?.confirm();
  await shop.sleep(5000);
  holder.sharedNetwork.network.setLatency(third.name, standby.name, [300, 300]);
  const [name = ""] = shop.volumesOf("db");
  const isChosen = (line: string) => line.includes("promoted a copy") && line.includes(name);
  while (!shop.sim.trace.lines.slice(-50).some(isChosen)) await shop.sleep(50);
  chosen.resolve();
  const isConfirmed = await verdict;
  shop.heal();
  await untilOn(shop, standby);
  shop.checkData();
  expect(isConfirmed).toBe(false);
};

/** The holder stops last, without a quorum, and comes back last. */
const waitsAfterOrderlyStops: Scenario = async (shop, { holder, standby, third }) => {
  shop.keepsStored = true;
  for (const node of [third, standby]) await node.stop();
  await shop.write(third);
  await holder.stop();
  await holder.pool.sync();
  shop.powerOff(holder);
  await shop.sleep(600_000);
  await Promise.all([standby.start(), third.start()]);
  await untilInterrupted(shop);
  await holder.start();
  await untilOn(shop, holder);
};

/** The holder has no quorum, and its standby stays up. */
const marksThroughStandby: Scenario = async (shop, { holder, standby, third }) => {
  shop.keepsStored = true;
  shop.cut(third);
  // Delayed messages make the holder seem alive. Beyond `maxLoss`, that alone would prevent the failover.
  holder.sharedNetwork.network.setLatency(holder.name, standby.name, [20_000, 20_000]);
  await holder.stop();
  await shop.write(third);
  await holder.pool.sync();
  shop.powerOff(holder);
  shop.heal();
  await untilInterrupted(shop);
  await holder.start();
  await untilOn(shop, holder);
};

const savesMemoryWithoutQuorum: Scenario = async (shop, { holder, standby, third }) => {
  [shop.keepsStored, shop.keepsMemory] = [true, true];
  await shop.write(third);
  for (const node of [third, standby]) shop.powerOff(node);
  await holder.shutDownHost();
  await Promise.all(shop.nodes.map((node) => node.start()));
  await untilOn(shop, holder);
};

/** A copy of the data that lacks a confirmed write can be found before the service has started on it. */
const lostWrite = "confirmed-write-lost|in-sync-untrue";
const withoutSetting = { ...thirdLeads, syncsWrites: false };
const ignoreNotes = ({ nodes }: Shop) => {
  for (const { pool } of nodes) spyOn(pool, "writeNote").mockResolvedValue();
};

/** Each scenario, and the protections without which it has the violation. */
const cases: [string, ShopOptions, Scenario, [string, string, (shop: Shop) => unknown][]][] = [
  [
    "a failover keeps every confirmed write",
    thirdLeads,
    failsOver,
    [
      ["the setting", lostWrite, (shop) => shop.setSyncWrites(false).then(() => shop.sleep(2000))],
      ["the check for changes", lostWrite, () => spyOn(Sender.prototype, "isCopyComplete").mockResolvedValue(true)],
    ],
  ],
  [
    "an unprotected app confirms within 10 s, and waits for its holder",
    thirdLeads,
    waitsIfUnprotected,
    [
      [
        "the write that opens the gate",
        lostWrite,
        () => spyOn(GateRecords.prototype, "writeInSync").mockResolvedValue(true),
      ],
      [
        "the sync of the holder's pool",
        lostWrite,
        ({ nodes }) => {
          spyOn(nodes[1].pool, "sync").mockResolvedValue();
        },
      ],
      [
        "the leader's check of inSync",
        lostWrite,
        () => {
          const { observe } = Observer.prototype;
          spyOn(Observer.prototype, "observe").mockImplementation(function (this: Observer, group) {
            const observed = observe.call(this, group);
            return { ...observed, members: observed.members.map((member) => ({ ...member, syncsWrites: false })) };
          });
        },
      ],
    ],
  ],
  [
    "a write from before a reboot or a failover is not confirmed",
    thirdLeads,
    refusesAfterSetback,
    [
      [
        "the data's age",
        lostWrite,
        () => {
          const { flush } = Gate.prototype;
          spyOn(Gate.prototype, "flush").mockImplementation(async function (this: Gate, ...args) {
            return 1e9 + (await flush.apply(this, args));
          });
        },
      ],
    ],
  ],
  [
    "a former holder confirms nothing until it has stepped down",
    thirdLeads,
    refusesAnswerOfFormerPod,
    [["its own age", "former pod", () => spyOn(NodeReplicas.prototype, "msSinceHeld").mockReturnValue(Infinity)]],
  ],
  [
    "a round that arrives after the leader has chosen its copy confirms nothing",
    thirdLeads,
    refusesLateRound,
    [
      [
        "the read of the records after the round",
        lostWrite,
        () => spyOn(GateRecords.prototype, "readSettled").mockResolvedValue([firstReplicaRecord("n2", 0)]),
      ],
    ],
  ],
  [
    "if all servers stop and the holder returns last, no write is lost",
    withoutSetting,
    waitsAfterOrderlyStops,
    [["the standby's own mark", "shutdown-lost-write", ignoreNotes]],
  ],
  [
    "a holder that stops without a quorum has its standby mark the copy",
    withoutSetting,
    marksThroughStandby,
    [["the holder's request for the mark", "shutdown-lost-write", ignoreNotes]],
  ],
  [
    "a holder that shuts down without a quorum sends its services SIGTERM",
    withoutSetting,
    savesMemoryWithoutQuorum,
    [
      [
        "stopping the armed pods",
        "shutdown-lost-write",
        () => spyOn(VolumeShutdown.prototype, "stopArmedPods").mockResolvedValue(),
      ],
    ],
  ],
];

const inCi = [failsOver, waitsIfUnprotected, waitsAfterOrderlyStops];
for (const [title, options, scenario, protections] of cases) {
  test(`${title}${inCi.includes(scenario) ? "" : " (slow)"}`, () => run(options, scenario));
  for (const [protection, violation, remove] of protections)
    test(`the checks fail without ${protection} (slow)`, async () => {
      const failure = await run(options, async (shop, roles) => {
        await remove(shop);
        await scenario(shop, roles);
      }).catch((error: Error) => error.message.split("\n")[0]);
      expect(failure).toMatch(new RegExp(violation));
    });
}

test("an idle flush calls no standby, a switchover keeps the data's age, and the setting can be turned off", async () => {
  await loadLazyModules();
  await run(thirdLeads, async (shop, { holder, standby, third }) => {
    const armedValues = async () =>
      (await third.client.list(persistentVolumeClaimKind)).items.map(
        (one) => one.metadata.annotations?.[armedAnnotation],
      );
    const order = await shop.write(third);
    await order?.confirm();
    await shop.sleep(100);
    const calls = [
      spyOn(holder.pool, "snapshot"),
      spyOn(holder.pool, "writeLineage"),
      spyOn(standby.pool, "readEpoch"),
    ];
    expect(await order?.confirm()).toBe(true);
    for (const call of calls) expect(call).not.toHaveBeenCalled();
    expect(await armedValues()).toEqual(["sync", "sync", "sync"]);

    const beforeMove = await shop.write(third);
    const move = await runWherry(shop.sim, third, ["volume", "move", "data", "-n", "shop", "--to", standby.name]);
    expect(move).toMatchObject({ code: 0 });
    expect(await beforeMove?.confirm()).toBe(true);
    await shop.untilProtected();

    await shop.setSyncWrites(false);
    await shop.untilRecords("without inSync", ({ inSync }) => !inSync);
    await shop.until("armed as usual", async () => (await armedValues()).every((value) => value === "true"));
  });
});

test("the data that a holder lost in sync has kept is named once and expires, also after a later move", () =>
  run({ ...thirdLeads, flags: ["--trash-retention", "3m"] }, async (shop, { holder, standby, third }) => {
    const wherry = (line: string) => runWherry(shop.sim, third, line.split(" "));
    const [volume = ""] = shop.volumesOf("db");
    const keptNames = async () =>
      (await holder.pool.snapshots(volume)).flatMap(({ name }) => (name.startsWith("kept-") ? name : []));
    await shop.write(third);
    shop.powerOff(holder);
    await untilOn(shop, standby);
    await shop.untilProtected();
    expect(await wherry(`volume move data -n shop --to ${third.name}`)).toMatchObject({ code: 0 });
    const alerts: { key: string }[] = [];
    const fetch = async (_url: string, init?: { body?: unknown }) => {
      alerts.push(...JSON.parse(String(init?.body)).alerts);
      return new Response();
    };
    for (const node of shop.nodes) node.internet = { fetch };
    const stringData = {
      "alerts.yaml": "{to: [webhook: https://alerts.example.com], minSeverity: low, for: 30s, minInterval: 30s}",
    };
    await third.client.create(secretKind, {
      metadata: { name: "wherry-alerts", namespace: "kube-system" },
      stringData,
    });
    await holder.start();
    await shop.until("kept", async () => (await keptNames()).length === 1);
    const keptAtMs = shop.sim.clock.now();
    await shop.until("the notice", () => alerts.some(({ key }) => key.includes("Kept")));
    expect(alerts.filter(({ key }) => key.includes("Kept"))).toMatchObject([{ severity: "low" }]);
    // An earlier release keeps data without the note.
    const [kept = ""] = await keptNames();
    await holder.pool.clone(volume, kept, { keepAs: "kept-unused", limitBytes: 1 << 30 });
    await holder.pool.convertDataToSnapshot(volume, "kept-epoch0-20200101-000000");
    await shop.until("expired", async () => !(await keptNames()).includes(kept), 300_000);
    expect(shop.sim.clock.now() - keptAtMs).toBeGreaterThan(175_000);
    expect(await keptNames()).toEqual(["kept-epoch0-20200101-000000"]);
  }));

test("the loss of a standby that leads delays a response by less than 10 s (slow)", () =>
  run(standbyLeads, async (shop, { standby, third }) => {
    shop.powerOff(standby);
    expect(await shop.order(third)).toBeWithin(4000, 10_000);
    await standby.start();
    await shop.untilProtected();
  }));

test("a round with a nested subvolume does not count (slow)", () =>
  run(thirdLeads, async (shop, { holder, third }) => {
    holder.pool.nestedSubvolumesByVolume.set(shop.volumesOf("web")[0] ?? "", ["inner"]);
    expect(await shop.order(third)).toBeDefined();
    expect((await shop.records()).map(({ inSync }) => inSync)).toEqual([true, true, undefined]);
    shop.powerOff(holder);
    await shop.sleep(60_000);
    // The database could fail over, but the app would still be down.
    expect((await shop.records()).map(({ epoch }) => epoch)).toEqual([1, 1, 1]);
  }));

test("a group fails over although the app's other group has lost its standby with the same server (slow)", () =>
  run({ layout: { db: [1, 2], web: [2, 1] } }, async (shop, { holder, standby, third }) => {
    await shop.order(third);
    shop.powerOff(holder);
    await shop.until("unprotected", async () => (await shop.records("web"))[0]?.inSync === undefined);
    await untilOn(shop, standby);
    expect(await shop.order(third)).toBeDefined();
  }));

test("after a blackout, the standby takes over from a holder that stays off (slow)", () =>
  run(withoutSetting, async (shop, { standby, third }) => {
    await shop.write(third);
    for (const node of shop.nodes) shop.powerOff(node);
    await shop.sleep(3_600_000);
    await Promise.all([standby.start(), third.start()]);
    await untilOn(shop, standby);
  }));

test("a holder that restarts again and again without a round gets no lease (slow)", () =>
  run(withoutSetting, async (shop, { holder, standby }) => {
    shop.cut(holder, [standby]);
    for (const _ of [1, 2, 3, 4]) {
      holder.kill();
      await holder.start();
      await shop.sleep(5000);
    }
    expect(shop.writerOf("db")).toBeUndefined();
    await shop.untilRecords("behind", ({ state }) => state === "Behind");
    await untilOn(shop, holder);
  }));

test("after a failover from a server without Docker, that server's proxy confirms writes (slow)", () =>
  run(thirdLeads, async (shop, { holder, standby }) => {
    holder.docker.restart();
    holder.docker.becomeUnavailable();
    await untilOn(shop, standby);
    await shop.sleep(5000);
    expect(await shop.order(holder)).toBeDefined();
  }));

test("a person promotes an unprotected app with one command, after a warning (slow)", async () => {
  await loadLazyModules();
  await run(thirdLeads, async (shop, { holder, standby, third }) => {
    shop.cut(holder, [standby]);
    await shop.order(third);
    shop.powerOff(holder);
    shop.heal();
    await shop.sleep(15_000);
    const promote = (...flags: string[]) =>
      runWherry(shop.sim, third, ["volume", "promote", "--app", "shop", "-n", "shop", ...flags]);
    expect((await promote()).stdout).toContain("may lack writes that users have seen confirmed");
    expect(await shop.records()).toMatchObject([{ epoch: 1 }, { epoch: 1 }, { epoch: 1 }]);
    shop.mayLoseConfirmed = true;
    const startMs = shop.sim.clock.monotonicMs();
    expect(await promote("--yes")).toMatchObject({ code: 0 });
    expect(shop.sim.clock.monotonicMs() - startMs).toBeLessThan(1.5 * fencingMs);
    await untilOn(shop, standby);
    expect((await shop.records()).filter(({ promotion }) => promotion?.wasInSync)).toEqual([]);
  });
});

test("a former holder notes which of its kept data has no lost writes (slow)", () =>
  run(withoutSetting, async (shop, { holder, standby, third }) => {
    await shop.write(third);
    await shop.sleep(15_000);
    const [uploads = ""] = shop.volumesOf("web");
    holder.pool.write(uploads, "late", "photo", { sync: true });
    shop.powerOff(holder);
    await untilOn(shop, standby);
    await holder.start();
    const volumes = [uploads, ...shop.volumesOf("db")];
    await shop.until("stepped down", () => volumes.every((volume) => holder.pool.read(volume) === undefined));
    for (const volume of shop.volumesOf("db"))
      expect(await holder.pool.readNote(volume, "unchanged")).toMatch(/^kept-/);
    expect(await holder.pool.readNote(uploads, "unchanged")).toBe("");
  }));

test("a volume of two apps stays in sync while one of them has the setting (slow)", () =>
  run(thirdLeads, async (shop, { holder, standby, third }) => {
    const { client, proxy } = third;
    const labels = { [composeProjectLabel]: "gallery" };
    const metadata = { namespace: "shop", name: "gallery", labels, annotations: { [syncWritesAnnotation]: "true" } };
    const spec = {
      containers: [{ name: "gallery", image: "nginx:1", volumeMounts: [{ name: "uploads", mountPath: "/uploads" }] }],
      volumes: [{ name: "uploads", persistentVolumeClaim: { claimName: "uploads" } }],
    };
    await client.create(deploymentKind, {
      metadata,
      spec: { selector: { matchLabels: labels }, template: { metadata: { labels }, spec } },
    });
    await client.create(serviceKind, { metadata, spec: { selector: labels, ports: [{ port: 80 }] } });
    await shop.setSyncWrites(false);
    await shop.until("unmarked", async () => (await shop.records("db")).every(({ inSync }) => !inSync));
    await shop.sleep(3000);
    const [uploads = ""] = shop.volumesOf("web");
    holder.pool.write(uploads, "photo", "confirmed");
    expect(await proxy.confirm("shop/gallery", shop.sim.clock.monotonicMs())).toBe(true);
    shop.powerOff(holder);
    await untilOn(shop, standby);
    expect(standby.pool.read(uploads)?.photo).toBe("confirmed");
  }));

test("without the setting, random faults lose confirmed writes (slow)", async () => {
  const run = simulate(2, (sim) => runOrdersWorkload(sim, { minutes: 3, syncsWrites: false }));
  expect(await run.catch((error: Error) => error.message)).toContain("confirmed-write-lost");
});

test("random faults lose no confirmed write (slow)", async () => {
  const { value } = await simulate(1, (sim) => runOrdersWorkload(sim, { minutes: 2 }));
  expect(value.confirmed).toBeGreaterThan(20);
});
