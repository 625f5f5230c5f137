import { expect, test } from "bun:test";
import { type Responder, wherry } from "../cluster.test_support.ts";

const forbidden = { kind: "Status", status: "Failure", code: 403, reason: "Forbidden", message: "it is forbidden" };

/** A server whose user may read only the namespace "shop", which has a Deployment without pods. */
const respondWith =
  (replicas: number): Responder =>
  ({ path }) => {
    if (path === "/version") return { gitVersion: "v1.37.0" };
    if (path.startsWith("/readyz")) return new Response("ok");
    if (!path.includes("/namespaces/shop/")) return Response.json(forbidden, { status: 403 });
    const metadata = { name: "web", namespace: "shop", uid: "1", creationTimestamp: "2026-01-01T00:00:00Z" };
    const spec = { replicas, selector: { matchLabels: { app: "web" } }, template: { spec: { containers: [] } } };
    return { items: path.includes("/deployments") ? [{ metadata, spec, status: {} }] : [] };
  };

test.each([
  [0, "stopped", 0],
  [1, "down", 1],
])("a namespace's user sees that an app with %d replicas is %s", async (replicas, health, code) => {
  const respond = respondWith(replicas);
  expect(await wherry(["status", "-n", "shop"], { respond })).toMatchObject({
    code,
    out: expect.stringMatching(new RegExp(`not checked.*Namespace: +shop\\nApps: +1 ${health}`, "s")),
  });
  const report = JSON.parse((await wherry(["status", "-n", "shop", "-o", "json"], { respond })).out);
  expect(report).toMatchObject({ healthy: code === 0, namespace: "shop", apps: [{ name: "web", health }] });
  expect(report).not.toHaveProperty("clusterHealthy");
});

test("status says how to name the namespace if the user may not read the current one", async () => {
  const { code, err } = await wherry(["status"], { respond: respondWith(0) });
  expect([code, err]).toEqual([1, expect.stringContaining("add -n NAMESPACE")]);
});

test("status shows the periods that a database can be recovered to, and fails if its log is behind", async () => {
  const problem = { reason: "ContinuousBackupBehind", message: "is behind", since: "2026-11-23T11:00:00Z" };
  const periods = [{ from: "2026-11-20T03:00:00Z", to: problem.since }];
  const statuses = [{ namespace: "shop", app: "shop", service: "db", periods, problem }];
  const metadata = { name: "shop", annotations: { "wherry.io/recoverable-periods": JSON.stringify(statuses) } };
  const respond: Responder = (request) =>
    request.path === "/api/v1/namespaces/shop" ? { metadata } : respondWith(0)(request);
  const { code, out } = await wherry(["status", "-n", "shop"], { respond });
  expect(out).toMatch(/Recovery: +shop\/db to any second from 2026-11-20T03:00:00Z until 2026-11-23T11:00:00Z/);
  expect([code, out]).toEqual([1, expect.stringContaining("the continuous backup of shop/db is behind")]);
});
