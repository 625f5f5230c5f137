import { expect, test } from "bun:test";
import type { Event } from "../../kinds/core/event_versions.ts";
import { VirtualClock } from "../../sim/clock.ts";
import type { ObservedContainer } from "../container/runtime.ts";
import { type FaultReporterOptions, reportFaults } from "./fault_reporter.ts";

function start(version: 1 | 2 = 2) {
  const clock = new VirtualClock();
  const stop = new AbortController();
  const host = {
    kills: 3,
    hostKills: 5,
    reads: 0,
    availableBytes: 1e9,
    messages: [] as string[],
    events: [] as Event[],
  };
  const pod = { namespace: "shop", name: "web-1", uid: "u" };
  const container = { id: "c", name: "web", pod, state: "running", createdAtMs: 0 } as ObservedContainer;
  const create = async (_kind: unknown, event: Event) => {
    if (host.availableBytes === 0) throw new Error("the store cannot write");
    return host.events.push(event);
  };
  const counterFile = version === 1 ? "memory.oom_control" : "memory.events";
  const options: FaultReporterOptions = {
    clock,
    nodeName: "n1",
    dataDir: "/data",
    dockerRootDir: async () => undefined,
    containers: () => [container],
    client: { create: create as unknown as FaultReporterOptions["client"]["create"] },
    events: { report: (_subject, _type, _reason, message) => host.messages.push(message) },
    cgroups: {
      version,
      readContainerFile: (_id, _of, file) => {
        host.reads++;
        return file === counterFile ? `oom_kill ${host.kills}\n` : "";
      },
    },
    kernelFiles: { read: () => `pgfault 1\noom_kill ${host.hostKills}\n` },
    disks: { fileSystem: async () => ({ ...host, sizeBytes: 1e10, freeBytes: 0, inodes: 0, freeInodes: 0 }) },
  };
  void reportFaults(options, stop.signal);
  return { clock, host, [Symbol.dispose]: () => stop.abort() };
}

test.each([1, 2] as const)(
  "with cgroup v%d, a killed process is reported once, and earlier ones are not",
  async (v) => {
    using node = start(v);
    await node.clock.advance(30_000);
    node.host.hostKills++;
    node.host.kills++;
    await node.clock.advance(30_000);
    expect(node.host.messages).toEqual(["a process of the container web was killed for lack of memory"]);
  },
);

test("the containers are not read while the host has no new kill, and one that counts it late is reported", async () => {
  using node = start();
  await node.clock.advance(35_000);
  const { reads } = node.host;
  await node.clock.advance(60_000);
  expect(node.host.reads).toBe(reads);
  node.host.hostKills++;
  await node.clock.advance(10_000);
  node.host.kills++;
  await node.clock.advance(10_000);
  expect(node.host.messages).toHaveLength(1);
});

test("a disk that was too full for the store is reported afterwards, with its period", async () => {
  using node = start();
  node.host.availableBytes = 0;
  await node.clock.advance(65_000);
  node.host.availableBytes = 1e9;
  await node.clock.advance(600_000);
  const lengthsMs = node.host.events.map(
    (one) => Date.parse(`${one.lastTimestamp}`) - Date.parse(`${one.firstTimestamp}`),
  );
  expect(lengthsMs).toHaveLength(1);
  expect(lengthsMs[0]).toBeWithin(50_000, 66_000);
});
