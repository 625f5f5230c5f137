import { describe, expect, test } from "bun:test";
import type { Pod } from "../../kinds/core/pod.ts";
import type { Observed } from "../../kinds/kind.ts";
import { assessPressure, blocksNewPods, noPressure } from "./pressure.ts";
import { type Candidate, evictionGraceSeconds, evictionMessage, rankForEviction } from "./ranking.ts";
import { thresholdsFromFlags } from "./settings.ts";
import { storageLimitViolation } from "./storage_limits.ts";
import { type Observations, parseThresholds } from "./thresholds.ts";

const mebibyte = 2 ** 20;
const emptyFlags = { hard: "", soft: "", softGracePeriod: "", minimumReclaim: "" };
const withAvailableMebibytes = (available: number): Observations => ({
  "memory.available": { available: available * mebibyte, capacity: 1000 * mebibyte },
});

describe("node pressure", () => {
  test("a hard threshold triggers eviction immediately, and its condition lasts for the transition period", () => {
    const thresholds = parseThresholds({ ...emptyFlags, hard: "memory.available<100Mi" });
    const belowThreshold = assessPressure(thresholds, withAvailableMebibytes(99), noPressure, 0, 300_000);
    expect(belowThreshold.conditions).toEqual(["MemoryPressure"]);
    expect(belowThreshold.shortages[0]?.threshold.signal).toBe("memory.available");
    const recovered = assessPressure(thresholds, withAvailableMebibytes(100), belowThreshold.state, 10_000, 300_000);
    expect(recovered.conditions).toEqual(["MemoryPressure"]);
    expect(recovered.shortages[0]).toBeUndefined();
    expect(
      assessPressure(thresholds, withAvailableMebibytes(100), recovered.state, 300_001, 300_000).conditions,
    ).toEqual([]);
  });

  test("a soft threshold starts eviction after its grace period, and eviction continues until the minimum reclaim is reached", () => {
    const soft = { soft: "memory.available<20%", softGracePeriod: "memory.available=1m30s" };
    const thresholds = parseThresholds({ ...emptyFlags, ...soft, minimumReclaim: "memory.available=100Mi" });
    const first = assessPressure(thresholds, withAvailableMebibytes(150), noPressure, 0, 0);
    expect(first.shortages[0]).toBeUndefined();
    expect(first.conditions).toEqual(["MemoryPressure"]);
    const brieflyRecovered = assessPressure(thresholds, withAvailableMebibytes(250), first.state, 60_000, 0);
    expect(
      assessPressure(thresholds, withAvailableMebibytes(150), brieflyRecovered.state, 90_000, 0).shortages[0],
    ).toBeUndefined();
    const afterGracePeriod = assessPressure(thresholds, withAvailableMebibytes(150), first.state, 90_000, 0);
    expect(afterGracePeriod.shortages[0]).toBeDefined();
    const partlyReclaimed = assessPressure(thresholds, withAvailableMebibytes(250), afterGracePeriod.state, 100_000, 0);
    expect(partlyReclaimed.shortages[0]).toBeDefined();
    expect(
      assessPressure(thresholds, withAvailableMebibytes(300), partlyReclaimed.state, 110_000, 0).shortages[0],
    ).toBeUndefined();
  });

  test("memory pressure is handled before disk pressure", () => {
    const thresholds = parseThresholds({ ...emptyFlags, hard: "nodefs.available<10%,memory.available<100Mi" });
    const lowMemoryAndDisk = { ...withAvailableMebibytes(1), "nodefs.available": { available: 0, capacity: 100 } };
    const { conditions, shortages } = assessPressure(thresholds, lowMemoryAndDisk, noPressure, 0, 0);
    expect(conditions.toSorted()).toEqual(["DiskPressure", "MemoryPressure"]);
    expect(shortages[0]?.threshold.signal).toBe("memory.available");
  });

  test("thresholds with invalid syntax are rejected with the kubelet's messages", () => {
    const parseWith = (flags: Partial<typeof emptyFlags>) => () => parseThresholds({ ...emptyFlags, ...flags });
    expect(parseWith({ hard: "memory<1Gi" })).toThrow("unsupported eviction signal memory");
    expect(parseWith({ hard: "memory.available<-1" })).toThrow("must be positive");
    expect(parseWith({ soft: "memory.available<1Gi" })).toThrow(
      "grace period must be specified for the soft eviction threshold memory.available",
    );
  });
});

test.each([
  ["the default on a small disk", undefined, 1e9, 0.14e9, true],
  ["the default on a large disk", undefined, 2e12, 3e9, false],
  ["the default on a large, full disk", undefined, 2e12, 2e9, true],
  ["the owner's percentage on a large disk", "imagefs.available<15%", 2e12, 290e9, true],
])("disk pressure with %s", (_, hard, capacity, available, expected) => {
  const thresholds = thresholdsFromFlags({ ...emptyFlags, hard });
  const { conditions } = assessPressure(thresholds, { "imagefs.available": { available, capacity } }, noPressure, 0, 0);
  expect(conditions.includes("DiskPressure")).toBe(expected);
  expect(blocksNewPods("DiskPressure", thresholds)).toBe(hard !== undefined);
});

