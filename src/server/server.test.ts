import { expect, test } from "bun:test";
import { describeError } from "../env/log.ts";
import { apiServiceKind } from "../kinds/apiregistration/api_service.ts";
import { podKind } from "../kinds/core/pod.ts";
import { nodeMetricsKind } from "../kinds/metrics/usage.ts";
import { clusterRoleKind } from "../kinds/rbac/cluster_role.ts";
import { SimulatedNode } from "../sim/node.ts";
import { type Simulation, simulate } from "../sim/simulation.ts";

async function boot(sim: Simulation) {
  const { clock } = sim;
  const node = new SimulatedNode(sim);
  const start = async () => {
    await clock.complete(node.start(), 10_000, "the API");
    await clock.complete(node.server.ready, 60_000, "the node's readiness");
  };
  await start();
  return { node, clock, start };
}

test("a node stops in time although the container runtime hangs, and works after a restart", () =>
  simulate(11, async (sim) => {
    const { node, clock, start } = await boot(sim);
    const { client } = node;
    const podRef = { namespace: "default", name: "web" };
    // Make every create call hang for an hour.
    node.docker.setFailureRate("create", 1, "Unavailable", 3_600_000);
    await clock.complete(
      client.create(podKind, { metadata: podRef, spec: { containers: [{ name: "nginx", image: "nginx:1" }] } }),
      1000,
    );
    await clock.advance(5000);
    await clock.complete(node.stop(), 12_000, "the shutdown of a node whose container runtime hangs");
    node.docker.setFailureRate("create", 0);
    await start();
    const isRunning = async () => (await client.get(podKind, podRef)).status.phase === "Running";
    for (let tries = 0; tries < 100 && !(await clock.complete(isRunning(), 1000)); tries++) await clock.advance(200);
    expect(await clock.complete(isRunning(), 1000)).toBe(true);
    await clock.complete(node.stop(), 12_000);
  }));

test("the directory with the pods' files and Secrets has mode 0700", () =>
  simulate(12, async (sim) => {
    const { node } = await boot(sim);
    expect(node.files.directories.get("/var/lib/wherry/kubelet/pods")).toBe(0o700);
  }));

test("a server does not create a new cluster if its data directory has lost its store", () =>
  simulate(14, async (sim) => {
    const node = new SimulatedNode(sim);
    await sim.clock.complete(node.disk.makeDirectory("/var/lib/wherry"), 1000);
    const uid = new TextEncoder().encode("uid\n");
    await sim.clock.complete(node.disk.writeFileAtomic("/var/lib/wherry/cluster-uid", uid), 1000);
    const outcome = node.start().then(
      () => "started",
      (error: unknown) => String(error),
    );
    expect(await sim.clock.complete(outcome, 30_000)).toContain("belongs to a cluster but contains no store");
    expect(await sim.clock.complete(node.disk.exists("/var/lib/wherry/store"), 1000)).toBe(false);
  }));

test("a node restarts on a full disk, and serves reads", () =>
  simulate(13, async (sim) => {
    const { node, clock, start } = await boot(sim);
    await clock.complete(node.stop(), 12_000);
    node.disk.capacityBytes = 0;
    await start();
    expect(
      await clock.complete(
        node.client.get(podKind, { namespace: "default", name: "none" }).catch((error) => error.code),
        1000,
      ),
    ).toBe(404);
  }));

test("edits to the node's kubeconfig survive a restart, unless they change the server URL", () =>
  simulate(15, async (sim) => {
    const { node, clock, start } = await boot(sim);
    const path = "/var/lib/wherry/kubeconfig.yaml";
    const read = async () => new TextDecoder().decode(await clock.complete(node.disk.readFile(path), 1000));
    const write = (text: string) =>
      clock.complete(node.disk.writeFileAtomic(path, new TextEncoder().encode(text)), 1000);
    const original = await read();
    const edited = original.replace("    user: wherry\n", "    user: wherry\n    namespace: harbour\n");
    expect(edited).not.toBe(original);
    await write(edited);
    await clock.complete(node.stop(), 12_000);
    await start();
    expect(await read()).toBe(edited);
    await clock.complete(node.stop(), 12_000);
    await write(edited.replace(/https:[^"]+/, "https://127.0.0.1:1"));
    await start();
    expect(await read()).toBe(original);
  }));

test("an APIService replaces the built-in metrics.k8s.io until it is deleted", () =>
  simulate(15, async (sim) => {
    const { node, clock } = await boot(sim);
    const { client } = node;
    const listMetrics = async () => {
      const list = client.list(nodeMetricsKind).then(
        () => "served",
        (error: unknown) => describeError(error),
      );
      return clock.complete(list, 10_000);
    };
    const waitForListResult = async (wanted: string) => {
      for (let tries = 0; tries < 50 && !(await listMetrics()).includes(wanted); tries++) await clock.advance(100);
      expect(await listMetrics()).toContain(wanted);
    };
    await waitForListResult("served");
    const metadata = { name: "v1beta1.metrics.k8s.io" };
    const service = { namespace: "kube-system", name: "metrics-server" };
    const spec = {
      group: "metrics.k8s.io",
      version: "v1beta1",
      groupPriorityMinimum: 100,
      versionPriority: 100,
      service,
    };
    await clock.complete(client.create(apiServiceKind, { metadata, spec }), 5000);
    await waitForListResult('services "metrics-server" not found');
    await clock.complete(client.delete(apiServiceKind, metadata), 5000);
    await waitForListResult("served");
    await clock.complete(node.stop(), 12_000);
  }));

test("the view role can read pod metrics", () =>
  simulate(16, async (sim) => {
    const { node, clock } = await boot(sim);
    const rules = async () => (await node.client.get(clusterRoleKind, { name: "view" })).rules ?? [];
    const mayRead = async () => (await rules()).some(({ apiGroups }) => apiGroups?.includes("metrics.k8s.io"));
    for (let tries = 0; tries < 50 && !(await clock.complete(mayRead(), 1000)); tries++) await clock.advance(100);
    expect(await clock.complete(mayRead(), 1000)).toBe(true);
    await clock.complete(node.stop(), 12_000);
  }));
