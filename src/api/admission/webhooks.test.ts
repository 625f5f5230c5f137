import { afterAll, beforeAll, beforeEach, describe, expect, test } from "bun:test";
import { fastClock } from "../../env/real/real.test_support.ts";
import { admin, rejectionOf, type TestCluster, valueAt } from "../registry/cluster.test_support.ts";
import { patchResponse, WebhookServer } from "./webhook_server.test_support.ts";

let server: WebhookServer;
let cluster: TestCluster;

beforeAll(async () => {
  server = await WebhookServer.start();
});
afterAll(() => server.stop());
beforeEach(async () => {
  server.requests.length = 0;
  server.respond = () => ({ allowed: true });
  server.respondRaw = undefined;
  cluster = await server.startCluster();
});

const registerWebhooks = (kind: "mutating" | "validating", ...webhooks: object[]) =>
  cluster.create(`${kind}webhookconfigurations`, { metadata: { name: `test-${kind}` }, webhooks });
const configMap = (name: string, data: Record<string, string> = {}) => ({ metadata: { name }, data });
const createConfigMap = (name: string, data?: Record<string, string>) =>
  cluster.create("configmaps", configMap(name, data));

describe("a validating webhook", () => {
  test("receives the user and the request, and its denial is returned to the client", async () => {
    await registerWebhooks("validating", server.webhook("no"));
    server.respond = () => ({ allowed: false, status: { message: "not on Sundays", code: 403, reason: "Forbidden" } });
    const error = await rejectionOf(createConfigMap("a"));
    expect(error.message).toBe('admission webhook "no.example.com" denied the request: not on Sundays');
    expect([error.code, error.reason]).toEqual([403, "Forbidden"]);
    const resource = { group: "", version: "v1", resource: "configmaps" };
    const kind = { group: "", version: "v1", kind: "ConfigMap" };
    expect(server.requests).toHaveLength(1);
    expect(server.requests[0]).toMatchObject({
      kind,
      resource,
      requestKind: kind,
      requestResource: resource,
      name: "a",
      namespace: "default",
      operation: "CREATE",
      userInfo: { username: "admin", groups: ["system:masters", "system:authenticated"] },
      object: { apiVersion: "v1", kind: "ConfigMap", metadata: { name: "a" } },
      oldObject: null,
      dryRun: false,
      options: { kind: "CreateOptions", apiVersion: "meta.k8s.io/v1" },
    });
  });

  test("produces the message 'without explanation' if its denial has no reason", async () => {
    await registerWebhooks("validating", server.webhook("no"));
    server.respond = () => ({ allowed: false });
    const error = await rejectionOf(createConfigMap("a"));
    expect(error.message).toBe('admission webhook "no.example.com" denied the request without explanation');
    expect(error.code).toBe(400);
  });

  test("receives deletions with the old object, and can deny them", async () => {
    const rules = [{ operations: ["DELETE"], apiGroups: ["*"], apiVersions: ["*"], resources: ["*"] }];
    await createConfigMap("a");
    await registerWebhooks("validating", server.webhook("keep", { rules }));
    server.respond = () => ({ allowed: false, status: { message: "it stays" } });
    expect((await rejectionOf(cluster.delete("configmaps", "a"))).message).toContain("it stays");
    expect(server.requests[0]).toMatchObject({
      operation: "DELETE",
      object: null,
      oldObject: { metadata: { name: "a" } },
      options: { kind: "DeleteOptions" },
    });
    // The webhook's own configuration can always be deleted.
    await cluster.delete("validatingwebhookconfigurations", "test-validating");
    await cluster.delete("configmaps", "a");
  });

  test("warns the client", async () => {
    await registerWebhooks("validating", server.webhook("warn"));
    server.respond = () => ({ allowed: true, warnings: ["this will be refused from May on"] });
    const { warnings } = await cluster.send("create", "configmaps", {}, configMap("a"));
    expect(warnings).toEqual(["this will be refused from May on"]);
  });

  test("is called only for objects that its selectors match", async () => {
    await cluster.create("namespaces", { metadata: { name: "watched", labels: { hooks: "yes" } } });
    const namespaceSelector = { matchLabels: { hooks: "yes" } };
    const objectSelector = { matchExpressions: [{ key: "skip", operator: "DoesNotExist" }] };
    await registerWebhooks("validating", server.webhook("some", { namespaceSelector, objectSelector }));
    await createConfigMap("elsewhere");
    await cluster.create("configmaps", configMap("seen"), { namespace: "watched" });
    const skipped = { metadata: { name: "skipped", labels: { skip: "" } } };
    await cluster.create("configmaps", skipped, { namespace: "watched" });
    expect(server.requests.map(({ name }) => name)).toEqual(["seen"]);
  });
});

