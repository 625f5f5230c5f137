/** Node benchmarks: startup time, idle memory and disk writes, and pod startup compared with two `docker run`s. */
import { statSync } from "node:fs";
import { setTimeout as delay } from "node:timers/promises";
import Docker from "dockerode";
import { eventually } from "../test/e2e/support/command.ts";
import { executable, NodeUnderTest } from "../test/e2e/support/node_under_test.ts";
import {
  bytesWritten,
  cpuSeconds,
  type Measurement,
  median,
  print,
  processesOf,
  proportionalSetSize,
} from "./stats.ts";

async function withNode(work: (node: NodeUnderTest) => Promise<void>): Promise<void> {
  const node = await NodeUnderTest.start();
  try {
    await work(node);
  } finally {
    await node.destroy();
  }
}

async function sleepingPods(node: NodeUnderTest, count: number): Promise<void> {
  const flags = ["--image=busybox", `--replicas=${count}`];
  await node.mustKubectl(["create", "deployment", "sleepers", ...flags, "--", "sleep", "86400"]);
  await node.mustKubectl(["rollout", "status", "deployment/sleepers", "--timeout=900s"], { timeoutMs: 900_000 });
}

/** From spawn to the ready line, with an initialised data directory and ten pods that run. */
export async function benchStart(runs: number, json: boolean): Promise<void> {
  await withNode(async (node) => {
    await sleepingPods(node, 10);
    const times: number[] = [];
    for (let run = 0; run < runs; run++) {
      await node.end("SIGTERM");
      await node.launch();
      times.push(node.readyMs);
    }
    print(
      "start",
      [
        { name: `spawn to ready line, median of ${runs}`, value: median(times), unit: "ms", against: "target 500" },
        { name: "slowest", value: Math.max(...times), unit: "ms" },
        { name: "size of the executable", value: statSync(executable).size / 1e6, unit: "MB" },
      ],
      json,
    );
  });
}

/** Memory is given back after a minute of rest. */
const settlingMs = 90_000;

/** Memory, processor and bytes written while pods run and nobody asks for anything. */
export async function benchIdle(minutes: number, pods: number, json: boolean): Promise<void> {
  await withNode(async (node) => {
    await sleepingPods(node, pods);
    await delay(settlingMs);
    const pids = processesOf(executable, node.directory);
    const used = () => pids.reduce((sum, pid) => sum + cpuSeconds(pid), 0);
    const written = () => pids.reduce((sum, pid) => sum + bytesWritten(pid), 0);
    const [usedBefore, writtenBefore] = [used(), written()];
    await delay(minutes * 60_000);
    const figures: Measurement[] = [
      {
        name: `memory with ${pods} pods (PSS, without Docker)`,
        value: pids.reduce((sum, pid) => sum + proportionalSetSize(pid), 0) / 1e6,
        unit: "MB",
        against: "target 150 with 10 pods, 200 with 110",
      },
      ...pids.map((pid) => ({ name: `  of which process ${pid}`, value: proportionalSetSize(pid) / 1e6, unit: "MB" })),
      {
        name: "CPU",
        value: ((used() - usedBefore) / (minutes * 60)) * 100,
        unit: "% of a core",
        against: "aim 1",
      },
      { name: `bytes written to the device in ${minutes} min`, value: (written() - writtenBefore) / 1024, unit: "KiB" },
    ];
    print("idle", figures, json);
  });
}

const podsPath = "/api/v1/namespaces/default/pods";

async function startPod(node: NodeUnderTest, name: string): Promise<void> {
  const containers = [{ name: "c", image: "busybox:latest", imagePullPolicy: "Never", command: ["sleep", "3600"] }];
  const spec = { terminationGracePeriodSeconds: 1, containers };
  const created = await node.request(podsPath, {
    method: "POST",
    headers: { "content-type": "application/json" },
    body: JSON.stringify({ apiVersion: "v1", kind: "Pod", metadata: { name }, spec }),
  });
  const { metadata }: { metadata: { resourceVersion: string } } = await created.json();
  await untilReady(node, name, metadata.resourceVersion);
}

/** As many containers as a pod has: one with a network, and one in that network. The latter first, as they are removed. */
async function startPair(docker: Docker): Promise<Docker.Container[]> {
  const sleeper = { Image: "busybox:latest", Cmd: ["sleep", "3600"] };
  const first = await docker.createContainer(sleeper);
  await first.start();
  const second = await docker.createContainer({ ...sleeper, HostConfig: { NetworkMode: `container:${first.id}` } });
  await second.start();
  return [second, first];
}

/** Until the last of `count` is done, all begun at once. */
async function timed<T>(count: number, start: (index: number) => Promise<T>) {
  const from = performance.now();
  const results = await Promise.all(Array.from({ length: count }, (_, index) => start(index)));
  return { ms: performance.now() - from, results };
}

/** From POST until the last is Ready of `atOnce` pods, in turn with as many pairs of containers that the Engine creates and starts. */
export async function benchPods(runs: number, atOnce: number, json: boolean): Promise<void> {
  const docker = new Docker();
  await withNode(async (node) => {
    const pods: number[] = [];
    const plain: number[] = [];
    for (let run = 0; run <= runs; run++) {
      const ours = await timed(atOnce, (index) => startPod(node, `bench-${run}-${index}`));
      await node.mustKubectl(["delete", "pods", "--all"], { timeoutMs: 300_000 });
      await eventually("the pods' containers to be gone", async () => (await node.dockerPs()).length === 0);
      const pairs = await timed(atOnce, () => startPair(docker));
      for (const container of pairs.results.flat()) await container.remove({ force: true });
      // The first round warms caches.
      if (run > 0) {
        pods.push(ours.ms);
        plain.push(pairs.ms);
      }
    }
    print(
      "pods",
      [
        { name: `${atOnce} at once, POST until the last is Ready, median of ${runs}`, value: median(pods), unit: "ms" },
        { name: `${atOnce} times two docker runs, same run`, value: median(plain), unit: "ms" },
        {
          name: "ratio, round by round",
          value: median(pods.map((ms, index) => ms / (plain[index] ?? Number.NaN))),
          unit: "",
          against: "aim 1.0",
        },
      ],
      json,
    );
  });
}

async function untilReady(node: NodeUnderTest, name: string, resourceVersion: string): Promise<void> {
  const query = `watch=true&fieldSelector=metadata.name%3D${name}&resourceVersion=${resourceVersion}`;
  const response = await node.request(`${podsPath}?${query}`);
  let text = "";
  for await (const chunk of response.body ?? []) {
    text += Buffer.from(chunk).toString();
    const lines = text.split("\n");
    text = lines.pop() ?? "";
    for (const line of lines) {
      const event: { object: { status: { conditions?: { type: string; status: string }[] } } } = JSON.parse(line);
      if (event.object.status.conditions?.some(({ type, status }) => type === "Ready" && status === "True")) return;
    }
  }
  throw new Error(`The watch closed before ${name} became Ready`);
}
