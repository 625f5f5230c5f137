import { expect, test } from "bun:test";
import {
  type HazardTestCase,
  hazardsAfter,
  type ScenarioStep,
  secret,
  service,
  workload,
} from "../../check/cluster.test_support.ts";

const workloadUsingKey = (extraFields = "") =>
  workload("app", `env: [{name: B, valueFrom: {secretKeyRef: {name: keys, key: b, ${extraFields}}}}]`);
const withKeysAAndB = { manifests: [secret("a: x, b: y"), workloadUsingKey()] };
const inUseHazard = ["in-use:secret:keys:b"];

/**
 * Each case has a title, a sequence of deploys, and the IDs of the hazards (risky changes) expected for the last
 * deploy. An orphan is a workload that was removed from the files but still runs.
 */
const cases: HazardTestCase[] = [
  ["a key that a workload needs", [withKeysAAndB, { manifests: [secret("a: x"), workloadUsingKey()] }], inUseHazard],
  ["a key that an orphan needs", [withKeysAAndB, { manifests: [secret("a: x")] }], inUseHazard],
  [
    "a key that is removed together with its workload",
    [withKeysAAndB, { manifests: [secret("a: x")], prunes: true }],
    [],
  ],
  [
    "a key that is removed together with the variable that reads it",
    [withKeysAAndB, { manifests: [secret("a: x"), workload("app")] }],
    [],
  ],
  ["an optional key", [withKeysAAndB, { manifests: [secret("a: x"), workloadUsingKey("optional: true")] }], []],
];

test.each(cases)("checks whether a removed Secret key is still needed: %s", async (_, history, expected) => {
  expect(await hazardsAfter(history)).toEqual([...expected]);
});

const ingressTo =
  (name: string): ScenarioStep =>
  (cluster) =>
    cluster.put("/apis/networking.k8s.io/v1/namespaces/shop/ingresses/domain", {
      metadata: { name: "domain" },
      spec: { rules: [{ host: "shop.test", http: { paths: [{ backend: { service: { name } } }] } }] },
    });
const httpRouteTo =
  (backend: object): ScenarioStep =>
  (cluster) =>
    cluster.put("/apis/gateway.networking.k8s.io/v1/namespaces/shop/httproutes/domain", {
      metadata: { name: "domain" },
      spec: { hostnames: ["shop.test"], rules: [{ backendRefs: [backend] }] },
    });
const ownService: ScenarioStep = (cluster) =>
  cluster.put("/api/v1/namespaces/shop/services/front", {
    metadata: { name: "front" },
    spec: { selector: { "app.kubernetes.io/name": "web" } },
  });
const web = { services: service("web") };
const site = { services: service("site"), prunes: true };
const routeCases: HazardTestCase[] = [
  ["an Ingress", [web, ingressTo("web"), site], ["in-use:service:web"]],
  ["an Ingress with a Service of its own", [web, ownService, ingressTo("front"), site], ["in-use:service:web"]],
  ["an HTTPRoute", [web, httpRouteTo({ name: "web" }), site], ["in-use:service:web"]],
  ["an HTTPRoute to another namespace", [web, httpRouteTo({ name: "web", namespace: "blog" }), site], []],
  ["an Ingress to another service", [web, ingressTo("other"), site], []],
  ["a service that stays as an orphan", [web, ingressTo("web"), { ...site, prunes: false }], []],
  [
    "a service that changes its kind",
    [web, ingressTo("web"), { services: service("web", "deploy: {mode: global}") }],
    [],
  ],
];

test.each(routeCases)("checks whether a route still needs a removed service: %s", async (_, history, expected) => {
  expect(await hazardsAfter(history)).toEqual([...expected]);
});
