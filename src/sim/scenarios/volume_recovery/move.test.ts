/** Tests that all volumes of a workload move to another node together, as a group. */

import { expect, setDefaultTimeout, test } from "bun:test";
import { holdOf } from "../../../kinds/storage/volume_hold.ts";
import { loadLazyModules } from "../../lazy_modules.test_support.ts";
import { simulationTimeoutMs } from "../../limits.test_support.ts";
import { simulate } from "../../simulation.ts";
import { boot, claim, composeLabels, workload } from "./cluster.test_support.ts";

setDefaultTimeout(simulationTimeoutMs);
await loadLazyModules();

test("a workload's local, anonymous and replicated volumes move together or not at all", () =>
  simulate(1, async (sim) => {
    const cluster = await boot(sim, 3, { hasDockerVolumes: true });
    const { wherry, tryWherry, installAndWrite, apply, waitForContents, volumes, waitForCopyOn, complete, clock } =
      cluster;
    await installAndWrite(
      "one",
      claim("data"),
      claim("wal", "replicated"),
      workload(["data", "wal"], { labels: composeLabels }),
    );
    await waitForCopyOn("n2");
    await wherry("taint node n3 dedicated=other:NoSchedule");
    expect(await tryWherry("volume move data --to n3")).toMatchObject({
      code: 1,
      text: expect.stringContaining("taint"),
    });
    expect(await wherry("volume move wal --to n2")).toMatch(/also moving db\.image\.\w+, data/);
    await waitForContents("one", "n2");
    await waitForCopyOn("n1");

    let currentNode = "n2";
    let otherNode = "n1";
    for (const [index, killAfterMs] of [300, 900, 1500, 2500].entries()) {
      await tryWherry(`volume move data --to ${otherNode}`, { killAfterMs });
      await clock.advance(index * 100);
      const isCancelled = index % 2 === 0 && (await tryWherry("volume move wal --cancel")).text.includes("cancelled");
      if (!isCancelled) {
        await wherry(`volume move data --to ${otherNode}`);
        [currentNode, otherNode] = [otherNode, currentNode];
      }
      await waitForContents("one", currentNode);
      // Check that no hold remains. A hold is the lock that keeps pods from using a volume during a move.
      expect((await complete(volumes())).flatMap((volume) => holdOf(volume) ?? [])).toEqual([]);
      await waitForCopyOn(otherNode);
    }

    await apply(workload(["data", "wal", "srv"], { labels: composeLabels }));
    await clock.advance(10_000);
    expect((await tryWherry(`volume move data --to ${otherNode}`)).text).toContain("bind mount /opt/shop/srv");
  }));

test("a move brings a workload's volumes from different nodes to one node, even if the workload has no pod", () =>
  simulate(1, async (sim) => {
    const { wherry, installAndWrite, apply, write, waitForContents, clock } = await boot(sim, 3);
    const pinnedTo = (nodeName: string) => ({ spec: { nodeSelector: { "kubernetes.io/hostname": nodeName } } });
    await installAndWrite("one", claim("data"), workload(["data"]));
    await wherry("delete deployment db");
    await clock.advance(5000);
    await apply(claim("wal"), workload(["wal"], pinnedTo("n2")));
    await write("one");
    await wherry("delete deployment db");
    const both = workload(["data", "wal"]);
    await apply({ ...both, spec: { ...both.spec, replicas: 0 } });
    await clock.advance(5000);
    expect(await wherry("volume move data --to n1")).toContain("also moving wal");
    await wherry("scale deployment db --replicas 1");
    await waitForContents("one", "n1");
  }));
