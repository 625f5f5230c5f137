import { expect, test } from "bun:test";
import { type Responder, wherry } from "../../cluster.test_support.ts";

const controlledBy = (kind: string, uid: string) => [{ apiVersion: "apps/v1", kind, name: uid, uid, controller: true }];
const template = {
  metadata: { labels: { app: "shop" } },
  spec: {
    containers: [
      { name: "app", image: "shop:1", env: [{ name: "P", valueFrom: { secretKeyRef: { name: "login", key: "p" } } }] },
    ],
  },
};
const metadata = (name: string, overrides: object = {}) => ({
  name,
  namespace: "default",
  uid: name,
  creationTimestamp: "2026-11-23T11:00:00Z",
  ...overrides,
});
const deployment = {
  metadata: metadata("shop"),
  spec: { replicas: 1, selector: { matchLabels: { app: "shop" } }, template },
  status: {},
};
const pod = {
  metadata: metadata("shop-7-x", { labels: { app: "shop" }, ownerReferences: controlledBy("ReplicaSet", "shop-7") }),
  spec: { ...template.spec, nodeName: "n1" },
  status: {
    phase: "Running",
    conditions: [{ type: "Ready", status: "False" }],
    containerStatuses: [
      {
        name: "app",
        ready: false,
        restartCount: 3,
        state: { waiting: { reason: "CrashLoopBackOff" } },
        lastState: { terminated: { exitCode: 127, finishedAt: "2026-11-23T11:59:00Z" } },
      },
    ],
  },
};
/**
 * The event history of the Deployment "till", which was deleted two days ago. The second event belongs to another
 * application, "till-front".
 */
const history = {
  items: [
    {
      metadata: { ...metadata("crash"), annotations: { "wherry.io/last-lines": "panic: no database" } },
      involvedObject: { kind: "Pod", name: "till-7d8c7dc949-lcp6p", fieldPath: "spec.containers{app}" },
      type: "Warning",
      reason: "ContainerCrashed",
      message: "the container app exited: exit code 2",
      count: 9,
      lastTimestamp: "2026-11-21T12:00:00Z",
    },
    {
      metadata: metadata("other"),
      involvedObject: { kind: "Pod", name: "till-front-7d8c7dc949-x4v2z" },
      type: "Warning",
      reason: "Unhealthy",
      message: "another application's",
      lastTimestamp: "2026-11-21T12:00:00Z",
    },
  ],
};
const lists: Readonly<Record<string, readonly object[]>> = {
  "/api/v1/namespaces/default/pods": [pod],
  "/apis/apps/v1/namespaces/default/replicasets": [
    { metadata: metadata("shop-7", { ownerReferences: controlledBy("Deployment", "shop") }), spec: { template } },
  ],
};
const respond: Responder = ({ path }) => {
  if (path.endsWith("/deployments/shop")) return deployment;
  if (path.includes("/pods/shop-7-x/log?")) return new Response("starting\n\u001b[2Jsh: shopd: not found\n");
  if (path.endsWith("/secrets/login")) return { metadata: metadata("login") };
  // Simulate a user who may read the application's objects, but not Nodes.
  if (path.startsWith("/api/v1/nodes")) {
    const forbidden = {
      kind: "Status",
      status: "Failure",
      reason: "Forbidden",
      message: "nodes is forbidden",
      code: 403,
    };
    return Response.json(forbidden, { status: 403 });
  }
  if (path.startsWith("/wherry/v1/history?namespace=default&")) return history;
  const [list = ""] = path.split("?");
  return path.includes("limit=") ? { items: lists[list] ?? [] } : undefined;
};

