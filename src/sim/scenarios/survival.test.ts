/** Tests that `wherry status` promises an app's survival only if every part of it would survive. */
import { expect, setDefaultTimeout, test } from "bun:test";
import type { SurvivalReport } from "../../wherry_api/cluster/survival.ts";
import { failoverAnnotation } from "../../wherry_api/deploy/failover.ts";
import { loadLazyModules } from "../lazy_modules.test_support.ts";
import { simulationTimeoutMs } from "../limits.test_support.ts";
import type { SimulatedNode } from "../node.ts";
import { simulate } from "../simulation.ts";
import { automaticFailover, powerOff, runDatabaseScenario } from "./database.test_support.ts";
import { boot, claim, composeLabels, workload } from "./volume_recovery/cluster.test_support.ts";

setDefaultTimeout(simulationTimeoutMs);

/** The lines of the section, without its title. */
const sectionOf = (status: string) =>
  (/^Survival: +(.*\n(?: .*\n)*)/m.exec(status)?.[1] ?? "").split("\n").flatMap((line) => line.trim() || []);

test("a service, a domain and the quorum are each needed, and one line says that nothing is missing", async () => {
  await loadLazyModules();
  await runDatabaseScenario(automaticFailover, async ({ holder, third, wherry, wait }) => {
    const promise = "default: a failover loses the last seconds of writes";
    const section = async (...command: string[]) => {
      if (command.length > 0) expect(await wherry(...command)).toMatchObject({ code: 0 });
      await wait(command.length > 0 ? 3000 : 0);
      const lines = sectionOf((await wherry("status")).stdout);
      expect(lines).toContain(promise);
      return lines.filter((line) => line !== promise);
    };
    const survives = "default survives the loss of any one server";
    expect(await section()).toEqual([survives]);

    expect(await section("create", "deployment", "web", "--image=nginx:1")).toEqual([
      "default may not survive the loss of a server",
      expect.stringMatching(/^default: web would not move from n\d within a minute$/),
      "run two replicas, on different servers",
    ]);
    expect(await section("scale", "deployment", "web", "--replicas=3")).toEqual([survives]);

    const domain = "www.example.com";
    expect(await section("expose", "web", "--port=80", "--host", domain)).toEqual([
      `${survives}, if ${domain} leads to a server that is up`,
    ]);
    const withRecords = (...addresses: string[]) => {
      third.dnsRecords.set(domain, addresses);
      return section();
    };
    expect(await withRecords("192.0.2.1", "2001:db8::7")).toContain(`default: DNS names only n1 for ${domain}`);
    expect(await withRecords("203.0.113.9")).toEqual([`${survives}, if 203.0.113.9 leads to a server that is up`]);
    expect(await withRecords("192.0.2.1", "192.0.2.3")).toEqual([survives]);

    const toleration = {
      key: "node.kubernetes.io/unreachable",
      operator: "Exists",
      effect: "NoExecute",
      tolerationSeconds: 20,
    };
    const patchWeb = (spec: object) =>
      section("patch", "deployment", "web", "-p", JSON.stringify({ spec: { replicas: 1, template: { spec } } }));
    await patchWeb({ tolerations: [toleration], nodeSelector: { "kubernetes.io/hostname": third.name } });
    expect((await section())[1]).toContain("deployment/web cannot run on node n1");
    await patchWeb({ nodeSelector: null });
    expect(await section()).toEqual([survives]);

    powerOff(holder);
    await wait(15_000);
    expect(await section()).toEqual([
      "default may not survive the loss of a server",
      "the cluster cannot lose another server while it lacks n1",
      "start it, or replace it",
    ]);
  });
});

test("a volume without automatic failover is named", () =>
  runDatabaseScenario({}, async ({ wherry }) => {
    expect(sectionOf((await wherry("status")).stdout)[1]).toBe(
      "default: the data in data and wal fails over only by hand",
    );
  }));

test("local data is named with the command that protects it, and does not change the exit code", () =>
  simulate(1, async (sim) => {
    const { installAndWrite, wherry, clock } = await boot(sim, 3);
    await installAndWrite("rows", claim("data"), workload(["data", "srv"], { labels: composeLabels }));
    await clock.advance(2000);
    const { survival }: { survival: SurvivalReport } = JSON.parse(await wherry("status -o json"));
    const problem = "the data in /opt/shop/srv and data is only on n1";
    const gaps = [{ part: "data", problem, remedy: "wherry deploy --name shop --failover -n default" }] as const;
    expect(survival).toEqual({
      gaps: [],
      apps: [{ namespace: "default", name: "shop", promise: "manual", survives: false, gaps, conditions: [] }],
    });
  }));

test("a service without data needs its app's failover, and its built image on another server", () =>
  simulate(1, async (sim) => {
    const { nodes, apply, wherry, clock } = await boot(sim, 3);
    const [first, ...others] = nodes as [SimulatedNode, ...SimulatedNode[]];
    const image = `wherry.invalid/default/web:${"a".repeat(32)}`;
    for (const { docker } of nodes) docker.addImage(image);
    for (const { name } of others) await wherry(`cordon ${name}`);
    await apply(workload([], { labels: composeLabels, spec: { containers: [{ name: "web", image }] } }));
    await clock.advance(5000);
    for (const { name } of others) await wherry(`uncordon ${name}`);
    expect(sectionOf(await wherry("status"))[1]).toBe(
      `default/shop: db would not move from ${first.name} within a minute`,
    );
    await wherry(`annotate deployment db ${failoverAnnotation}=true`);
    expect(sectionOf(await wherry("status"))).toEqual(["default/shop survives the loss of any one server"]);
    for (const { docker } of others) docker.removeImage(image);
    expect(sectionOf(await wherry("status"))[1]).toBe(`default/shop: only ${first.name} has the image of db`);
  }));

test("a single server says nothing about it", () =>
  simulate(1, async (sim) => {
    const { installAndWrite, wherry } = await boot(sim, 1);
    await installAndWrite("rows", claim("data"), workload(["data"]));
    expect(await wherry("status")).not.toContain("Survival");
  }));
