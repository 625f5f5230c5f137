/** Runs a complete kubelet on a simulated host that is low on resources. */

import { afterEach, expect, test } from "bun:test";
import type { HostSwap } from "../../env/swap_areas.ts";
import { deploymentKind } from "../../kinds/apps/deployment.ts";
import { simHostInfo } from "../../sim/devices/host.ts";
import { TestNode } from "../kubelet.test_support.ts";
import type { NodeSettings } from "../node_settings.ts";
import { defaultEvictionSettings, defaultThresholdFlags } from "./settings.ts";
import { parseThresholds } from "./thresholds.ts";

let node: TestNode;
afterEach(() => node.stop());

/** Sets the host's free memory, regardless of what its containers use. */
function setFreeMemory(mebibytes: number): void {
  const text = `MemTotal: ${simHostInfo.memoryBytes / 1024} kB\nMemFree: ${mebibytes * 1024} kB\nInactive(file): 0 kB\n`;
  node.kernelFiles.contentsByPath.set("/proc/meminfo", text);
}

const startNode = (...pods: readonly PodToCreate[]) => startNodeWith({}, ...pods);
type PodToCreate = readonly [name: string, memoryRequest?: string];

async function startNodeWith(settings: Partial<NodeSettings>, ...pods: readonly PodToCreate[]): Promise<void> {
  node = new TestNode();
  node.settings = { ...node.settings, ...settings };
  setFreeMemory(2000);
  node.start();
  await node.until(() => node.nodeReady(), "a ready node");
  for (const [name, memoryRequest] of pods) {
    const resources = memoryRequest === undefined ? {} : { requests: { memory: memoryRequest } };
    await node.createPod(name, { containers: [{ name: "main", image: "nginx", resources }] });
  }
  await node.until(() => pods.every(([name]) => node.isReady(name)), "ready pods");
}

const thresholds = parseThresholds({ ...defaultThresholdFlags, hard: "memory.available<100Mi" });
const ownMemoryThreshold = { eviction: { ...defaultEvictionSettings, thresholds } };

const nodeCondition = (type: string) => node.nodeObject()?.status.conditions?.find((each) => each.type === type);

test("a memory threshold that the owner has set evicts one pod, and keeps new pods away", async () => {
  await startNodeWith(ownMemoryThreshold, ["greedy", "10Mi"], ["modest", "1Gi"]);
  node.kernelFiles.setUsage("greedy", { cores: 0, memoryBytes: 500 * 2 ** 20 });
  node.kernelFiles.setUsage("modest", { cores: 0, memoryBytes: 900 * 2 ** 20 });
  setFreeMemory(50);
  await node.until(() => node.pod("greedy")?.status.phase === "Failed", "the eviction of the greedy pod");
  // The evicted pod's memory is free again.
  setFreeMemory(550);
  const status = node.pod("greedy")?.status;
  expect(status?.reason).toBe("Evicted");
  expect(status?.message).toBe(
    "The node was low on resource: memory. Threshold quantity: 100Mi, available: 50Mi. " +
      "Container main was using 500Mi, request is 10Mi, has larger consumption of memory. ",
  );
  const disruptionCondition = status?.conditions?.find(({ type }) => type === "DisruptionTarget");
  expect(disruptionCondition).toMatchObject({ status: "True", reason: "TerminationByKubelet" });
  expect(node.events("greedy").some((event) => event.startsWith("Warning Evicted: The node was low"))).toBe(true);
  await node.until(() => nodeCondition("MemoryPressure")?.status === "True", "the condition");
  expect(nodeCondition("MemoryPressure")?.reason).toBe("KubeletHasInsufficientMemory");

  await node.createPod("late", { containers: [{ name: "main", image: "nginx" }] });
  await node.until(() => node.pod("late")?.status.phase === "Failed", "the rejection of a BestEffort pod");
  expect(node.pod("late")?.status.message).toBe("Pod was rejected: The node had condition: [MemoryPressure]. ");

  await node.clock.advance(70_000);
  await node.until(() => nodeCondition("MemoryPressure")?.status === "False", "the condition to clear");
  expect(node.isReady("modest")).toBe(true);
});

