/** Hosts shut down under an app with failover. The site's writer fails a test if any write is lost. */
import { expect, setDefaultTimeout, test } from "bun:test";
import { validatingAdmissionPolicyKind } from "../../../kinds/admissionregistration/validating_admission_policy.ts";
import { validatingAdmissionPolicyBindingKind } from "../../../kinds/admissionregistration/validating_admission_policy_binding.ts";
import { jobKind } from "../../../kinds/batch/job.ts";
import { nodeKind } from "../../../kinds/core/node.ts";
import { replicaRecordOf, shutdownAnnotation, syncWritesAnnotation } from "../../../kinds/storage/replicated.ts";
import { createAgent } from "../../fleet.ts";
import { simulationTimeoutMs } from "../../limits.test_support.ts";
import type { SimulatedNode } from "../../node.ts";
import { onSite, runsAll, type Site, service, withVolume } from "../failover/site.test_support.ts";

setDefaultTimeout(simulationTimeoutMs);
const longTest = runsAll ? test : () => {};

/** Deploys the app on n1, which is also the leader. */
async function deploy(site: Site, db: object = {}) {
  await site.writeCompose({ db: withVolume("data", db), web: service() }, { data: {} });
  await site.only(site.nodes[0], () => site.mustRun("deploy --host web=shop.example.com"));
  await site.mustRun("deploy --failover");
  return rolesOf(site);
}

const recordOf = async (site: Site) => (await site.volumes()).map(replicaRecordOf)[0];

/** Waits until the app could fail over. */
async function rolesOf(site: Site) {
  await site.until("failover", () => site.isArmed());
  const record = await recordOf(site);
  const rank = ({ name }: SimulatedNode) => [record?.standby, record?.holder].indexOf(name);
  const [third, standby, holder] = site.nodes.toSorted((a, b) => rank(a) - rank(b));
  return { holder, standby, third } as Record<"holder" | "standby" | "third", SimulatedNode>;
}

/** Shuts the host down. Returns how long visitors of the other servers were held or got errors, and the total time. */
async function shutDown(site: Site, host: SimulatedNode) {
  const times = { heldMs: 0, downMs: 0, totalMs: 0 };
  const done = site.shutDown(host);
  const answers = (node: SimulatedNode) =>
    node.proxy.state?.http?.listeners
      .flatMap(({ hosts }) => hosts.flatMap(({ routes }) => routes.flatMap(({ backends }) => backends)))
      .some(({ endpoints }) => endpoints.some(({ address, port }) => node.proxy.statusAt(address, port) === 200));
  for (let afterMs = 0; afterMs < 2000; await site.sleep(50)) {
    const open = site.nodes.filter((node) => node !== host && node.isUp && !node.proxy.state?.http?.heldServices);
    if (open.length === 0) times.heldMs += 50;
    else if (site.running("db").length === 0 || !open.every(answers)) times.downMs += 50;
    if (host.isPowered) times.totalMs += 50;
    else afterMs += 50;
  }
  await done;
  return times;
}

async function cordonOf(site: Site, { name }: SimulatedNode) {
  const { metadata, spec } = await site.api.client.get(nodeKind, { name });
  return spec.unschedulable ? (metadata.annotations?.[shutdownAnnotation] ? "shutdown" : "owner") : undefined;
}
const containersOf = (site: Site) => site.running().map(({ id }) => id);

