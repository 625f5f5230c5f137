import { describe, expect, test } from "bun:test";
import { type Responder, wherry } from "../../cluster.test_support.ts";

const server = (name: string, connected: boolean) => ({
  id: name,
  name,
  role: "voter",
  peerAddresses: ["192.0.2.7:2380"],
  isLeader: false,
  connected,
});
const members = { members: [server("a", true), server("b", false), server("c", false)], tolerates: 0 };

describe("status", () => {
  test("lists the unreachable members if there is no quorum", async () => {
    const respond: Responder = ({ path }) => {
      if (path === "/version") return { gitVersion: "v1.35.0" };
      if (path.startsWith("/readyz")) return new Response("ok");
      if (path === "/wherry/v1/members") return { ...members, hasQuorum: false };
      return undefined;
    };
    const { code, out, requests } = await wherry(["status"], { respond });
    expect(code).toBe(1);
    expect(out).toContain("1 of 3 voting members connected: no quorum");
    expect(out).toMatch(/^Unreachable: +b, c$/m);
    expect(out).toMatch(/^Next step: +start the unreachable members/m);
    expect(out).toMatch(/^Last resort: +.*"wherry up --recover majority"\n +to continue .*writes may be lost$/m);
    expect(requests.map(({ path }) => path).filter((path) => path.startsWith("/api"))).toEqual([
      "/api/v1/persistentvolumes?resourceVersion=0",
    ]);
  });
});

test("status prints partial results if objects cannot be read", async () => {
  const respond: Responder = ({ path }) => {
    if (path === "/version") return { gitVersion: "v1.35.0" };
    if (path.startsWith("/readyz")) return new Response("ok");
    if (path === "/wherry/v1/members") return { ...members, hasQuorum: true };
    const unavailable = { kind: "Status", status: "Failure", code: 503, message: "There is no leader" };
    return Response.json(unavailable, { status: 503 });
  };
  const { code, out } = await wherry(["status"], { respond });
  expect(code).toBe(1);
  expect(out).toMatch(/^Version: +v1.35.0$/m);
  expect(out).toMatch(/^Objects: +cannot be read: There is no leader$/m);
});

test("status counts a pod as ready by its condition, not by its phase", async () => {
  const pod = (name: string, phase: string, ready: "True" | "False") => ({
    metadata: { name, uid: name, namespace: "default", creationTimestamp: "2026-01-01T00:00:00Z" },
    spec: { containers: [] },
    status: { phase, conditions: [{ type: "Ready", status: ready }] },
  });
  const respond: Responder = ({ path }) => {
    if (path === "/version") return { gitVersion: "v1.35.0" };
    if (path.startsWith("/readyz")) return new Response("ok");
    if (path.startsWith("/api/v1/pods?"))
      return {
        items: [
          pod("healthy", "Running", "True"),
          pod("crashing", "Running", "False"),
          pod("done", "Succeeded", "False"),
        ],
      };
    if (path.startsWith("/api/v1/services?"))
      return { items: [{ metadata: { name: "kubernetes", namespace: "default" }, spec: {} }] };
    return path.startsWith("/api") ? { items: [] } : undefined;
  };
  const { out } = await wherry(["status"], { respond });
  expect(out).toMatch(/^Pods: +1 ready, 1 completed, 1 not ready$/m);
  expect(out).toMatch(/^Workloads: +0 deployments, 1 service$/m);
});

test("status reports a node's network problem", async () => {
  const conditions = [
    { type: "Ready", status: "True" },
    { type: "NetworkProblem", status: "True", message: "a firewall drops" },
  ];
  const node = {
    metadata: { name: "boat", creationTimestamp: "2026-01-01T00:00:00Z" },
    spec: {},
    status: { conditions },
  };
  const respond: Responder = ({ path }) => {
    if (path === "/version") return { gitVersion: "v1.35.0" };
    if (path.startsWith("/readyz")) return new Response("ok");
    return path.startsWith("/api") ? { items: path.startsWith("/api/v1/nodes") ? [node] : [] } : undefined;
  };
  const { code, out } = await wherry(["status"], { respond });
  expect(code).toBe(1);
  expect(out).toMatch(/^Network of boat: +a firewall drops$/m);
});