describe("a mutating webhook", () => {
  test("changes the object, which is then defaulted", async () => {
    await registerWebhooks("mutating", server.webhook("sidecar"));
    server.respond = () =>
      patchResponse({ op: "add", path: "/spec/initContainers", value: [{ name: "init", image: "init" }] });
    const pod = { metadata: { name: "web" }, spec: { containers: [{ name: "a", image: "a" }] } };
    const created = await cluster.create("pods", pod);
    expect(valueAt(created, "spec.initContainers.0")).toMatchObject({
      name: "init",
      terminationMessagePolicy: "File",
      imagePullPolicy: "Always",
    });
  });

  test("sees earlier changes, and is called again with reinvocationPolicy IfNeeded", async () => {
    await registerWebhooks(
      "mutating",
      server.webhook("first", { reinvocationPolicy: "IfNeeded" }),
      server.webhook("second"),
    );
    server.respond = ({ object }, path) => {
      const keyCount = Object.keys(Object(valueAt(object, "data"))).length;
      return patchResponse({ op: "add", path: `/data/${path.slice(1)}-saw-${keyCount}`, value: "" });
    };
    const created = await createConfigMap("a", { own: "" });
    expect(Object.keys(Object(created.data))).toEqual(["own", "first-saw-1", "second-saw-2", "first-saw-3"]);
  });

  test("records its annotations and its patch in the audit annotations", async () => {
    await registerWebhooks("mutating", server.webhook("note"));
    const patch = [{ op: "add", path: "/data/b", value: "" }];
    server.respond = () => ({ ...patchResponse(...patch), auditAnnotations: { why: "it was missing" } });
    const auditAnnotations = new Map<string, string>();
    await cluster.create("configmaps", configMap("a", { a: "" }), { auditAnnotations });
    const hook = { configuration: "test-mutating", webhook: "note.example.com" };
    expect(Object.fromEntries(auditAnnotations)).toEqual({
      "note.example.com/why": "it was missing",
      "mutation.webhook.admission.k8s.io/round_0_index_0": JSON.stringify({ ...hook, mutated: true }),
      "patch.webhook.admission.k8s.io/round_0_index_0": JSON.stringify({ ...hook, patch, patchType: "JSONPatch" }),
    });
  });

  test("cannot change the object's UID", async () => {
    await registerWebhooks("mutating", server.webhook("rename"));
    server.respond = () => patchResponse({ op: "replace", path: "/metadata/uid", value: "mine" });
    expect(valueAt(await createConfigMap("a"), "metadata.uid")).not.toBe("mine");
  });

  test("causes a 500 if its patch cannot be applied", async () => {
    await registerWebhooks("mutating", server.webhook("broken", { failurePolicy: "Ignore" }));
    server.respond = () => patchResponse({ op: "remove", path: "/spec/nothing" });
    const error = await rejectionOf(createConfigMap("a"));
    expect(error.code).toBe(500);
    expect(error.message).toStartWith("Internal error occurred: ");
  });
});

