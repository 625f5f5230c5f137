import { expect, test } from "bun:test";
import { defaultFlowSchemas, defaultPriorityLevels } from "../../kinds/flowcontrol/default_objects.ts";
import { VirtualClock } from "../../sim/clock.ts";
import { Auditor } from "../audit/audit.ts";
import { AuditPolicy } from "../audit/policy.ts";
import { BearerTokens, staticToken } from "../authentication/bearer_tokens.ts";
import { FlowControl } from "../flowcontrol/flow_control.ts";
import { silentLog } from "../registry/cluster.test_support.ts";
import { createAuthenticator } from "./authentication.ts";
import { FakeCore, pod, testServer, token } from "./http.test_support.ts";

const pods = "/api/v1/namespaces/default/pods";
const json = { "content-type": "application/json" };

test("every response has an Audit-ID, and the client's own Audit-ID is reused if it is valid", async () => {
  const { fetch } = testServer();
  expect((await fetch(pods)).headers.get("audit-id")).toMatch(/^[0-9a-f-]{36}$/);
  expect((await fetch(pods, { headers: { "audit-id": "mine-1" } })).headers.get("audit-id")).toBe("mine-1");
  expect((await fetch(pods, { headers: { "audit-id": "<script>" } })).headers.get("audit-id")).toMatch(
    /^[0-9a-f-]{36}$/,
  );
});

test("every response has the server's version, even a refusal", async () => {
  const { fetch } = testServer();
  for (const path of [pods, "/nothing"])
    for (const headers of [{}, { authorization: "Bearer wrong" }])
      expect((await fetch(path, { headers })).headers.get("wherry-version")).toMatch(/^\d+\.\d+\.\d+/);
});

test("a slow request gets 504 after 60 seconds, or after the client's shorter timeout", async () => {
  const clock = new VirtualClock();
  const { fetch, core } = testServer({ clock });
  core.call = () => new Promise(() => undefined);
  // Returns the response status after the given time, or 0 if there is no response yet.
  const statusAfter = async (query: string, milliseconds: number) => {
    let status = 0;
    void fetch(`${pods}/web${query}`).then((response) => {
      status = response.status;
    });
    await clock.advance(milliseconds);
    return status;
  };
  expect(await statusAfter("", 59_000)).toBe(0);
  expect(await statusAfter("", 61_000)).toBe(504);
  expect(await statusAfter("?timeout=1m30s", 59_000)).toBe(0);
  expect(await statusAfter("?timeout=1500ms", 2000)).toBe(504);
  for (const path of [`${pods}/web`, "/version"]) {
    const response = await fetch(`${path}?timeout=soon`);
    expect([response.status, (await response.json()).message]).toEqual([
      400,
      "invalid timeout specified in the request URL",
    ]);
  }
});

test("the response identifies the matching FlowSchema, even if the request is forbidden", async () => {
  const clock = new VirtualClock();
  const meta = (name: string) => ({ name, uid: `uid-${name}` });
  const flowControl = new FlowControl({
    clock,
    priorityLevels: () => defaultPriorityLevels.map((each) => ({ ...each, metadata: meta(each.metadata?.name ?? "") })),
    flowSchemas: () => defaultFlowSchemas.map((each) => ({ ...each, metadata: meta(each.metadata?.name ?? "") })),
  });
  const { fetchWithoutCredentials } = testServer({
    clock,
    flowControl,
    authenticate: () => ({ name: "ann", groups: ["system:authenticated"] }),
  });
  const version = await fetchWithoutCredentials("/version");
  expect(version.headers.get("x-kubernetes-pf-flowschema-uid")).toBe("uid-global-default");
  const rejected = await fetchWithoutCredentials(pods, { method: "DELETE" });
  expect(rejected.status).toBe(403);
  expect(rejected.headers.get("x-kubernetes-pf-flowschema-uid")).toBe("uid-global-default");
  expect(rejected.headers.get("x-kubernetes-pf-prioritylevel-uid")).toBe("uid-global-default");
  const level = flowControl.metrics().find(({ level }) => level === "global-default");
  expect(level).toEqual({ level: "global-default", seats: 49, occupiedSeats: 0, queuedCount: 0 });
});

test("a slow request is logged with the duration of each step", async () => {
  const clock = new VirtualClock();
  const lines: unknown[] = [];
  const log = { ...silentLog, info: (text: string, fields?: object) => void lines.push({ text, ...fields }) };
  const { fetch, core } = testServer({ clock, log });
  core.call = () =>
    new Promise((resolve) => clock.schedule(1500, () => resolve({ code: 200, object: pod("web"), warnings: [] })));
  const pending = fetch(`${pods}/web`);
  await clock.advance(2000);
  await pending;
  const steps = { authenticationMs: 0, waitForSeatMs: 0, workMs: 1500 };
  expect(lines).toMatchObject([
    { text: "a request was slow", path: `${pods}/web`, user: "admin", tookMs: 1500, ...steps },
  ]);
});