test("each server reboots in turn without a failed request, and a restart of Wherry moves nothing", () =>
  onSite(async (site) => {
    const { holder } = await deploy(site);
    const containers = containersOf(site);
    await holder.stop();
    await holder.start();
    await site.sleep(2000);
    expect(containersOf(site)).toEqual(containers);

    holder.proxy.heldRequests = 1;
    void site.sleep(8000).then(() => Object.assign(holder.proxy, { heldRequests: 0 }));
    for (const role of ["holder", "standby", "third"] as const) {
      const host = (await rolesOf(site))[role];
      const { heldMs, downMs, totalMs } = await shutDown(site, host);
      expect(downMs, role).toBe(0);
      expect(totalMs, role).toBeLessThan(10_000);
      if (role === "holder") {
        expect(heldMs).toBeWithin(50, 6000);
        expect(totalMs).toBeGreaterThan(5000);
        expect(await cordonOf(site, host)).toBe("shutdown");
        expect(await recordOf(site)).toMatchObject({ promotion: { kind: "switchover" } });
      }
      await site.untilWriting("db");
      await site.powerOn();
      await site.until("the uncordon", async () => (await cordonOf(site, host)) === undefined, 5000);
    }
  }));

for (const role of ["holder", "standby"] as const)
  for (const downMs of [0, 5000, 14_000])
    (role === "holder" && downMs === 14_000 ? test : longTest)(
      `an app fails over as soon as it is armed after its ${role} has rebooted in ${downMs} ms`,
      () =>
        onSite(async (site) => {
          await site.shutDown((await deploy(site))[role]);
          await site.sleep(downMs);
          await site.powerOn();
          site.powerOff((await rolesOf(site)).holder);
          site.mayLoseWrites = true;
          await site.sleep(60_000);
          const { state, reason, promotion } = (await recordOf(site)) ?? {};
          expect(promotion?.kind, `${state}: ${reason}`).toBe("automatic");
          await site.untilWriting("db");
        }),
    );

const orders = [
  ["third", "standby", "holder"],
  ["holder", "standby", "third"],
  ["holder", "third", "standby"],
  ["standby", "holder", "third"],
  ["standby", "third", "holder"],
  ["third", "holder", "standby"],
] as const;
const stops = runsAll ? [0, 300, 3000, 60_000].flatMap((gapMs) => orders.map((order) => [order, gapMs] as const)) : [];

test.each([[orders[0], 0] as const, ...stops.slice(1)])(
  "servers that shut down as %j, %d ms apart, come back with everything, also if the last to stop starts last",
  (order, gapMs) =>
    onSite(async (site) => {
      const roles = await deploy(site);
      const startMs = site.sim.clock.monotonicMs();
      const shutDownAt = (role: (typeof order)[number], index: number) =>
        site.sleep(index * gapMs).then(() => site.shutDown(roles[role]));
      await Promise.all(order.map(shutDownAt));
      expect(site.sim.clock.monotonicMs() - startMs).toBeLessThan(2 * gapMs + 45_000);
      const exitCodes = site.nodes.flatMap(({ docker }) => [...docker.containers.values()].map((one) => one.exitCode));
      expect(exitCodes, "a container got no SIGTERM").not.toContain(137);
      await site.sleep(120_000);
      await site.powerOn(roles[order[0]], roles[order[1]]);
      await site.sleep(60_000);
      await site.powerOn();
      expect(await site.untilWriting("db")).toBeLessThan(20_000);
      await rolesOf(site);
    }),
);

longTest("the drain waits for a standby that is ready 10 s later, and an owner's cordon stays", () =>
  onSite(async (site) => {
    const { holder, standby } = await deploy(site);
    await site.mustRun(`cordon ${holder.name}`);
    await site.shutDown(standby);
    void site.sleep(10_000).then(() => site.powerOn(standby));
    // The holder and the third server are the quorum, so the holder must outlast the standby's start.
    expect(await shutDown(site, holder)).toMatchObject({ downMs: 0 });
    expect(site.running("db")).toMatchObject([{ node: { name: standby.name } }]);
    await site.powerOn();
    await site.sleep(5000);
    expect(await cordonOf(site, holder)).toBe("owner");

    await site.mustRun(`uncordon ${holder.name}`);
    await site.shutDown(holder);
    await site.mustRun(`cordon ${holder.name}`);
    await site.powerOn();
    await site.sleep(5000);
    expect(await cordonOf(site, holder)).toBe("owner");
  }),
);