test("with the default threshold, low memory evicts no pod, however large", async () => {
  await startNode(["web"], ["database"]);
  node.kernelFiles.setUsage("database", { cores: 0, memoryBytes: 4 * 2 ** 30 });
  setFreeMemory(50);
  await node.clock.advance(60_000);
  expect(nodeCondition("MemoryPressure")?.message).toEndWith("but still admits pods");
  expect([node.isReady("web"), node.isReady("database")]).toEqual([true, true]);
});

test("file cache that the kernel can reclaim causes no memory pressure", async () => {
  await startNode();
  const text = `MemTotal: ${simHostInfo.memoryBytes / 1024} kB\nMemFree: 1 kB\nMemAvailable: 900000 kB\n`;
  node.kernelFiles.contentsByPath.set("/proc/meminfo", text);
  await node.clock.advance(30_000);
  expect(nodeCondition("MemoryPressure")?.status).toBe("False");
});

const containerIdOf = (pod: string) =>
  node.pod(pod)?.status.containerStatuses?.[0]?.containerID?.replace("docker://", "") ?? "";

test("if other files fill the disk, pods keep running and new pods start", async () => {
  await startNode(["web"]);
  const id = containerIdOf("web");
  node.diskStats.usedBytesByPath.set(`/var/lib/containerd/${id}`, 100 * 2 ** 20);
  node.diskStats.stats = { ...node.diskStats.stats, availableBytes: 2 ** 20, freeInodes: node.diskStats.stats.inodes };
  await node.clock.advance(120_000);
  expect(nodeCondition("DiskPressure")?.status).toBe("True");
  await node.createPod("late", { containers: [{ name: "main", image: "nginx" }] });
  await node.until(() => node.isReady("late"), "a new pod");
  expect(node.isReady("web")).toBe(true);
});

const gibibyte = 2 ** 30;
const ownDiskThreshold = {
  eviction: {
    ...defaultEvictionSettings,
    thresholds: parseThresholds({ ...defaultThresholdFlags, hard: "nodefs.available<2Gi" }),
  },
};

test.each<[string, Partial<NodeSettings>, startGiB: number, laterGiB: number, isEvicted: boolean]>([
  ["wrote its files at the start keeps running", {}, 3, 3, false],
  ["goes on growing is evicted", {}, 3, 3.2, true],
  ["has written most of the disk is evicted", {}, 40, 40, true],
  ["holds real space is evicted below the owner's threshold", ownDiskThreshold, 3, 3, true],
])("on a nearly full disk, a pod that %s", async (_, settings, startGiB, laterGiB, isEvicted) => {
  await startNodeWith(settings, ["web"]);
  const layer = `/var/lib/containerd/${containerIdOf("web")}`;
  node.diskStats.stats = { ...node.diskStats.stats, availableBytes: gibibyte };
  for (const size of [startGiB / 2, startGiB, startGiB, startGiB, startGiB, laterGiB]) {
    node.diskStats.usedBytesByPath.set(layer, size * gibibyte);
    await node.clock.advance(40_000);
  }
  expect(node.pod("web")?.status.reason === "Evicted").toBe(isEvicted);
});

test("past logs are deleted before a pod is evicted", async () => {
  await startNodeWith(ownDiskThreshold, ["web"]);
  const { diskStats } = node;
  diskStats.usedBytesByPath.set(`/var/lib/containerd/${containerIdOf("web")}`, 3 * gibibyte);
  diskStats.stats = { ...diskStats.stats, availableBytes: 1.5 * gibibyte };
  node.reclaimLogs = async (bytes) => {
    diskStats.stats = { ...diskStats.stats, availableBytes: diskStats.stats.availableBytes + bytes };
  };
  await node.clock.advance(120_000);
  expect([diskStats.stats.availableBytes, node.isReady("web")]).toEqual([2 * gibibyte, true]);
});