describe("a webhook that fails", () => {
  const failures: [string, object, string][] = [
    [
      "has no Service",
      { clientConfig: { service: { namespace: "default", name: "none" } } },
      'service "none" not found',
    ],
    [
      "names a port that its Service does not have",
      { clientConfig: { service: { namespace: "default", name: "hook", port: 8443 } } },
      'no service port 8443 found for service "hook"',
    ],
    [
      "has an untrusted certificate",
      { clientConfig: { service: { namespace: "default", name: "hook" } } },
      'Post "https://hook.default.svc:443/?timeout=10s": tls: failed to verify certificate: x509: certificate signed by unknown authority',
    ],
  ];
  for (const [description, overrides, reason] of failures)
    test(`blocks the request if it ${description}`, async () => {
      await registerWebhooks("validating", server.webhook("lost", overrides));
      const error = await rejectionOf(createConfigMap("a"));
      expect(error.message).toBe(
        `Internal error occurred: failed calling webhook "lost.example.com": failed to call webhook: ${reason}`,
      );
      expect(error.code).toBe(500);
    });

  test("follows its failurePolicy if it times out", async () => {
    cluster = await server.startCluster(fastClock(20));
    server.respondRaw = () => new Promise<Response>(() => undefined);
    await registerWebhooks("validating", server.webhook("slow", { timeoutSeconds: 1 }));
    expect((await rejectionOf(createConfigMap("a"))).message).toEndWith(
      'Post "https://hook.default.svc:443/slow?timeout=1s": context deadline exceeded',
    );
    await cluster.delete("validatingwebhookconfigurations", "test-validating");
    await registerWebhooks("validating", server.webhook("slow", { timeoutSeconds: 1, failurePolicy: "Ignore" }));
    await createConfigMap("a");
  });

  const responses: [string, () => Response, string][] = [
    [
      "is for another request",
      () =>
        Response.json({
          apiVersion: "admission.k8s.io/v1",
          kind: "AdmissionReview",
          response: { uid: "x", allowed: true },
        }),
      "received invalid webhook response: expected response.uid=",
    ],
    [
      "is too long",
      () => new Response("x".repeat(4 << 20)),
      "failed to call webhook: the response is longer than 3145728 bytes",
    ],
    ["is not JSON", () => new Response("hello"), "failed to call webhook: couldn't get version/kind; json parse error"],
    [
      "is an error",
      () => new Response("boom", { status: 500 }),
      'failed to call webhook: an error on the server ("boom") has prevented the request from succeeding',
    ],
  ];
  for (const [description, respondWith, text] of responses)
    test(`blocks the request if its response ${description}`, async () => {
      server.respondRaw = respondWith;
      await registerWebhooks("validating", server.webhook("odd"));
      expect((await rejectionOf(createConfigMap("a"))).message).toContain(text);
    });
});

test("match conditions decide whether a webhook is called, and an evaluation error rejects the request", async () => {
  const conditions = (expression: string) => ({
    matchConditions: [
      { name: "broken", expression },
      { name: "not-skipped", expression: "!object.metadata.name.startsWith('skip')" },
    ],
  });
  await registerWebhooks("validating", server.webhook("picky", conditions("request.userInfo.username == 'admin'")));
  await createConfigMap("skipped");
  await createConfigMap("matched");
  expect(server.requests.map(({ name }) => name)).toEqual(["matched"]);
  await cluster.delete("validatingwebhookconfigurations", "test-validating");

  await registerWebhooks("validating", server.webhook("picky", conditions("object.missing == 1")));
  await createConfigMap("skipped-too");
  const error = await rejectionOf(createConfigMap("b"));
  expect([error.code, error.message]).toEqual([
    403,
    `configmaps "b" is forbidden: expression 'object.missing == 1' resulted in error: no such key: missing`,
  ]);
});

test("a webhook receives the dry-run flag", async () => {
  await registerWebhooks("validating", server.webhook("dry"));
  await cluster.send("create", "configmaps", { query: { dryRun: "All" } }, configMap("a"));
  expect(server.requests[0]).toMatchObject({ dryRun: true, options: { dryRun: ["All"] } });
});

