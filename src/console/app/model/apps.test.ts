import { expect, test } from "bun:test";
import { appsOf, type ClusterObjects, shortImage } from "./apps.ts";

const nowMs = Date.parse("2026-05-05T12:00:00Z");
const twoHoursAgo = "2026-05-05T10:00:00Z";
const noObjects: ClusterObjects = {
  deployments: [],
  statefulSets: [],
  daemonSets: [],
  replicaSets: [],
  jobs: [],
  cronJobs: [],
  pods: [],
  services: [],
  ingresses: [],
};
const ownerReferencesTo = (uid: string) => [{ uid, controller: true, apiVersion: "v1", kind: "Any", name: uid }];
const meta = (name: string, owner?: string) => ({
  namespace: "shop",
  name,
  uid: name,
  creationTimestamp: twoHoursAgo,
  ...(owner === undefined ? {} : { ownerReferences: ownerReferencesTo(owner) }),
});
const template = { metadata: { labels: { app: "web" } }, spec: { containers: [{ name: "c", image: "r.io/a/web:2" }] } };
const pod = (name: string, owner: string, isReady: boolean) => ({
  metadata: meta(name, owner),
  spec: template.spec,
  status: {
    phase: "Running",
    conditions: [{ type: "Ready", status: isReady ? "True" : "False" }],
    containerStatuses: [{ name: "c", ready: isReady, restartCount: 0, state: { running: {} } }],
  },
});
const clusterObjectsWith = (overrides: object): ClusterObjects => ({ ...noObjects, ...overrides });

test("a Deployment is one app, together with its pods, Services and Ingress hosts", () => {
  const [app, ...others] = appsOf(
    clusterObjectsWith({
      deployments: [{ metadata: meta("web"), spec: { replicas: 2, template }, status: {} }],
      replicaSets: [{ metadata: meta("web-1", "web"), spec: {}, status: {} }],
      pods: [pod("web-1-a", "web-1", true), pod("web-1-b", "web-1", true)],
      services: [
        { metadata: meta("front"), spec: { selector: { app: "web" }, ports: [{ port: 80 }] }, status: {} },
        { metadata: meta("other"), spec: { selector: { app: "db" }, ports: [{ port: 5432 }] }, status: {} },
        { metadata: meta("by-hand"), spec: { ports: [{ port: 1 }] }, status: {} },
      ],
      ingresses: [
        {
          metadata: meta("ingress"),
          spec: {
            tls: [{ hosts: ["shop.example.com"] }],
            rules: [
              {
                host: "shop.example.com",
                http: { paths: [{ path: "/", backend: { service: { name: "front", port: { number: 80 } } } }] },
              },
            ],
          },
        },
      ],
    }),
    nowMs,
  );
  expect(others).toEqual([]);
  expect(app).toMatchObject({
    typeName: "deployment",
    name: "web",
    ready: 2,
    wanted: 2,
    health: "good",
    images: ["web:2"],
  });
  expect(app?.dependentNames).toEqual(["web-1"]);
  expect(app?.addresses).toEqual([
    { text: "https://shop.example.com", url: "https://shop.example.com" },
    { text: "front.shop:80", isInternal: true },
  ]);
});

test("a standalone pod is an app, and counts as failing if it stays unready", () => {
  const newPod = pod("new", "", false);
  const apps = appsOf(
    clusterObjectsWith({
      pods: [
        { ...pod("alone", "", false), metadata: meta("alone") },
        { ...newPod, metadata: { ...meta("new"), creationTimestamp: "2026-05-05T11:59:50Z" } },
      ],
    }),
    nowMs,
  );
  expect(apps.map(({ name, health }) => [name, health])).toEqual([
    ["alone", "bad"],
    ["new", "starting"],
  ]);
});

test("an image's name is shortened to its last path segment and its tag or digest", () => {
  expect(shortImage("registry.example.com:5000/team/shop:1.2")).toBe("shop:1.2");
  expect(shortImage("nginx")).toBe("nginx");
  expect(shortImage(`quay.io/x/y@sha256:${"a".repeat(56)}12345678`)).toBe("y@12345678");
});