longTest("an app whose standby cannot take it yet is stopped, and fails over later without loss", () =>
  onSite(async (site) => {
    const { holder, standby } = await deploy(site);
    await site.mustRun(`cordon ${standby.name}`);
    expect((await shutDown(site, holder)).totalMs).toBeWithin(20_000, 35_000);
    expect(await recordOf(site)).toMatchObject({ holder: holder.name, armed: true });
    await site.mustRun(`uncordon ${standby.name}`);
    await site.untilWriting("db");
  }),
);

for (const [seconds, isComplete] of [
  [50, true],
  [200, false],
] as const)
  longTest(
    `a last copy that takes ${seconds} s ${isComplete ? "lets the app fail over" : "leaves the volume, and says so"}`,
    () =>
      onSite(async (site) => {
        const { holder, standby } = await deploy(site);
        const { pool } = standby;
        const receive = pool.receive.bind(pool);
        const arrival = Promise.withResolvers<void>();
        pool.receive = (...args) => arrival.promise.then(() => receive(...args));
        await site.until("a late copy", async () => (await recordOf(site))?.state === "Behind");
        void site.sleep(seconds * 1000).then(arrival.resolve);
        expect((await shutDown(site, holder)).totalMs).toBeLessThan(81_000);
        expect(site.sim.trace.lines.join().includes("waits for this node")).toBe(!isComplete);
        await site.sleep(60_000);
        expect((await recordOf(site))?.holder).toBe((isComplete ? standby : holder).name);
        if (!isComplete) await site.powerOn();
        await site.untilWriting("db");
      }),
  );

longTest("a service that ignores SIGTERM gets its grace period, but cannot delay the exit beyond 70 s", () =>
  onSite(async (site) => {
    const command = "sim ignore-sigterm listen 0.0.0.0:3000 200 sleep 86400000";
    await site.writeCompose({ db: withVolume("data", { command, stop_grace_period: "5m" }) }, { data: {} });
    await site.mustRun("deploy --failover");
    const { holder } = await rolesOf(site);
    // Docker then waits for another 10 s.
    expect((await shutDown(site, holder)).totalMs).toBeWithin(70_000, 81_000);
    await site.sleep(90_000);
    expect(await recordOf(site)).toMatchObject({ holder: holder.name, armed: false });
    await site.powerOn();
    await site.untilWriting("db");
  }),
);

for (const [outcome, command] of Object.entries({
  finishes: "sim sleep 12000 exit 0",
  "is stopped": "sim ignore-sigterm sleep 86400000",
}))
  longTest(`a job that shares the volume ${outcome} before the visitors are held`, () =>
    onSite(async (site) => {
      const { holder } = await deploy(site);
      const claimName = (await site.volumes())[0]?.spec.claimRef?.name ?? "";
      const volumeMounts = [{ name: "data", mountPath: "/report" }];
      const containers = [{ name: "report", image: "nginx:1", command: command.split(" "), volumeMounts }];
      const spec = {
        restartPolicy: "Never",
        containers,
        volumes: [{ name: "data", persistentVolumeClaim: { claimName } }],
      };
      const metadata = { namespace: "shop", name: "report" };
      const labels = { "compose.wherry.io/project": "shop" };
      await site.api.client.create(jobKind, {
        metadata,
        spec: { backoffLimit: 0, template: { metadata: { labels }, spec } },
      });
      await site.until("the job", () => site.running("report").length > 0);
      const { heldMs, downMs } = await shutDown(site, holder);
      expect([heldMs < 6000, downMs]).toEqual([true, 0]);
      expect((await site.api.client.get(jobKind, metadata)).status.succeeded === 1).toBe(outcome === "finishes");
    }),
  );