describe("a webhook for a subresource", () => {
  const rulesFor = (operation: string, resource: string) => ({
    rules: [{ operations: [operation], apiGroups: [""], apiVersions: ["v1"], resources: [resource] }],
  });
  beforeEach(async () => {
    await cluster.create("pods", { metadata: { name: "web" }, spec: { containers: [{ name: "a", image: "a" }] } });
    server.respond = () => ({ allowed: false, status: { message: "no" } });
  });

  test("receives PodExecOptions for exec", async () => {
    await registerWebhooks("validating", server.webhook("exec", rulesFor("CONNECT", "pods/exec")));
    const target = { resource: { group: "", version: "v1", plural: "pods" }, namespace: "default", name: "web" };
    const options = { kind: "PodExecOptions", command: ["sh"], stdin: true };
    const connectAttempt = cluster.core.connect({ ...target, identity: admin, subresource: "exec", options });
    expect((await rejectionOf(connectAttempt)).message).toEndWith("denied the request: no");
    expect(server.requests[0]).toMatchObject({
      kind: { group: "", version: "v1", kind: "PodExecOptions" },
      resource: { group: "", version: "v1", resource: "pods" },
      subResource: "exec",
      name: "web",
      operation: "CONNECT",
      object: { apiVersion: "v1", ...options },
    });
  });

  test("is called once per eviction", async () => {
    await registerWebhooks("validating", server.webhook("evict", rulesFor("*", "*/*")));
    const eviction = { apiVersion: "policy/v1", kind: "Eviction", metadata: { name: "web" } };
    const evict = () => cluster.send("create", "pods", { name: "web", subresource: "eviction" }, eviction);
    await rejectionOf(evict());
    server.respond = () => ({ allowed: true });
    await evict();
    expect(server.requests.map(({ operation, subResource }) => `${operation} ${subResource}`)).toEqual([
      "CREATE eviction",
      "CREATE eviction",
    ]);
  });

  test("receives a Scale for /scale, and can change it", async () => {
    const template = { metadata: { labels: { a: "b" } }, spec: { containers: [{ name: "a", image: "a" }] } };
    const spec = { selector: { matchLabels: { a: "b" } }, template };
    await cluster.create("deployments", { metadata: { name: "web" }, spec });
    const resources = ["deployments/scale"];
    const rules = [{ operations: ["UPDATE"], apiGroups: ["apps"], apiVersions: ["v1"], resources }];
    await registerWebhooks("mutating", server.webhook("scale", { rules }));
    server.respond = () => patchResponse({ op: "replace", path: "/spec/replicas", value: 2 });
    const scale = { kind: "Scale", apiVersion: "autoscaling/v1", metadata: { name: "web" }, spec: { replicas: 50 } };
    await cluster.update("deployments", "web", scale, { subresource: "scale" });
    expect(server.requests[0]).toMatchObject({
      kind: { group: "autoscaling", version: "v1", kind: "Scale" },
      object: { kind: "Scale", spec: { replicas: 50 } },
      oldObject: { kind: "Scale", spec: { replicas: 1 } },
    });
    expect(valueAt(await cluster.get("deployments", "web"), "spec.replicas")).toBe(2);
  });

  test("can change the status, but not the spec, through /status", async () => {
    await registerWebhooks("mutating", server.webhook("status", rulesFor("UPDATE", "pods/status")));
    server.respond = () =>
      patchResponse(
        { op: "add", path: "/status/reason", value: "Patched" },
        { op: "replace", path: "/spec/containers/0/image", value: "other" },
      );
    const pod = await cluster.update("pods", "web", await cluster.get("pods", "web"), { subresource: "status" });
    expect([valueAt(pod, "status.reason"), valueAt(pod, "spec.containers.0.image")]).toEqual(["Patched", "a"]);
  });

  test("can change the resources, but not the status, through /resize", async () => {
    const resources = { requests: { cpu: "100m" } };
    const containers = [{ name: "a", image: "a", resources }];
    await cluster.create("pods", { metadata: { name: "big" }, spec: { containers } });
    await registerWebhooks("mutating", server.webhook("resize", rulesFor("UPDATE", "pods/resize")));
    server.respond = () =>
      patchResponse(
        { op: "add", path: "/status/reason", value: "Patched" },
        { op: "replace", path: "/spec/containers/0/resources/requests/cpu", value: "300m" },
      );
    const pod = await cluster.update("pods", "big", await cluster.get("pods", "big"), { subresource: "resize" });
    expect(valueAt(pod, "spec.containers.0.resources.requests.cpu")).toBe("300m");
    expect(valueAt(pod, "status.reason")).toBeUndefined();
  });
});
