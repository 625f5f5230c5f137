import { expect, test } from "bun:test";
import { type Applications, applicationFindings } from "./application_findings.ts";

const atHour = (hour: number) => `2026-12-19T0${hour}:00:00Z`;
const metadata = <T extends object>(name: string, more?: T) => ({ namespace: "shop", name, uid: name, ...more });
const deployment = (name: string, replicas: number, readyReplicas?: number) => ({
  metadata: metadata(name),
  spec: { replicas, selector: { matchLabels: { app: name } } },
  status: { readyReplicas },
});
const job = (name: string, hour: number, type: "Failed" | "Complete", owner?: string) => ({
  metadata: metadata(name, {
    creationTimestamp: atHour(hour),
    ownerReferences: owner === undefined ? [] : [{ kind: "CronJob", name: owner, controller: true }],
  }),
  status: { conditions: [{ type, status: "True", message: "it failed too often" }] },
});
const crashingPod = {
  metadata: metadata("web-1", { labels: { app: "web" }, ownerReferences: [{ kind: "ReplicaSet", controller: true }] }),
  spec: { containers: [{ name: "app" }] },
  status: {
    phase: "Running",
    containerStatuses: [
      { name: "app", ready: false, restartCount: 4, state: { waiting: { reason: "CrashLoopBackOff" } } },
    ],
  },
};

function findingsFor(objects: object) {
  const emptyLists = { deployments: [], statefulSets: [], daemonSets: [], jobs: [], pods: [] };
  // Safe cast: no other fields are read.
  return applicationFindings({ ...emptyLists, ...objects } as unknown as Applications);
}

test("an application gets a single finding even if several of its pods fail", () => {
  const deployments = [
    deployment("web", 2),
    deployment("db", 3, 2),
    deployment("healthy", 1, 1),
    deployment("scaled-down", 0),
  ];
  const findings = findingsFor({ deployments, pods: [crashingPod, crashingPod] });
  expect(findings.map(({ id, about, severity }) => [id, about, severity])).toEqual([
    ["AppDown", "shop/web", "high"],
    ["AppDegraded", "shop/db", "medium"],
  ]);
  expect(findings[0]?.finding).toBe("shop/web is down: 0 of 2 pods ready: CrashLoopBackOff");
  expect(findings[0]?.command).toBe("wherry why deployment/web -n shop");
});

test("a pod without a controller gets its own finding", () => {
  const unownedMetadata = metadata("web-1");
  const succeededPod = { ...crashingPod, metadata: unownedMetadata, status: { phase: "Succeeded" } };
  const findings = findingsFor({ pods: [{ ...crashingPod, metadata: unownedMetadata }, succeededPod] });
  expect(findings.map(({ id, about }) => [id, about])).toEqual([["PodDown", "shop/web-1"]]);
});

test("a CronJob is reported only if its newest finished Job failed", () => {
  const failed = job("night-1", 1, "Failed", "night");
  expect(findingsFor({ jobs: [failed] }).map(({ about, command }) => [about, command])).toEqual([
    ["shop/night", "wherry why job/night-1 -n shop"],
  ]);
  expect(findingsFor({ jobs: [failed, job("night-2", 2, "Complete", "night")] })).toEqual([]);
  expect(findingsFor({ jobs: [job("once", 1, "Failed"), job("other", 2, "Complete")] })).toHaveLength(1);
});