test("a pod that fills the disk gets its grace period, and fails only when it has stopped", async () => {
  await startNode(["web"], ["second"]);
  const uid = await node.createPod("hog", {
    containers: [
      {
        name: "main",
        image: "busybox",
        command: ["sim", "ignore-sigterm"],
        volumeMounts: [{ name: "tmp", mountPath: "/tmp" }],
      },
    ],
    volumes: [{ name: "tmp", emptyDir: {} }],
    terminationGracePeriodSeconds: 120,
  });
  await node.until(() => node.isReady("hog"), "a ready pod");
  const volumes = `/data/kubelet/pods/${uid}/volumes/kubernetes.io~empty-dir`;
  node.diskStats.usedBytesByPath.set(`${volumes}/tmp`, 20 * 2 ** 30);
  node.diskStats.usedBytesByPath.set(`/var/lib/containerd/${containerIdOf("second")}`, 2 ** 30);
  const { stats } = node.diskStats;
  node.diskStats.fileSystem = async () =>
    (await node.files.list(volumes)).length > 0 ? { ...stats, availableBytes: 0 } : stats;
  await node.until(() => node.events("hog").some((event) => event.includes("Evicted")), "the eviction");
  await node.clock.advance(110_000);
  // A controller would replace a failed pod while this one still writes to its volumes.
  expect(node.pod("hog")?.status.phase).toBe("Running");
  await node.until(() => node.pod("hog")?.status.reason === "Evicted", "the end of the grace period");
  await node.until(() => nodeCondition("DiskPressure")?.status === "False", "the freed space", 120_000);
  expect([node.isReady("web"), node.isReady("second")]).toEqual([true, true]);
});

test("an evicted pod's data is removed even if the full disk keeps its phase from being stored", async () => {
  await startNode(["hog"], ["second"]);
  const hogId = containerIdOf("hog");
  node.diskStats.usedBytesByPath.set(`/var/lib/containerd/${hogId}`, 20 * 2 ** 30);
  node.diskStats.usedBytesByPath.set(`/var/lib/containerd/${containerIdOf("second")}`, 2 ** 30);
  const { stats } = node.diskStats;
  const isFull = () => node.docker.containers.has(hogId);
  node.diskStats.fileSystem = async () => (isFull() ? { ...stats, availableBytes: 0 } : stats);
  node.api.intercept = ({ verb }) => {
    if (isFull() && verb !== "get" && verb !== "list") throw new Error("no space left on device");
  };
  await node.until(() => node.pod("hog")?.status.reason === "Evicted", "the stored eviction", 180_000);
  await node.clock.advance(60_000);
  expect(node.pod("hog")?.status.containerStatuses?.[0]?.state?.terminated).toBeDefined();
  expect(node.isReady("second")).toBe(true);
});

test("disk pressure keeps the image of a workload without pods", async () => {
  await startNode();
  for (const name of ["named", "unused"]) {
    node.docker.addRegistryImage(`${name}:1`);
    await node.createPod(name, { containers: [{ name: "main", image: `${name}:1` }] });
    await node.until(() => node.isReady(name), "the pull");
    await node.deletePod(name);
  }
  const labels = { app: "shop" };
  const template = {
    metadata: { labels },
    spec: { containers: [{ name: "main", image: "docker.io/library/named:1" }] },
  };
  const spec = { replicas: 0, selector: { matchLabels: labels }, template };
  await node.client.create(deploymentKind, { metadata: { name: "shop", namespace: "default" }, spec });
  node.diskStats.stats = { ...node.diskStats.stats, availableBytes: 0 };
  await node.clock.advance(120_000);
  const tags = node.docker.images().flatMap((image) => image.tags);
  expect([tags.includes("named:1"), tags.includes("unused:1")]).toEqual([true, false]);
});

test("disk pressure first removes exited containers and unused pulled images", async () => {
  await startNode(["web"]);
  await node.createPod("done", {
    containers: [{ name: "main", image: "busybox", command: ["sim", "exit", "3"] }],
    restartPolicy: "Never",
  });
  await node.until(() => node.pod("done")?.status.phase === "Failed", "the failure of the run-once pod");
  await node.clock.advance(5000);
  const statusBefore = node.pod("done")?.status;
  node.docker.addRegistryImage("tool:1");
  await node.createPod("tool", { containers: [{ name: "main", image: "tool:1" }] });
  await node.until(() => node.isReady("tool"), "the pod whose image is pulled");
  await node.deletePod("tool");
  await node.until(() => node.pod("tool") === undefined, "its deletion");
  const tags = () => node.docker.images().flatMap((image) => image.tags);
  expect(tags()).toContain("tool:1");
  // The disk is full for as long as the image exists.
  const stats = node.diskStats.stats;
  const fullDiskStats = { ...stats, availableBytes: stats.sizeBytes / 100 };
  node.diskStats.fileSystem = async () => (tags().includes("tool:1") ? fullDiskStats : stats);
  await node.until(() => !tags().includes("tool:1"), "the image's removal");
  expect(node.containers().some((container) => container.endsWith("exited"))).toBe(false);
  await node.clock.advance(60_000);
  expect(node.pod("done")?.status).toEqual(statusBefore);
  expect(node.isReady("web")).toBe(true);
  expect(tags()).toEqual(expect.arrayContaining(["busybox:latest", "nginx:latest"]));
  await node.until(() => nodeCondition("DiskPressure")?.status === "True", "the condition");
});