test("status reports the cause of a failed readiness check", async () => {
  const respond: Responder = ({ path }) => {
    if (path === "/version") return { gitVersion: "v1.35.0" };
    if (path === "/readyz")
      return new Response("[+]ping ok\n[-]etcd failed: reason withheld\nreadyz check failed\n", { status: 500 });
    if (path === "/readyz/etcd") return new Response("internal server error: no space left\n", { status: 500 });
    return path === "/wherry/v1/members" ? { ...members, hasQuorum: false } : undefined;
  };
  expect((await wherry(["status"], { respond })).out).toMatch(/^API: +not ready: no space left$/m);
});

test.each([
  [500, "not ready: the cluster cannot write"],
  [403, "ready"],
  [404, "ready"],
])("if the write check responds with %d, the API is %s", async (status, expected) => {
  const respond: Responder = ({ path }) => {
    if (path === "/version") return { gitVersion: "v1.35.0" };
    if (path === "/readyz") return new Response("ok");
    if (path === "/readyz/write") return new Response("internal server error: the cluster cannot write\n", { status });
    return path.startsWith("/api") ? { items: [] } : undefined;
  };
  expect((await wherry(["status"], { respond })).out).toMatch(new RegExp(`^API: +${expected}$`, "m"));
});

test("member list rejects an unsupported output format", async () => {
  const { code, err } = await wherry(["member", "list", "-o", "yaml"]);
  expect(code).toBe(2);
  expect(err).toContain('--output "yaml" must be json');
});

test("member remove reports the server's error even if the members cannot be listed", async () => {
  const conflict = { kind: "Status", status: "Failure", code: 409, message: "removed by etcdctl" };
  const respond: Responder = ({ method }) =>
    method === "DELETE" ? Response.json(conflict, { status: 409 }) : undefined;
  const { code, err } = await wherry(["member", "remove", "b"], { respond });
  expect([code, err]).toEqual([1, expect.stringContaining("removed by etcdctl")]);
});

test("status exits with 1 if a scheduled backup failed", async () => {
  // The backup state: `set` is when the schedule was set, `to` is its destination, and `due` is the time of the next
  // backup.
  const data = {
    set: "2026-11-23T03:00:00Z",
    to: "/backups",
    due: "2026-11-23T03:00:00Z",
    problem: "on n1: disk full",
  };
  const respond: Responder = ({ path }) => {
    if (path === "/version") return { gitVersion: "v1.35.0" };
    if (path.startsWith("/readyz")) return new Response("ok");
    if (path === "/api/v1/namespaces/kube-system/configmaps/wherry-backup") return { metadata: {}, data };
    return path.startsWith("/api") ? { items: [] } : undefined;
  };
  const { code, out } = await wherry(["status"], { respond });
  expect(code).toBe(1);
  expect(out).toMatch(/^Backups: +FAILED, no backup has succeeded yet: on n1: disk full$/m);
});

