/** Node benchmarks: startup time, idle memory and disk writes. */
import { statSync } from "node:fs";
import { setTimeout as delay } from "node:timers/promises";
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

/** Measures the time from spawn to the ready line, with an initialised data directory and ten running pods. */
export async function benchStart(runs: number, json: boolean): Promise<void> {
  await withNode(async (node) => {
    await sleepingPods(node, 10);
    const times: number[] = [];
    for (let run = 0; run < runs; run++) {
      await node.stop("SIGTERM");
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

/** A server releases unused memory after a minute of idleness. */
const settlingMs = 90_000;

/** Measures memory, CPU use and bytes written while pods run and the API receives no requests. */
export async function benchIdle(minutes: number, pods: number, json: boolean): Promise<void> {
  await withNode(async (node) => {
    await sleepingPods(node, pods);
    await delay(settlingMs);
    const pids = processesOf(executable, node.directory);
    const used = () => pids.reduce((sum, pid) => sum + cpuSeconds(pid), 0);
    const written = () => pids.reduce((sum, pid) => sum + bytesWritten(pid), 0);
    const [usedBefore, writtenBefore] = [used(), written()];
    await delay(minutes * 60_000);
    const measurements: Measurement[] = [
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
    print("idle", measurements, json);
  });
}
