/** Tests builds during which the disk fills or the leader dies. */
import { expect, spyOn, test } from "bun:test";
import { sleep } from "../../env/clock.ts";
import { nodeUnreachableError } from "../../server/rpc/node_link.ts";
import { runWherry } from "../command_line.ts";
import { SimPodFiles } from "../devices/host.ts";
import { fetchMembers, startThreeServers } from "../fleet.ts";
import { loadLazyModules } from "../lazy_modules.test_support.ts";
import { simulationTimeoutMs } from "../limits.test_support.ts";
import { simulate } from "../simulation.ts";
import { composeFile, projectDir, scenario, service } from "./shop.test_support.ts";

const Dockerfile = "FROM scratch\nRUN sleep 20";

scenario("a build that fills the disk is stopped and cleaned up while the app keeps running", async (shop, cluster) => {
  const { builder, diskStats, files, config } = cluster.node;
  const caches = () => files.list(`${config.dataDir}/build-cache`);
  await shop.deploy(composeFile(service("web")));
  const before = await shop.containerIds();
  await cluster.writeProjectFiles(projectDir, { Dockerfile });
  diskStats.fileSystem = async () =>
    builder.builds.length > 0 && (await caches()).length > 0
      ? { ...diskStats.stats, availableBytes: 0 }
      : diskStats.stats;
  expect((await shop.run("build .")).stderr).toMatch(/error: the disk of the node \S+ is nearly full/);
  await cluster.sleep(60_000);
  expect([builder.hasBuilder, await caches(), await shop.containerIds()]).toEqual([false, [], before]);
});

test(
  "a build finishes although the leader dies meanwhile, and the other servers get the images in use",
  async () => {
    await loadLazyModules();
    await simulate(1, async (sim) => {
      const { clock } = sim;
      const [leader, second, third] = await startThreeServers(sim);
      if (!leader || !second || !third) throw new Error("expected three nodes");
      expect((await fetchMembers(second, sim)).members.find(({ isLeader }) => isLeader)?.name).toBe("n1");
      const directory = { path: "/shop", files: new SimPodFiles() };
      await directory.files.writeFile("/shop/Dockerfile", Buffer.from(Dockerfile), 0o644);
      const wherry = (line: string) => runWherry(sim, second, line.split(" "), { directory });
      await clock.complete(wherry("label node n3 node-role.kubernetes.io/build="), 60_000);
      const build = wherry("build");
      await clock.runUntil(() => third.builder.builds.length > 0, 60_000);
      leader.kill();
      const { code, stdout, stderr } = await clock.complete(build, 120_000);
      expect(code, stderr).toBe(0);
      third.docker.addImage("private:1");
      const onThird = { deploy: { placement: { constraints: ["node.hostname == n3"] } } };
      const services = { web: { image: stdout.trim(), ...onThird }, db: { image: "private:1", ...onThird } };
      await directory.files.writeFile("/shop/compose.yaml", Buffer.from(JSON.stringify({ services })), 0o644);
      const load = spyOn(second.docker, "addImage").mockImplementation(() => {
        throw new Error("no space left");
      });
      expect(await clock.complete(wherry("compose up -d"), 120_000)).toMatchObject({ code: 0 });
      const status = async () => (await clock.complete(wherry("status"), 60_000)).stdout;
      await clock.runUntil(() => load.mock.calls.length > 1, 120_000);
      expect(await status()).toMatch(/n2 cannot get a copy of the image private:1: .*no space left/);
      // A server that only restarts has no such problem.
      load.mockClear().mockImplementation(() => {
        throw nodeUnreachableError("n2", "connection refused");
      });
      await clock.runUntil(() => load.mock.calls.length > 2, 300_000);
      expect(await status()).not.toContain("cannot get a copy");
      load.mockRestore();
      await clock.complete(leader.start(), 60_000);
      const needed = [stdout.trim(), third.docker.image("private:1")?.id ?? ""];
      const hasAll = () => [leader, second].every(({ docker }) => needed.every((name) => docker.image(name)));
      await clock.runUntil(hasAll, 120_000);
      expect([hasAll(), second.docker.image("private:1")]).toEqual([true, undefined]);
      expect(third.builder.hasBuilder).toBe(false);
      await clock.complete(sleep(clock, 2000), 60_000);
      expect(await status()).not.toContain("cannot get a copy");
    });
  },
  simulationTimeoutMs,
);
