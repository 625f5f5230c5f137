/** Tests that drains, rollbacks and reports go by what the pools have, on three simulated servers. */
import { expect, setDefaultTimeout, spyOn, test } from "bun:test";
import { simulationTimeoutMs } from "../limits.test_support.ts";
import { powerOff, run } from "./database.test_support.ts";

setDefaultTimeout(simulationTimeoutMs);

test("every report has the copy's real age while the standby is down, however long maxLoss is", () =>
  run({ maxLoss: "1h" }, async ({ standby, wait, wherry }) => {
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
    expect((await wherry("status")).stdout).toMatch(/the standby copy of the PVC default\/data on \S+ is \w+ old/);
  }));

test("doctor offers the former standby if the holder is lost during a new standby's first copy", () =>
  run({}, async ({ holder, standby, third, wherry, wait, until, runsOn }) => {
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
    await runsOn(standby);
  }));

test("a drain evicts nothing unless the volumes can follow, and a rollback waits for the standby", () =>
  run({}, async ({ holder, standby, third, names, state, counters, wherry, patchNode, until, untilAll }) => {
    const podName = async () => (await wherry("get", "pods", "-o", "name")).stdout;
    const before = await podName();
    const drain = async (cause: string) => {
      const result = await wherry("drain", holder.name, "--ignore-daemonsets");
      expect(result).toMatchObject({ code: 1, stderr: expect.stringContaining(cause) });
      expect(await podName()).toBe(before);
      await wherry("uncordon", holder.name);
    };
    const nested = spyOn(holder.pool, "nestedSubvolumes").mockResolvedValue(["sub"]);
    await drain("is a btrfs subvolume");
    nested.mockRestore();
    for (const node of [standby, third]) await patchNode(node, { taints: [{ key: "reserved", effect: "NoSchedule" }] });
    await drain("untolerated taint");
    await untilAll("protected", (record) => record.state === "Protected");

    await wherry("volume", "snapshot", "create", "data", "good");
    state.isIdle = true;
    for (const name of names) holder.pool.write(name, "counter", "9999", { sync: true });
    const copied = async () => counters(standby, (await standby.pool.snapshots(names[0] ?? "")).at(-1)?.name);
    await until("copied", async () => (await copied())[0] === 9999);
    expect(await wherry("volume", "rollback", "data", "good")).toMatchObject({ code: 0, stderr: "" });
    expect(await copied()).toEqual(counters(holder));
  }));
