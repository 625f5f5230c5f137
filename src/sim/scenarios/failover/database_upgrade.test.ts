import { expect, setDefaultTimeout, spyOn, test } from "bun:test";
import { isPodReady } from "../../../control/pod_state.ts";
import { RoundCopier } from "../../../data/volumes/replication/round_copier.ts";
import { nodeKind } from "../../../kinds/core/node.ts";
import { podKind } from "../../../kinds/core/pod.ts";
import { simulationTimeoutMs } from "../../limits.test_support.ts";
import { onSite, service } from "./site.test_support.ts";

setDefaultTimeout(simulationTimeoutMs);

test("an upgrade needs every node to close Services, and gives the new data a volume that fails over (slow)", () =>
  onSite(async (site) => {
    for (const { docker } of site.nodes) {
      for (const major of [16, 17]) docker.addRegistryImage(`postgres:${major}`);
      docker.programs.set("bash", () => ["sim", "exit", "0"]);
    }
    const write = (major: number) => {
      const db = { image: `postgres:${major}`, restart: "always", volumes: ["data:/var/lib/postgresql/data"] };
      return site.writeCompose({ web: service(), db }, { data: {} });
    };
    await write(16);
    await site.mustRun("deploy --failover");
    await write(17);
    const upgrade = "deploy --allow data:db:version --skip-rehearsal";
    const status = { nodeInfo: { kubeletVersion: "v1.37.0+wherry.0.4.0" } } as never;
    await site.api.client.create(nodeKind, { metadata: { name: "old" }, status });
    expect((await site.run(upgrade)).text).toMatch(/keeps PostgreSQL 16.*node "old" runs 0\.4\.0/s);
    await site.api.client.delete(nodeKind, { name: "old" });

    // A deploy that waits for the standby still notices that its Job is gone.
    const rounds = spyOn(RoundCopier.prototype, "run").mockRejectedValue(new Error("the standby does not answer"));
    const interrupted = site.run(upgrade).finally(() => rounds.mockRestore());
    const jobPod = async () =>
      (await site.api.client.list(podKind)).items.find(
        (pod) => pod.metadata.name.includes("-upgrade-") && isPodReady(pod),
      );
    await site.until("the copy", jobPod);
    await site.sleep(20_000);
    const stoppedMs = site.sim.clock.now();
    await site.api.client.delete(podKind, (await jobPod())?.metadata ?? expect.unreachable());
    expect((await interrupted).text).toMatch(/until the standby has the copy.*stopped from outside/s);
    expect(site.sim.clock.now() - stoppedMs).toBeLessThan(40_000);
    await site.until("the standby", () => site.isArmed());

    // The standby's acknowledgement ends the wait, whose limit is 75 s.
    expect(await site.mustRun(upgrade)).toMatch(/after a stop of [1-5]?\ds/);
    await site.until("the new volume alone", async () => (await site.volumes()).length === 1 && site.isArmed());
    expect((await site.volumes()).map(({ spec }) => spec.claimRef?.name)).toEqual(["data-pg17"]);
    const [holder] = site.running("db");
    if (holder === undefined) throw new Error("the database does not run");
    site.powerOff(holder.node);
    await site.until("the failover", () => site.running("db").length === 1);
  }));