describe("status with a volume", () => {
  const created = "2026-01-01T00:00:00Z";
  const node = {
    metadata: { name: "boat", creationTimestamp: created },
    spec: {},
    status: { conditions: [{ type: "Ready", status: "True" }] },
  };
  const clusterWithVolume =
    (annotations: object, schedule?: object): Responder =>
    ({ path }) => {
      const volume = {
        metadata: { name: "pv1", creationTimestamp: created, annotations },
        spec: { local: { path: "/srv" }, claimRef: { namespace: "shop", name: "data" } },
        status: { phase: "Bound" },
      };
      if (path === "/version") return { gitVersion: "v1.35.0" };
      if (path.startsWith("/readyz")) return new Response("ok");
      if (path.startsWith("/api/v1/nodes?")) return { items: [node] };
      if (path.startsWith("/api/v1/persistentvolumes?")) return { items: [volume] };
      if (path.endsWith("/configmaps/wherry-backup")) return schedule && { metadata: {}, data: schedule };
      return path.includes("?limit") ? { items: [] } : undefined;
    };

  test("exits with 0 if a volume has no backup and no schedule is set", async () => {
    const { code, out } = await wherry(["status"], { respond: clusterWithVolume({}) });
    expect(out).toMatch(/^Volumes: +shop\/data +never backed up$/m);
    expect(code).toBe(0);
  });

  test("shows a failed volume backup with the age of the last good backup", async () => {
    const lastGood = "2026-11-22T03:00:00Z";
    const last = "2026-11-23T03:00:00Z";
    const status = {
      version: 1,
      lastGood: { time: lastGood, to: "/b", backup: "x.age", bytes: 1 },
      lastAttempt: { time: last, result: "failed", problem: "the disk is full" },
    };
    const schedule = { set: last, to: "/b", due: "2026-11-24T03:00:00Z", last, volumes: "on" };
    const respond = clusterWithVolume({ "wherry.io/backup-status": JSON.stringify(status) }, schedule);
    const { code, out } = await wherry(["status"], { respond });
    expect(out).toMatch(/^Volumes: +shop\/data +backup FAILED \(last good: 33h ago\)$/m);
    expect(out).toMatch(/^Problem: +.*the disk is full\n +wherry backup schedule --volumes/m);
    expect(code).toBe(1);
    expect(JSON.parse((await wherry(["status", "-o", "json"], { respond })).out)).toMatchObject({
      healthy: false,
      volumes: [{ namespace: "shop", claim: "data", backup: { result: "failed", lastGood, ageSeconds: 33 * 3600 } }],
      volumeProblems: [{ id: "VolumeBackupFailed" }],
    });
  });
});

describe("status with apps and disks", () => {
  const metadata = { name: "web", namespace: "shop", uid: "web", creationTimestamp: "2026-01-01T00:00:00Z" };
  const node = { metadata, spec: {}, status: { conditions: [{ type: "Ready", status: "True" }] } };
  const clusterWithApp =
    (replicas: number, growthBytesPerDay = 0): Responder =>
    ({ path }) => {
      const disk = { path: "/", sizeBytes: 100e9, availableBytes: 50e9, inodes: 0, freeInodes: 0, growthBytesPerDay };
      if (path === "/version") return { gitVersion: "v1.35.0" };
      if (path.startsWith("/readyz")) return new Response("ok");
      // This endpoint returns the disk usage forecast.
      if (path === "/wherry/v1/forecast") return { nodes: [{ name: "boat", watchedMinutes: 45, disks: [disk] }] };
      if (path.startsWith("/api/v1/nodes?")) return { items: [node] };
      if (path.includes("/deployments?")) return { items: [{ metadata, spec: { replicas, template: {} } }] };
      return path.includes("?limit") ? { items: [] } : undefined;
    };

  test("exits with 1 if an app is down, but still reports clusterHealthy", async () => {
    const { code, out } = await wherry(["status"], { respond: clusterWithApp(1) });
    expect(out).toMatch(
      /^Apps: +1 down \(shop\)\nProblem: +shop\/web is down: 0 of 1 pods ready\n +wherry why deployment\/web/m,
    );
    expect(code).toBe(1);
    expect(JSON.parse((await wherry(["status", "-o", "json"], { respond: clusterWithApp(1) })).out)).toMatchObject({
      healthy: false,
      clusterHealthy: true,
      apps: [{ name: "web", health: "down" }],
    });
  });

  test("exits with 0 if an app is scaled to zero", async () => {
    const { code, out } = await wherry(["status"], { respond: clusterWithApp(0) });
    expect([code, out]).toEqual([0, expect.stringMatching(/^Apps: +1 stopped \(shop\)$/m)]);
  });

  test("exits with 1 if a disk will be full within a day", async () => {
    const { code, out } = await wherry(["status"], { respond: clusterWithApp(0, 60e9) });
    expect([code, out]).toEqual([1, expect.stringMatching(/^Problem: +boat: .* full in under a day/m)]);
  });
});
