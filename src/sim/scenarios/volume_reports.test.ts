/**
 * Tests that drains, rollbacks and status output reflect the data that is actually on disk, on three simulated servers.
 * The holder is the node with a replicated volume's primary data, and the standby is the node with its copy. `maxLoss`
 * is the allowed replication lag, and `armed` means that automatic failover is enabled.
 */
import { expect, setDefaultTimeout, spyOn, test } from "bun:test";
import { changeRecord } from "../../data/volumes/replication/change_record.ts";
import { statefulSetKind } from "../../kinds/apps/stateful_set.ts";
import { namespaceKind } from "../../kinds/core/namespace.ts";
import { simulationTimeoutMs } from "../limits.test_support.ts";
import { automaticFailover, powerOff, runDatabaseScenario } from "./database.test_support.ts";

setDefaultTimeout(simulationTimeoutMs);

test("`status` and `volume list` show the copy's real age while the standby is down, regardless of maxLoss", () =>
  runDatabaseScenario({ maxLoss: "1h" }, async ({ standby, wait, wherry }) => {
    powerOff(standby);
    let downSeconds = 0;
    for (const seconds of [12, 60]) {
      await wait(seconds * 1000);
      downSeconds += seconds;
      const { items } = JSON.parse((await wherry("volume", "list", "-o", "json")).stdout);
      const { volumes } = JSON.parse((await wherry("status", "-o", "json")).stdout);
      const ages = [...items, ...volumes].map(({ replication }) => replication.copyAgeSeconds);
      expect(ages.map((age) => age >= downSeconds)).toEqual([true, true, true, true]);
    }
    expect((await wherry("status")).stdout).toMatch(/the standby copy of the volume default\/data on \S+ is \w+ old/);
  }));

test("`status` suggests promoting the former standby if the holder dies before the new standby has a copy", () =>
  runDatabaseScenario({}, async ({ holder, standby, third, wherry, wait, until, untilRunningOn }) => {
    spyOn(third.pool, "receive").mockImplementation(async () => {
      if (holder.isRunning) powerOff(holder);
      throw new Error("the stream was cut");
    });
    void wherry("volume", "move", "data", "--to", third.name);
    await until("off", () => !holder.isRunning);
    await wait(20_000);
    const advice = `wherry volume promote data --to ${standby.name}`;
    expect((await wherry("status")).stdout).toContain(advice);
    expect(await wherry(...advice.split(" ").slice(1), "--yes")).toMatchObject({ code: 0 });
    await untilRunningOn(standby);
  }));

test("a drain evicts no pod whose volumes cannot move; `volume rollback` returns only after the standby has the restored data", () =>
  runDatabaseScenario(
    {},
    async ({ holder, standby, third, volumeNames, state, counters, wherry, patchNode, until, untilBothVolumes }) => {
      const podName = async () => (await wherry("get", "pods", "-o", "name")).stdout;
      const before = await podName();
      const expectDrainRejected = async (cause: string) => {
        const result = await wherry("drain", holder.name, "--ignore-daemonsets");
        expect(result).toMatchObject({ code: 1, stderr: expect.stringContaining(cause) });
        expect(await podName()).toBe(before);
        await wherry("uncordon", holder.name);
      };
      const nestedSubvolumesSpy = spyOn(holder.pool, "nestedSubvolumes").mockResolvedValue(["sub"]);
      await expectDrainRejected("is a btrfs subvolume");
      nestedSubvolumesSpy.mockRestore();
      for (const node of [standby, third])
        await patchNode(node, { taints: [{ key: "reserved", effect: "NoSchedule" }] });
      await expectDrainRejected("untolerated taint");
      await untilBothVolumes("protected", (record) => record.state === "Protected");

      await wherry("volume", "snapshot", "create", "data", "good");
      state.writesPaused = true;
      for (const name of volumeNames) holder.pool.write(name, "counter", "9999", { sync: true });
      const standbyCounters = async () =>
        counters(standby, (await standby.pool.snapshots(volumeNames[0] ?? "")).at(-1)?.name);
      await until("copied", async () => (await standbyCounters())[0] === 9999);
      expect(await wherry("volume", "rollback", "data", "good")).toMatchObject({ code: 0, stderr: "" });
      expect(await standbyCounters()).toEqual(counters(holder));
    },
  ));

