/** `stop`, `start` and `restart` when they are repeated, when a service fails, and beside a deploy. */
import { expect } from "bun:test";
import { deployPath } from "../../deploy/route/protocol.ts";
import { checkout, composeFile, type Shop, scenario, service } from "./shop.test_support.ts";

const project = { namespace: "shop", project: "shop" };
const running = async ({ cluster }: Shop) =>
  (await cluster.containers("shop")).map(({ environment }) => environment.SERVICE).sort();

for (const [kind, more] of [
  ["Deployment", {}],
  ["DaemonSet", { deploy: { mode: "global" } }],
  ["Job", { restart: "no" }],
] as const)
  scenario(`a second stop waits for the pod of a ${kind}, and -t shortens the wait`, async (shop, cluster) => {
    const db = service("db", { command: "sim deaf", stop_grace_period: "90s", ...more });
    await cluster.checkOut(checkout, composeFile(db));
    const note = () => shop.must(`get ${kind.toLowerCase()} db -n shop -o jsonpath={.metadata.annotations}`);
    for (const [stop, isShortened] of [
      [() => shop.must("compose stop"), false],
      [() => cluster.post(`${deployPath}/stop`, project), false],
      [() => shop.must("compose stop -t 0"), true],
    ] as const) {
      await shop.must("compose up -d");
      await cluster.wherry(checkout, ["compose", "stop"], 10_000);
      const [before, startMs] = [await note(), cluster.nowMs()];
      expect(await running(shop)).toEqual(["db"]);
      await stop();
      expect([await running(shop), cluster.nowMs() - startMs < 30_000]).toEqual([[], isShortened]);
      expect(await note()).toBe(before);
    }
  });

scenario("a service that cannot start holds back only its dependents, which are named", async (shop, cluster) => {
  const after = (name: string) => ({ depends_on: [name] });
  const healthy = [service("db"), service("web", after("db")), service("proxy", after("web"))];
  const broken = [service("extra"), service("report", after("extra")), service("mail", after("report"))];
  await cluster.checkOut(checkout, composeFile(...healthy, ...broken));
  await shop.must("compose up -d");
  await shop.must("set image deployment/extra extra=nothing:1 -n shop");
  const failing = async (line: string) => {
    const { code, stderr } = await shop.run(line);
    expect(code).toBe(1);
    return stderr;
  };
  for (const start of [
    () => failing("compose restart -t 1"),
    () => shop.must("compose stop").then(() => failing("compose start")),
    () => shop.must("compose stop").then(() => cluster.post(`${deployPath}/start`, project)),
  ]) {
    const output = await start();
    await cluster.sleep(5000);
    expect(await running(shop)).toEqual(["db", "proxy", "web"]);
    expect(output).toContain("report was not started because extra");
    expect(output).toContain("These services are still stopped: mail, report");
  }
});