test.each([
  ["nodefs.available", 0, undefined, 30],
  ["memory.available", 0, undefined, 1],
  ["memory.available", 1000, undefined, 30],
  ["nodefs.available", 1000, 5, 5],
] as const)("the grace period for %s after %d ms, with the maximum %p, is %d s", (signal, graceMs, max, expected) => {
  const threshold = { signal, minAvailable: { quantity: 1 }, graceMs };
  expect(evictionGraceSeconds(candidate("web", 0).pod, threshold, max)).toBe(expected);
});

function candidate(name: string, usedMebibytes: number, requested?: string, priority = 0, processes = 1): Candidate {
  const resources = requested === undefined ? {} : { requests: { memory: requested, "ephemeral-storage": requested } };
  const pod: Observed<Pod> = {
    apiVersion: "v1",
    kind: "Pod",
    metadata: {
      name,
      namespace: "default",
      uid: name,
      resourceVersion: "1",
      creationTimestamp: "2026-01-01T00:00:00Z",
    },
    spec: { containers: [{ name: "main", resources }], priority },
    status: {},
  };
  const used = new Map([["main", usedMebibytes * mebibyte]]);
  return { pod, memoryBytesByContainer: used, diskBytesByContainer: used, volumeBytes: 0, processes };
}
const namesOf = (candidates: readonly Candidate[]) => candidates.map(({ pod }) => pod.metadata.name);

test("pods are ranked by whether they exceed their request, then by priority, then by excess usage", () => {
  const candidates = [
    candidate("modest", 500, "600Mi"),
    candidate("vital", 300, "100Mi", 1000),
    candidate("greedy", 300, "100Mi"),
    candidate("small", 50),
    candidate("system", 900, undefined, 2_000_000_000),
  ];
  expect(namesOf(rankForEviction(candidates, "memory"))).toEqual(["greedy", "small", "vital", "modest"]);
  expect(namesOf(rankForEviction(candidates, "ephemeral-storage"))).toEqual(["greedy", "small", "vital", "modest"]);
  const pidCandidates = [candidate("one", 1, undefined, 0, 1), candidate("many", 1, undefined, 0, 900)];
  expect(namesOf(rankForEviction(pidCandidates, "pids"))).toEqual(["many", "one"]);
});

test("the eviction message names the resource, and the containers that exceeded their request", () => {
  const [threshold] = parseThresholds({ ...emptyFlags, hard: "memory.available<10%" });
  if (threshold === undefined) throw new Error("no threshold was parsed");
  const observation = { available: 50 * mebibyte, capacity: 1000 * mebibyte };
  expect(evictionMessage(candidate("greedy", 300, "100Mi"), threshold, observation)).toBe(
    "The node was low on resource: memory. Threshold quantity: 100Mi, available: 50Mi. " +
      "Container main was using 300Mi, request is 100Mi, has larger consumption of memory. ",
  );
  expect(evictionMessage(candidate("modest", 1, "100Mi"), threshold, observation)).toEndWith("available: 50Mi. ");
});

test("storage limits are checked in the order volume, pod, container", () => {
  const { pod } = candidate("writer", 0);
  const [container = { name: "main" }] = pod.spec.containers;
  const limits = { "ephemeral-storage": "10Mi" };
  const spec = {
    ...pod.spec,
    containers: [
      { ...container, resources: { limits } },
      { name: "side", resources: { limits } },
    ],
    volumes: [{ name: "cache", emptyDir: { sizeLimit: "5Mi" } }],
  };
  const evictionMessageFor = (layerMebibytes: number, volumeMebibytes: number) =>
    storageLimitViolation(
      { ...pod, spec },
      {
        problems: [],
        layers: new Map([["main", layerMebibytes * mebibyte]]),
        logs: new Map(),
        volumes: new Map([["cache", volumeMebibytes * mebibyte]]),
      },
    )?.message;
  expect(evictionMessageFor(30, 6)).toBe('Usage of EmptyDir volume "cache" exceeds the limit "5Mi". ');
  expect(evictionMessageFor(17, 4)).toBe(
    "Pod ephemeral local storage usage exceeds the total limit of containers 20Mi. ",
  );
  expect(evictionMessageFor(15, 4)).toBe('Container main exceeded its local ephemeral storage limit "10Mi". ');
  expect(evictionMessageFor(10, 5)).toBeUndefined();
});

test("a fork is evicted first, even if it stays within its request", () => {
  const { pod, ...usage } = candidate("fork", 1, "100Mi");
  const fork = { ...usage, pod: { ...pod, metadata: { ...pod.metadata, labels: { "wherry.io/fork-of": "shop" } } } };
  for (const resource of ["memory", "ephemeral-storage", "pids"] as const)
    expect(namesOf(rankForEviction([candidate("greedy", 300, "100Mi", 0, 9), fork], resource))).toEqual([
      "fork",
      "greedy",
    ]);
});