longTest("the drain goes on if the deletion of a pod is refused for a while", () =>
  onSite(async (site) => {
    const { holder, standby } = await deploy(site);
    const { client } = site.api;
    const metadata = { name: "keep-pods" };
    const resourceRules = [{ apiGroups: [""], apiVersions: ["v1"], operations: ["DELETE"], resources: ["pods"] }];
    const spec = { matchConstraints: { resourceRules }, validations: [{ expression: "false" }] };
    await client.create(validatingAdmissionPolicyKind, { metadata, spec });
    const binding = { policyName: metadata.name, validationActions: ["Deny"] };
    await client.create(validatingAdmissionPolicyBindingKind, { metadata, spec: binding });
    await site.sleep(2000);
    const shutdown = site.shutDown(holder);
    await site.sleep(10_000);
    expect(holder.isUp).toBe(true);
    await client.delete(validatingAdmissionPolicyBindingKind, metadata);
    await shutdown;
    expect(await recordOf(site)).toMatchObject({ holder: standby.name, promotion: { kind: "switchover" } });
  }),
);

for (const afterMs of [0, 300, 600, 900, 1200, 1600, 2200])
  longTest(`a power cut ${afterMs} ms after the disarming loses no write`, () =>
    onSite(async (site) => {
      const { holder } = await deploy(site);
      const shutdown = site.shutDown(holder);
      await site.until("the disarming", async () => !(await site.isArmed()));
      await site.sleep(afterMs);
      site.powerOff(holder);
      await shutdown;
      await site.sleep(60_000);
      await site.powerOn();
      await site.untilWriting("db");
      await rolesOf(site);
    }),
  );

longTest("an agent's services without data move, and its next start uncordons it", () =>
  onSite(async (site) => {
    const [n1] = site.nodes;
    const agent = await createAgent(site.sim, n1, 1, { flags: ["--disable", "dns"] });
    await agent.start();
    await agent.server.ready;
    await site.mustRun("cordon a1");
    await deploy(site);
    await site.mustRun("uncordon a1");
    await site.only(agent, () => site.mustRun("delete pod -n shop -l app.kubernetes.io/name=web"));
    await site.sleep(10_000);
    expect(site.running("web")).toEqual([]);
    expect(await shutDown(site, agent)).toMatchObject({ downMs: 0 });
    expect(site.running("web")).toHaveLength(1);
    expect(await cordonOf(site, agent)).toBe("shutdown");
    await site.powerOn();
    await site.until("the uncordon", async () => (await cordonOf(site, agent)) === undefined, 5000);
  }),
);

longTest("with synchronous writes, a server and an agent confirm writes while the standby and the holder reboot", () =>
  onSite(async (site) => {
    const agent = await createAgent(site.sim, site.nodes[0], 1, { flags: ["--disable", "dns"] });
    await agent.start();
    await agent.server.ready;
    await site.mustRun("cordon a1");
    await deploy(site);
    await site.mustRun(`annotate -n shop services,deployments --all ${syncWritesAnnotation}=true`);
    for (const role of ["standby", "holder"] as const) {
      await site.until("the sync", async () => (await recordOf(site))?.inSync);
      const { third, [role]: host } = await rolesOf(site);
      const { clock } = site.sim;
      const waits: Promise<number>[] = [];
      const confirm = async ({ proxy }: SimulatedNode, startMs = clock.monotonicMs()) =>
        (await proxy.confirm("shop/web", startMs)) ? clock.monotonicMs() - startMs : Number.POSITIVE_INFINITY;
      void site.shutDown(host);
      for (let afterMs = 0; afterMs < 3000; afterMs += host.isPowered ? 0 : 250) {
        waits.push(confirm(third), confirm(agent));
        await site.sleep(250);
      }
      const waitsMs = await Promise.all(waits);
      expect(Math.min(...waitsMs), role).toBeGreaterThan(0);
      expect(Math.max(...waitsMs), role).toBeLessThan(4000);
      await site.powerOn();
    }
  }),
);
