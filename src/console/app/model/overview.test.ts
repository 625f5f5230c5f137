import { expect, test } from "bun:test";
import type { Source } from "../../../apps/sources/definition/source.ts";
import { composeProjectLabel } from "../../../wherry_api/deploy/compose_label.ts";
import type { App } from "./apps.ts";
import { headlineOf, nextStepOf, type OverviewInput, overviewFindings } from "./overview.ts";

const emptyLists = { nodes: [], leases: [], pods: [], claims: [], services: [], certificates: [] };
const healthy: OverviewInput = {
  snapshot: { ...emptyLists, nowMs: 0, servers: undefined, backups: { problem: undefined } },
  apps: [],
  objects: { services: [], ingresses: [] },
  closedRoutes: [],
  sources: [],
  lazyFindings: { drills: [], continuousBackups: [], memoryWaits: [] },
  forecast: undefined,
};
const app = (name: string, state: string, project?: string) =>
  ({
    typeName: "statefulset",
    namespace: "shop",
    name,
    metadata: { labels: project && { [composeProjectLabel]: project } },
    services: [],
    domainChecks: [],
    ownStatus: { reachabilityCauses: [], state, reason: "it crashed" },
    status: { reachabilityCauses: [], state, reason: "it crashed" },
  }) as unknown as App;
/** Returns the problems (findings) on the overview page, each as [severity, ID, route of the linked console page]. */
const findingsFor = (input: Partial<OverviewInput>) =>
  overviewFindings({ ...healthy, ...input }).map((one) => [one.severity, one.id, nextStepOf(one)?.route.join(" ")]);

test("an app that is down is a high-severity finding and is listed first", () => {
  expect(findingsFor({ apps: [app("db", "healthy")] })).toEqual([]);
  expect(findingsFor({ apps: [app("cache", "degraded"), app("db", "down")] })).toEqual([
    ["high", "AppDown", "app shop statefulset db"],
    ["medium", "AppDegraded", "app shop statefulset cache"],
  ]);
});

test("an app with several failing services is named once, and leads to its own page", () => {
  const apps = [app("cache", "degraded", "shop"), app("db", "down", "shop"), app("web", "healthy", "shop")];
  expect(findingsFor({ apps })).toEqual([["high", "AppDown", "project shop shop"]]);
  expect(overviewFindings({ ...healthy, apps })[0]?.finding).toBe("shop/db is down: it crashed. Also failing: cache");
});

test("a missing backup is a finding only once there is an app or a volume", () => {
  const snapshot = { ...healthy.snapshot, backups: "none" } as const;
  const noBackup = [["high", "NoBackup", "data backups"]];
  expect(findingsFor({ snapshot })).toEqual([]);
  expect(findingsFor({ snapshot, apps: [app("db", "healthy")] })).toEqual(noBackup);
  expect(findingsFor({ snapshot, apps: undefined })).toEqual(noBackup);
});

test("an app that is down in a fork is not a finding", () => {
  const namespaces = [{ metadata: { name: "shop", labels: { "wherry.io/fork-of": "store" } } }] as never;
  const snapshot = { ...healthy.snapshot, backupObjects: { namespaces } };
  expect(findingsFor({ snapshot, apps: [app("db", "down")] })).toEqual([]);
});

test("a disk that will be full within two hours is a high-severity finding, even with only 15 minutes of samples", () => {
  const disk = {
    path: "/",
    sizeBytes: 100e9,
    availableBytes: 50e9,
    inodes: 0,
    freeInodes: 0,
    growthBytesPerDay: 900e9,
  };
  const counters = { ownWrittenBytes: 0, machineWrittenBytes: 0, revision: 1, nowMs: 0, clockAheadMs: 0 };
  // `watchedMinutes` is how long the node has been collecting samples.
  const nodes = [{ name: "n1", watchedMinutes: 15, disks: [disk], ...counters }];
  expect(findingsFor({ forecast: { nodes } })).toEqual([["high", "DiskFills", undefined]]);
});

test("Ingresses that return 503 (closed routes) and node storage problems are reported, as in `wherry doctor`", () => {
  const closedRoutes = [{ namespace: "shop", name: "web", services: [], message: "returns 503" }];
  const nodeStorage = [{ node: "n1", kept: [], poolSpace: { totalBytes: 100, freeBytes: 1 } }];
  const apps = [app("db", "healthy")];
  expect(findingsFor({ apps, closedRoutes, snapshot: { ...healthy.snapshot, nodeStorage, backups: "none" } })).toEqual([
    ["high", "RouteClosed", "object networking.k8s.io/v1 ingresses shop web"],
    ["high", "NoBackup", "data backups"],
    ["high", "PoolNearlyFull", undefined],
  ]);
});

test("a failing Git source is a warning that links to the source", () => {
  const source = { name: "shop", status: { error: { message: "not found" }, drift: [] } } as unknown as Source;
  expect(findingsFor({ sources: [source] })).toEqual([["medium", "SourceFails", "sources shop"]]);
});

test("a long finding is split into a headline and details, and object names are not capitalised", () => {
  const detail = " x".repeat(50);
  expect(headlineOf({ finding: `the Ingress shop is closed:${detail}` })).toEqual([
    "The Ingress shop is closed:",
    detail.trim(),
  ]);
  expect(headlineOf({ finding: "shop/web is down: no pods" })).toEqual(["shop/web is down: no pods"]);
});

test("a second server that has ended the built-in backups does not make the missing backup less severe", () => {
  // Safe cast: the finding only counts the members.
  const servers = { members: [{ name: "n1" }, { name: "n2" }] } as never;
  const severityWith = (builtInBackups: OverviewInput["snapshot"]["builtInBackups"]) =>
    overviewFindings({
      ...healthy,
      apps: [app("db", "healthy")],
      snapshot: { ...healthy.snapshot, servers, builtInBackups, backups: "none" },
    }).find(({ id }) => id === "NoBackup")?.severity;
  expect(severityWith({ to: "/var/lib/wherry-backups", obstacle: "the cluster has several servers" })).toBe("high");
  expect(severityWith(undefined)).toBe("medium");
});

test("the apps are not said to lack a backup while the first built-in one runs", () => {
  const textWith = (running?: string) =>
    overviewFindings({
      ...healthy,
      apps: [app("db", "healthy")],
      snapshot: { ...healthy.snapshot, builtInBackups: { to: "/backups", running }, backups: "none" },
    }).find(({ id }) => id === "NoBackup")?.finding;
  expect(textWith()).toBe("Your apps are not backed up");
  expect(textWith("2027-01-01T00:00:00Z")).toMatch(/^no backup is off this server: .* the first is running$/);
});

test("a failed release that the server reports leads to the app's releases", () => {
  const texts = { finding: "", risk: "", command: "", autoFixable: false };
  const releases = [{ id: "ReleaseRolledBack", about: "shop/web", severity: "medium", ...texts } as const];
  const serverFindings = { accessControl: [], releases, passwordChanges: [], updates: [], failovers: [], relay: [] };
  expect(findingsFor({ serverFindings })).toEqual([["medium", "ReleaseRolledBack", "project shop web releases"]]);
});
