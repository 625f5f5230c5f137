import { afterAll, beforeAll, beforeEach, describe, expect, test } from "bun:test";
import { rejectionOf, type TestCluster, valueAt } from "../registry/cluster.test_support.ts";
import { patchResponse, WebhookServer } from "./webhook_server.test_support.ts";

let server: WebhookServer;
let cluster: TestCluster;

beforeAll(async () => {
  server = await WebhookServer.start();
});
afterAll(() => server.stop());
beforeEach(async () => {
  server.requests.length = 0;
  cluster = await server.startCluster();
});

const rule = { operations: ["*"], apiGroups: ["events.k8s.io"], apiVersions: ["v1"], resources: ["events"] };
/** Creates an Event through core/v1. In events.k8s.io/v1, the `message` field is called `note`. */
const createEvent = (message: string) =>
  cluster.create("events", {
    metadata: { name: message },
    involvedObject: { kind: "Pod", name: "web", namespace: "default" },
    message,
  });

describe("the object is converted to the matched version", () => {
  test("for a validating policy, unless its matchPolicy is Exact", async () => {
    const expression =
      "object.note != 'no' && request.kind.group == 'events.k8s.io' && request.requestKind.group == ''";
    const spec = { matchConstraints: { resourceRules: [rule] }, validations: [{ expression }] };
    await cluster.create("validatingadmissionpolicies", { metadata: { name: "a" }, spec });
    await cluster.create("validatingadmissionpolicybindings", {
      metadata: { name: "a" },
      spec: { policyName: "a", validationActions: ["Deny"] },
    });
    await createEvent("yes");
    expect((await rejectionOf(createEvent("no"))).message).toContain("denied request: failed expression: object.note");
    const exactMatchSpec = { ...spec, matchConstraints: { resourceRules: [rule], matchPolicy: "Exact" } };
    await cluster.update("validatingadmissionpolicies", "a", { metadata: { name: "a" }, spec: exactMatchSpec });
    await createEvent("no");
  });

  test("for a mutating policy, and the change is converted back", async () => {
    const expression = "Object{note: object.note + '!'}";
    await cluster.create("mutatingadmissionpolicies", {
      metadata: { name: "a" },
      spec: {
        matchConstraints: { resourceRules: [rule] },
        reinvocationPolicy: "Never",
        mutations: [{ patchType: "ApplyConfiguration", applyConfiguration: { expression } }],
      },
    });
    await cluster.create("mutatingadmissionpolicybindings", { metadata: { name: "a" }, spec: { policyName: "a" } });
    expect(await createEvent("hello")).toMatchObject({ apiVersion: "v1", message: "hello!" });
  });

  test("for a webhook, and the patch is converted back", async () => {
    await cluster.create("mutatingwebhookconfigurations", {
      metadata: { name: "a" },
      webhooks: [
        server.webhook("a", { rules: [rule], matchConditions: [{ name: "a", expression: "has(object.note)" }] }),
      ],
    });
    server.respond = () => patchResponse({ op: "replace", path: "/note", value: "bye" });
    const created = await createEvent("hello");
    expect(created).toMatchObject({ apiVersion: "v1", message: "bye" });
    expect(valueAt(created, "involvedObject.name")).toBe("web");
    expect(server.requests[0]).toMatchObject({
      kind: { group: "events.k8s.io", version: "v1", kind: "Event" },
      resource: { group: "events.k8s.io", version: "v1", resource: "events" },
      requestKind: { group: "", version: "v1", kind: "Event" },
      requestResource: { group: "", version: "v1", resource: "events" },
      object: { apiVersion: "events.k8s.io/v1", note: "hello" },
    });
  });
});
