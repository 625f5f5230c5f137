/**
 * Installs, uses, upgrades and scales a typical application with Helm on three servers, then drains and fails nodes.
 * The chart (test/fixtures/shop) has a web server, PostgreSQL, a queue with a worker, a migration hook, a nightly
 * report, a logging DaemonSet, a PodDisruptionBudget and an autoscaler.
 */
import { afterAll, beforeAll, describe, expect, setDefaultTimeout, test } from "bun:test";
import { join } from "node:path";
import { type Release, stockTool } from "../../scripts/stock_kubectl.ts";
import { eventually } from "./support/command.ts";
import { loadDatabaseImages } from "./support/database_images.ts";
import { DockerInNamespace, TestNetwork } from "./support/docker_in_namespace.ts";
import { programImage } from "./support/program_image.ts";

setDefaultTimeout(400_000);

const chart = join(import.meta.dirname, "..", "fixtures", "shop");
let network: TestNetwork;
const hosts: DockerInNamespace[] = [];
const first = () => {
  const [host] = hosts;
  if (host === undefined) throw new Error("there is no host");
  return host;
};

async function must(tool: "helm" | "kubectl", line: string, release: Release = "v35"): Promise<string> {
  const { code, stdout, stderr } = await first().client(stockTool(tool, release), line.split(" "), {
    timeoutMs: 390_000,
  });
  if (code !== 0) throw new Error(`${tool} ${line} exited with ${code}: ${stderr}${stdout}`);
  return stdout;
}
const kubectl = (line: string) => must("kubectl", line);

/** Requests a path from the shop through its Service, from the first host. */
async function request(path: string): Promise<string> {
  const address = await kubectl("get service shop-web -o jsonpath={.spec.clusterIP}");
  return first().inside("curl", "-sS", "--fail", "--max-time", "20", `http://${address}${path}`);
}

/** Sends requests to the shop until `work` is done. Resolves to the number of requests and their errors. */
async function underLoad(work: () => Promise<unknown>): Promise<{ requestCount: number; failed: string[] }> {
  const address = await kubectl("get service shop-web -o jsonpath={.spec.clusterIP}");
  const failed: string[] = [];
  let [requestCount, done] = [0, false];
  const loop = async () => {
    while (!done) {
      requestCount++;
      await first()
        .inside("curl", "-sS", "--fail", "--max-time", "20", `http://${address}/`)
        .catch((error: unknown) => failed.push(String(error)));
      await Bun.sleep(100);
    }
  };
  const loops = [loop(), loop()];
  try {
    await work();
  } finally {
    done = true;
    await Promise.all(loops);
  }
  return { requestCount, failed };
}

const orders = async () => Number(/^(\d+) orders/.exec(await request("/"))?.[1]);
const order = async (item: string) => {
  const before = await orders();
  await request(`/order?what=${item}`);
  await eventually("the order to be stored", async () => (await orders()) === before + 1, 60_000);
};

beforeAll(async () => {
  await Promise.all([loadDatabaseImages(), programImage("shop_program")]);
  network = await TestNetwork.create("wherry-shop");
  for (const number of [1, 2, 3])
    hosts.push(await DockerInNamespace.create(`wherry-s${number}`, { address: `192.0.2.1${number}`, network }));
  await Promise.all(hosts.map((host) => host.startDocker()));
  for (const host of hosts)
    for (const image of ["busybox:latest", "postgres:test", "redis:test", "wherry-shop-program:latest"])
      await host.importImage(image);
  await first().startNode();
  const { stdout: token } = await first().wherry("token", "create");
  for (const host of hosts.slice(1))
    await host.startNode({ flags: ["--server", "https://192.0.2.11:6443", "--token", token.trim()] });
}, 900_000);

afterAll(async () => {
  await Promise.all(hosts.map((host) => host.destroy()));
  await network?.destroy();
}, 400_000);

describe("an ordinary application", () => {
  test("is installed by Helm 4, which waits until all resources are ready", async () => {
    const installed = await must("helm", `install shop ${chart} --wait --timeout 350s`);
    expect(installed).toContain("STATUS: deployed");
    expect(await kubectl("get job shop-migrate --no-headers")).toContain(" Complete ");
    expect(await kubectl("get pvc data-shop-db-0 --no-headers")).toMatch(/ Bound .* local-path /);
    await order("bread");
  });

  test("runs its nightly job, and its logs are visible to log agents in /var/log/containers", async () => {
    await kubectl("create job --from=cronjob/shop-report now");
    await kubectl("wait --for=condition=complete job/now --timeout=120s");
    expect(await kubectl("logs job/now")).toBe("report: 1 orders\n");
    await eventually("the agent to read the worker's log", async () => {
      const agents = (await kubectl("get pods -l app=shop-logs -o name")).trim().split("\n");
      expect(agents).toHaveLength(3);
      const logs = await Promise.all(agents.map((agent) => kubectl(`exec ${agent} -- ls /var/log/containers`)));
      return logs.join("").includes("_default_shop-");
    });
  });

  test("is upgraded, and a node is drained, without a failed request", async () => {
    const { requestCount, failed } = await underLoad(async () => {
      await must("helm", `upgrade shop ${chart} --set revision=two --wait --timeout 350s`);
      const database = await kubectl("get pod shop-db-0 -o jsonpath={.spec.nodeName}");
      const node = hosts.find(({ name }) => name !== database && name !== first().name)?.name;
      await kubectl(`drain ${node} --ignore-daemonsets --delete-emptydir-data --timeout=300s`);
      await kubectl(`uncordon ${node}`);
    });
    expect(failed).toEqual([]);
    expect(requestCount).toBeGreaterThan(20);
  });

  test("is scaled up under load, and down after it", async () => {
    const replicas = async () => Number(await kubectl("get deployment shop-web -o jsonpath={.spec.replicas}"));
    let busy = true;
    // Each replica requests only 20m, so a part of one CPU is enough load.
    const load = (async () => {
      while (busy)
        await request("/bake?ms=200")
          .catch(() => undefined)
          .then(() => Bun.sleep(300));
    })();
    try {
      await eventually("more replicas", async () => (await replicas()) > 2, 240_000);
    } finally {
      busy = false;
      await load;
    }
    await eventually("the original replica count", async () => (await replicas()) === 2, 300_000);
  });

  test("survives the loss of a node, and keeps its data when the database pod is re-created", async () => {
    const database = await kubectl("get pod shop-db-0 -o jsonpath={.spec.nodeName}");
    const lost = hosts.find(({ name }) => name !== database && name !== first().name);
    if (lost === undefined) throw new Error("every node is needed");
    const before = await orders();
    await lost.stopNode("SIGKILL");
    await network.setLink(lost.name, "down");
    await eventually("the shop without the node", async () => (await orders()) === before, 120_000);
    await order("rope");
    await network.setLink(lost.name, "up");
    await lost.startNode();
    await kubectl("delete pod shop-db-0 --timeout=120s");
    await eventually("the same database", async () => (await orders()) === before + 1, 180_000);
  });

  test("is uninstalled by Helm 3, and keeps its data for the next install", async () => {
    await must("helm", "uninstall shop --wait --timeout 200s", "v30");
    expect(await kubectl("get pvc -o name")).toBe("persistentvolumeclaim/data-shop-db-0\n");
    await must("helm", `install shop ${chart} --wait --timeout 350s`, "v30");
    expect(await orders()).toBe(2);
  });
});