function auditedServer(policy: object, object: unknown, options: Parameters<typeof testServer>[0] = {}) {
  const lines: string[] = [];
  const clock = new VirtualClock();
  const core = new FakeCore();
  core.respond = () => ({ code: 200, object, warnings: [] });
  const parsed = AuditPolicy.parse({ apiVersion: "audit.k8s.io/v1", kind: "Policy", ...policy });
  const audit = new Auditor({ clock, core, policy: parsed, write: (line) => lines.push(line) });
  const staticTokens = () => [staticToken(token, { name: "ann", groups: ["system:masters"] })];
  const authenticate = createAuthenticator(
    new BearerTokens({ staticTokens, verifiers: [], audiences: ["wherry"], clock }),
  );
  const server = testServer({ ...options, core, audit, clock, authenticate });
  return { ...server, events: () => lines.splice(0).map((line) => JSON.parse(line)) };
}

test("the audit log contains only what its policy specifies", async () => {
  const metadata = { name: "web", managedFields: [{ manager: "x" }] };
  const server = auditedServer(
    {
      omitStages: ["RequestReceived"],
      omitManagedFields: true,
      rules: [
        { level: "None", verbs: ["get"], resources: [{ resources: ["pods"] }] },
        { level: "Metadata", resources: [{ resources: ["secrets"] }] },
        { level: "RequestResponse", resources: [{ resources: ["pods", "pods/*"] }] },
        { level: "None" },
      ],
    },
    pod("web", { metadata }),
  );
  const { fetch, events } = server;
  await fetch(`${pods}/web`);
  await fetch("/version");
  expect(events()).toEqual([]);

  const body = JSON.stringify({
    kind: "Secret",
    apiVersion: "v1",
    metadata: { name: "s" },
    data: { word: "c2VzYW1l" },
  });
  const created = await fetch("/api/v1/namespaces/default/secrets", { method: "POST", headers: json, body });
  const [secretEvent] = events();
  expect(JSON.stringify(secretEvent)).not.toContain("c2VzYW1l");
  expect(secretEvent).toMatchObject({
    kind: "Event",
    apiVersion: "audit.k8s.io/v1",
    level: "Metadata",
    auditID: created.headers.get("audit-id"),
    stage: "ResponseComplete",
    requestURI: "/api/v1/namespaces/default/secrets",
    verb: "create",
    user: { username: "ann", groups: ["system:masters", "system:authenticated"] },
    sourceIPs: ["127.0.0.1"],
    objectRef: { resource: "secrets", namespace: "default", apiVersion: "v1" },
    responseStatus: { code: 200 },
  });

  await server.fetchWithoutCredentials("/api/v1/namespaces/default/secrets");
  expect(server.events()).toMatchObject([{ user: { username: "system:anonymous" }, responseStatus: { code: 401 } }]);

  await fetch(`${pods}/web`, { method: "PUT", headers: json, body: JSON.stringify(pod("web", { metadata })) });
  const [updateEvent] = events();
  expect(updateEvent.requestObject.metadata).toEqual({ name: "web" });
  expect(updateEvent.responseObject.metadata).toEqual({ name: "web" });
});

test("a forbidden impersonation is audited under the real user's name", async () => {
  const authorizer = { decide: () => ({ allowed: false }), rulesOf: () => ({ rules: [], problems: [] }) };
  const { fetch, events } = auditedServer(
    { omitStages: ["RequestReceived"], rules: [{ level: "Metadata" }] },
    {},
    { authorizer },
  );
  expect((await fetch(`${pods}/web`, { headers: { "impersonate-user": "jane" } })).status).toBe(403);
  expect(events()).toMatchObject([{ user: { username: "ann" }, responseStatus: { code: 403 } }]);
});

test("Secrets and tokens are never written to the audit log, whatever the policy", async () => {
  const { fetch, events } = auditedServer({ rules: [{ level: "RequestResponse" }] }, { word: "c2VzYW1l" });
  const body = JSON.stringify({ word: "c2VzYW1l" });
  for (const path of [
    "/api/v1/namespaces/default/secrets",
    "/api/v1/namespaces/default/serviceaccounts/default/token",
    "/apis/authentication.k8s.io/v1/tokenreviews",
  ]) {
    expect((await fetch(path, { method: "POST", headers: json, body })).status).toBe(200);
    const auditEvents = events();
    expect(auditEvents.map(({ level }) => level)).toEqual(["Metadata", "Metadata"]);
    expect(JSON.stringify(auditEvents)).not.toContain("c2VzYW1l");
  }
  await fetch("/api/v1/namespaces/default/configmaps", { method: "POST", headers: json, body });
  expect(JSON.stringify(events())).toContain("c2VzYW1l");
});