test("a pod is evicted if its emptyDir exceeds its sizeLimit, even if the disk has free space", async () => {
  await startNode();
  const uid = await node.createPod("writer", {
    containers: [{ name: "main", image: "nginx", volumeMounts: [{ name: "cache", mountPath: "/cache" }] }],
    volumes: [{ name: "cache", emptyDir: { sizeLimit: "5Mi" } }],
  });
  await node.until(() => node.isReady("writer"), "a ready pod");
  await node.clock.advance(60_000);
  expect(node.isReady("writer")).toBe(true);
  node.diskStats.usedBytesByPath.set(`/data/kubelet/pods/${uid}/volumes/kubernetes.io~empty-dir/cache`, 6 * 2 ** 20);
  await node.until(() => node.pod("writer")?.status.phase === "Failed", "the eviction");
  expect(node.pod("writer")?.status).toMatchObject({
    reason: "Evicted",
    message: 'Usage of EmptyDir volume "cache" exceeds the limit "5Mi". ',
  });
  expect(node.pod("writer")?.status.conditions?.some(({ type }) => type === "DisruptionTarget")).toBe(false);
});

test("with reserved memory, a pod is evicted when the pods' cgroup is nearly full", async () => {
  const reserved = { cpuMillis: 0, storageBytes: 0, memoryBytes: simHostInfo.memoryBytes - 500 * 2 ** 20 };
  await startNodeWith({ ...ownMemoryThreshold, reserved, maxPods: 1 }, ["greedy"]);
  expect(node.nodeObject()?.status.allocatable).toMatchObject({ memory: "400Mi", pods: "1" });
  await node.createPod("surplus", { containers: [{ name: "main", image: "nginx" }] });
  await node.until(() => node.pod("surplus")?.status.reason === "OutOfpods", "the rejection of the second pod");
  node.kernelFiles.setUsage("greedy", { cores: 0, memoryBytes: 450 * 2 ** 20 });
  node.kernelFiles.contentsByPath.set("/sys/fs/cgroup/wherry.slice/memory.current", String(450 * 2 ** 20));
  node.kernelFiles.contentsByPath.set("/sys/fs/cgroup/wherry.slice/memory.stat", `active_file ${300 * 2 ** 20}\n`);
  await node.clock.advance(30_000);
  expect(node.isReady("greedy")).toBe(true);
  node.kernelFiles.contentsByPath.set("/sys/fs/cgroup/wherry.slice/memory.stat", "active_file 0\n");
  await node.until(() => node.pod("greedy")?.status.reason === "Evicted", "the eviction");
  expect(node.pod("greedy")?.status.message).toContain("available: 50Mi");
});

const limitedPod = {
  containers: [{ name: "main", image: "nginx", resources: { limits: { "ephemeral-storage": "5Mi" } } }],
};

test("a pod is evicted if its writable layer exceeds its limit", async () => {
  await startNode();
  await node.createPod("writer", limitedPod);
  await node.until(() => node.isReady("writer"), "a ready pod");
  const id = node.pod("writer")?.status.containerStatuses?.[0]?.containerID?.replace("docker://", "");
  node.diskStats.usedBytesByPath.set(`/var/lib/containerd/${id}`, 6 * 2 ** 20);
  await node.until(() => node.pod("writer")?.status.reason === "Evicted", "the eviction");
});

