/** Runs a Compose project "shop" on a simulated server that has the built-in backups. */
import { test } from "bun:test";
import { manifestFileName } from "../../../data/backup/names.ts";
import { loadLazyModules } from "../../lazy_modules.test_support.ts";
import { simulationTimeoutMs } from "../../limits.test_support.ts";
import { simulate } from "../../simulation.ts";
import { SimCluster } from "../../workloads/deploys/sim_cluster.ts";
import { projectDir, Shop, service } from "../shop.test_support.ts";

export const directory = "/var/lib/wherry-backups";

export const builtInScenario = (title: string, work: (shop: Shop, cluster: SimCluster) => Promise<void>) =>
  test(
    title,
    async () => {
      await loadLazyModules();
      await simulate(1, async (sim) => {
        const cluster = new SimCluster(sim, ["--built-in-backups", "on"]);
        cluster.node.files.mountPoints = ["/mnt/backups"];
        const running = cluster.start().then(() => work(new Shop(cluster), cluster));
        await sim.clock.complete(running, 3_600_000);
      });
    },
    simulationTimeoutMs,
  );

/** Deploys the service web with the volume data, and returns the command's output. */
export async function deployWeb(shop: Shop, fields: object = {}, others: object = {}): Promise<string> {
  const services = { ...service("web", { volumes: ["data:/data"], ...fields }), ...others };
  const text = JSON.stringify({ name: "shop", services, volumes: { data: {}, large: {} } });
  await shop.cluster.writeProjectFiles(projectDir, { "compose.yaml": text });
  return shop.mustRun("deploy");
}

export async function web({ cluster }: Shop) {
  const container = (await cluster.containers("shop")).find(({ environment }) => environment.SERVICE === "web");
  if (container === undefined) throw new Error("expected a container of web");
  return container;
}

export const archives = async ({ cluster }: Shop, path = directory): Promise<string[]> =>
  (await cluster.node.hostDisk.list(path)).filter((name) => name.endsWith(".age"));

/** Calls `start`, and holds the next backup to /mnt/backups when it has saved its data. The result lets it finish. */
export async function pauseBeforeManifest({ cluster }: Shop, start: () => Promise<unknown>): Promise<() => void> {
  const { disk } = cluster.node.backups;
  const rename = disk.rename.bind(disk);
  const reached = Promise.withResolvers<void>();
  const released = Promise.withResolvers<void>();
  disk.rename = async (from, to) => {
    if (to.endsWith(manifestFileName(""))) {
      reached.resolve();
      await released.promise;
    }
    return rename(from, to);
  };
  await start();
  await reached.promise;
  return released.resolve;
}