test("`status` promises an automatic failover only if failover is enabled for all of a pod's volumes", () =>
  runDatabaseScenario(
    automaticFailover,
    async ({ holder, standby, third, volumeNames, wherry, wait, patchNode, untilBothVolumes }) => {
      powerOff(holder);
      await wait(1000);
      await changeRecord(third.client, volumeNames[1] ?? "", 0, (record) => ({ ...record, armed: false }));
      await patchNode(standby, { unschedulable: true });
      await untilBothVolumes("blocked", ({ failoverBlocked }) => failoverBlocked !== undefined);
      await wait(20_000);
      await patchNode(standby, { unschedulable: false });
      await wait(5000);
      const { stdout } = await wherry("status");
      expect(stdout).not.toMatch(/fails over automatically|uncordon/);
      for (const claim of ["data", "wal"]) expect(stdout).toContain(`wherry volume promote ${claim}`);
    },
  ));

test("a drain evicts a pod without moving its volume if all other servers already run a ready pod of that StatefulSet", () =>
  runDatabaseScenario({}, async ({ holder, standby, third, wherry, until, records, untilRunningOn }) => {
    const namespace = "queue";
    const name = "q";
    const labels = { app: "q" };
    await third.client.create(namespaceKind, { metadata: { name: namespace } });
    const antiAffinityTerms = [{ topologyKey: "kubernetes.io/hostname", labelSelector: { matchLabels: labels } }];
    const spec = {
      affinity: { podAntiAffinity: { requiredDuringSchedulingIgnoredDuringExecution: antiAffinityTerms } },
      containers: [{ name, image: "nginx:1", volumeMounts: [{ name, mountPath: "/q" }] }],
    };
    const size = { requests: { storage: "1Gi" } };
    const claim = { storageClassName: "db", accessModes: ["ReadWriteOnce"], resources: size };
    await third.client.create(statefulSetKind, {
      metadata: { namespace, name },
      spec: {
        replicas: 3,
        selector: { matchLabels: labels },
        template: { metadata: { labels }, spec },
        volumeClaimTemplates: [{ metadata: { name }, spec: claim }],
      },
    });
    await until(
      "ready",
      async () => (await third.client.get(statefulSetKind, { namespace, name })).status.readyReplicas === 3,
    );
    await until("protected", async () => (await records()).every(({ state }) => state === "Protected"));
    const drainResult = await wherry("drain", holder.name, "--ignore-daemonsets");
    expect(drainResult).toMatchObject({ code: 0, stderr: expect.stringMatching(/queue\/q-q-\d stays on/) });
    await untilRunningOn(standby);
    // A second drain fails, because the pod that the first drain evicted is still down.
    expect(await wherry("drain", standby.name, "--ignore-daemonsets")).toMatchObject({ code: 1 });
  }));

test("an in-place restore succeeds only after the standby has the restored data", () =>
  runDatabaseScenario(
    automaticFailover,
    async ({ holder, standby, volumeNames, state, counters, wherry, until, untilProtected }) => {
      state.writesPaused = true;
      expect(await wherry("backup", "now", "--to", "/mnt/backups", "--volumes")).toMatchObject({ code: 0 });
      const standbyCounters = async () =>
        counters(standby, (await standby.pool.snapshots(volumeNames[0] ?? "")).at(-1)?.name);
      const restore = async (beforeRestore = () => {}) => {
        for (const name of volumeNames) holder.pool.write(name, "counter", "9999", { sync: true });
        await until("copied", async () => (await standbyCounters()).every((counter) => counter === 9999));
        await untilProtected();
        beforeRestore();
        return wherry("restore", "/mnt/backups", "-n", "default", "--volume", "data", "--in-place");
      };
      expect(await restore()).toMatchObject({ code: 0 });
      expect(await standbyCounters()).toEqual(counters(holder));
      const failOnSend = () =>
        void spyOn(holder.pool, "send").mockImplementation(() => {
          powerOff(holder);
          throw new Error("the power is off");
        });
      expect(await restore(failOnSend)).toMatchObject({ code: 1, stderr: expect.stringContaining("took over") });
    },
  ));