test("a pod gets a warning event if its storage usage cannot be measured", async () => {
  await startNode();
  node.diskStats.usedBytes = async () => new Map();
  await node.createPod("writer", limitedPod);
  const warnings = () => node.events("writer").filter((event) => event.startsWith("Warning DiskUsageUnknown"));
  await node.until(() => warnings().length > 0, "the warning");
  expect(warnings()[0]).toContain(
    "cannot measure the writable layer of container main (cannot read /var/lib/containerd/",
  );
  expect(node.isReady("writer")).toBe(true);
});

test("an unmeasurable image file system causes a warning, and a full image file system causes DiskPressure", async () => {
  await startNode(["web"]);
  const { stats } = node.diskStats;
  let imageFsStats: typeof stats | undefined;
  node.diskStats.fileSystem = async (path?: string) =>
    (path === "/var/lib/containerd" ? imageFsStats : stats) as typeof stats;
  const nodeName = node.nodeObject()?.metadata.name ?? "";
  await node.until(() => node.events(nodeName).some((event) => event.includes("InvalidDiskCapacity")), "the warning");
  imageFsStats = { ...stats, availableBytes: 0 };
  await node.until(() => nodeCondition("DiskPressure")?.status === "True", "the condition");
});

test("under memory pressure, a pod is evicted if the attempt to stop an image build never finishes", async () => {
  await startNodeWith(ownMemoryThreshold, ["web", "10Mi"]);
  // Before it evicts a pod, the kubelet calls `reclaimBuilds` to stop any image build that is running on the node.
  node.reclaimBuilds = () => new Promise(() => {});
  node.kernelFiles.setUsage("web", { cores: 0, memoryBytes: 4 * 2 ** 30 });
  setFreeMemory(50);
  await node.clock.advance(30_000);
  expect(node.isReady("web")).toBe(true);
  await node.clock.advance(120_000);
  expect(nodeCondition("MemoryPressure")?.status).toBe("True");
  expect(node.isReady("web")).toBe(false);
});

test("stops an image build instead of evicting a pod, and reports no pressure", async () => {
  await startNode(["web", "10Mi"]);
  const reclaimed: string[] = [];
  node.reclaimBuilds = async (resource) => {
    setFreeMemory(2000);
    return reclaimed.push(resource) > 0;
  };
  setFreeMemory(50);
  await node.clock.advance(30_000);
  expect(reclaimed).toEqual(["memory"]);
  expect(node.isReady("web")).toBe(true);
  expect(nodeCondition("MemoryPressure")?.status).toBe("False");
});

const swapWith = (freeBytes: number) => ({ totalBytes: 4 * gibibyte, freeBytes });

test.each<[string, Partial<NodeSettings>, Partial<HostSwap>, hasPressure: boolean]>([
  ["free swap on disk prevents memory pressure", {}, { disk: swapWith(gibibyte) }, false],
  ["full swap on disk does not", {}, { disk: swapWith(2 ** 20) }, true],
  ["zram does not", {}, { zram: swapWith(gibibyte) }, true],
  ["an owner's threshold ignores swap", ownMemoryThreshold, { disk: swapWith(gibibyte) }, true],
])("with little memory available, %s", async (_, settings, swap, hasPressure) => {
  await startNodeWith(settings);
  node.kernelFiles.setHostMemory({ totalBytes: simHostInfo.memoryBytes, availableBytes: 20 * 2 ** 20, ...swap });
  await node.clock.advance(30_000);
  expect(nodeCondition("MemoryPressure")?.status).toBe(hasPressure ? "True" : "False");
});

test("the summary of the file systems has the whole summary's figures, and measures no pod", async () => {
  await startNode();
  await node.createPod("writer", limitedPod);
  await node.until(() => node.isReady("writer"), "a ready pod");
  const read = async (query: string) => {
    const response = await node.kubelet?.requestHandler.serve("GET", `/stats/summary${query}`);
    return JSON.parse(await new Response(response?.body).text());
  };
  const [part, whole] = await node.clock.complete(Promise.all([read("?only_file_systems=true"), read("")]), 1000);
  expect(part.node.fs.capacityBytes).toBeGreaterThan(0);
  expect(part).toEqual({ node: { fs: whole.node.fs, runtime: { imageFs: whole.node.runtime.imageFs } } });
});