test("`wherry why` finds an application by name, and prints its exit code, last log lines and a next step", async () => {
  const { code, out, err, requests } = await wherry(["why", "shop"], { respond });
  expect([code, err]).toEqual([0, ""]);
  expect(out).toStartWith(
    "deployment/shop in default: 0 of 1 pods ready\n\nWhy: The process in the container app exited:",
  );
  expect(out).toContain("exit code 127, its command was not found");
  expect(out).toContain("  starting\n  [2Jsh: shopd: not found\n");
  expect(out).toEndWith("\n  wherry logs pod/shop-7-x -c app --previous -n default\n");
  for (const line of out.split("\n")) expect(line.length).toBeLessThanOrEqual(80);
  const secrets = requests.filter(({ path }) => path.includes("/secrets"));
  expect(secrets.map(({ headers }) => headers.get("accept"))).toEqual([
    expect.stringContaining("as=PartialObjectMetadata"),
  ]);
});

test.each([".", ".."])("`wherry why` explains a pod that refers to a Secret named %j", async (name) => {
  const items = [{ ...pod, spec: { ...pod.spec, imagePullSecrets: [{ name }] } }];
  const { code, out } = await wherry(["why", "shop"], {
    respond: (request) => (request.path.includes("/pods?") ? { items } : respond(request)),
  });
  expect([code, out]).toEqual([0, expect.stringContaining("exit code 127")]);
});

test("`wherry why` finds a pod by name prefix, and supports -o json", async () => {
  const { out } = await wherry(["why", "shop-7", "-o", "json"], { respond });
  expect(JSON.parse(out)).toMatchObject({ subject: "pod/shop-7-x", healthy: false, causes: [{ id: "Crash" }] });
});

test("`wherry why -o json` also emits timeline and lastLogLines under their legacy names", async () => {
  const report = JSON.parse((await wherry(["why", "shop", "-o", "json"], { respond })).out);
  expect(report.timeline).not.toBeEmpty();
  expect(report.lastLogLines).not.toBeEmpty();
  expect([report.story, report.lastWords]).toEqual([report.timeline, report.lastLogLines]);
});

test("`wherry why` rejects a missing, unknown or unsupported target", async () => {
  expect(await wherry(["why"])).toMatchObject({ code: 2, err: expect.stringContaining("wherry why APP, POD or NODE") });
  const { code, err } = await wherry(["why", "ship"], { respond });
  expect([code, err]).toEqual([
    1,
    expect.stringContaining('no application, pod or node "ship" in the namespace default'),
  ]);
  expect(await wherry(["why", "secret/login"], { respond })).toMatchObject({ code: 2 });
});

test("`wherry why` explains a deleted application from the event history", async () => {
  const { code, out } = await wherry(["why", "till"], { respond });
  expect(code).toBe(0);
  expect(out).toStartWith("till in default: no longer exists");
  expect(out).toContain("2d ago  the container app exited: exit code 2 (9 times)");
  expect(out).toContain("which exited 2d ago\n  panic: no database\n");
  expect(out).not.toContain("another application's");
});

test("`wherry why` reads the time of a rollback from the Deployment, not from the reused ReplicaSet", async () => {
  const replicaSet = (revision: number, creationTimestamp: string) => ({
    metadata: metadata(`shop-${revision}`, {
      creationTimestamp,
      annotations: { "deployment.kubernetes.io/revision": String(revision) },
      ownerReferences: controlledBy("Deployment", "shop"),
    }),
    spec: { template: { spec: { containers: [{ name: "app", image: `shop:${revision}` }] } } },
  });
  const time = "2026-11-23T11:50:00Z";
  const managedFields = [
    { time, fieldsV1: { "f:spec": { "f:template": {} } } },
    { time: "2026-11-23T11:55:00Z", fieldsV1: { "f:status": {} } },
  ];
  const respondAfterRollback: Responder = (request) =>
    request.path.endsWith("/deployments/shop")
      ? { ...deployment, metadata: metadata("shop", { managedFields }) }
      : request.path.includes("/replicasets?")
        ? { items: [replicaSet(2, "2026-11-23T11:10:00Z"), replicaSet(3, "2026-11-23T11:00:00Z")] }
        : respond(request);
  const { timeline } = JSON.parse((await wherry(["why", "shop", "-o", "json"], { respond: respondAfterRollback })).out);
  expect(timeline).toContainEqual({ atMs: Date.parse(time), text: expect.stringContaining("revision 3"), count: 1 });
});
