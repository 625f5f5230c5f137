import { expect, test } from "bun:test";
import { parseSettingsSecret, settingsSecret } from "../../../apps/model/settings/saved.ts";
import { unpublished, withoutDeployHistory, withoutSharedWrites } from "./copy.ts";

test.each([
  [{ containers: [{ ports: [{ containerPort: 80 }] }] }, 1],
  [{ containers: [{ ports: [{ containerPort: 80, hostPort: 8080 }] }] }, 0],
  [{ containers: [], hostNetwork: true }, 0],
])("a copy does not compete for the original's host ports: %j", (spec, replicas) => {
  const object = { apiVersion: "apps/v1", spec: { replicas: 1, template: { spec } } };
  expect(withoutSharedWrites({ plural: "deployments", object }).copy?.object).toMatchObject({ spec: { replicas } });
});

test.each([
  ["networking.k8s.io/v1", "ingresses", 0],
  ["traefik.io/v1alpha1", "ingressroutes", 0],
  ["gateway.networking.k8s.io/v1", "gateways", 0],
  ["gateway.networking.k8s.io/v1", "httproutes", 0],
  ["gateway.networking.k8s.io/v1alpha2", "tcproutes", 0],
  ["networking.k8s.io/v1", "networkpolicies", 1],
])("a copy has no routes: %s %s", (apiVersion, plural, count) => {
  expect(unpublished([{ plural, object: { apiVersion } }])).toHaveLength(count);
});

test.each([
  { type: "LoadBalancer", externalTrafficPolicy: "Local", loadBalancerSourceRanges: ["192.0.2.0/24"] },
  { type: "ClusterIP", externalIPs: ["192.0.2.1"], externalTrafficPolicy: "Cluster" },
])("a copy's Service is internal: %j", (spec) => {
  const ports = [{ port: 8080 }];
  const [copy] = unpublished([{ plural: "services", object: { spec: { ...spec, ports } } }]);
  expect(copy?.object.spec).toEqual({ type: "ClusterIP", ports });
});

test("a copy's settings lose what belongs to the original, and keep the rest", () => {
  const kept = { variables: { A: "1" }, directories: ["/srv/shop"], isDockerfileApp: true, port: 80 };
  const volumes = { "/data": "data", "/conf": "./conf:ro" };
  const original = {
    ...kept,
    host: "shop.test",
    hostService: "web",
    tls: "auto" as const,
    domains: { "api.test": "api" },
    redirects: { "www.test": "api.test", "old.test": "from-labels.test" },
    volumes: { ...volumes, "/a": "./a", "/b": "/srv/b" },
  };
  const [copy] = withoutDeployHistory([{ plural: "secrets", object: { ...settingsSecret("shop", original) } }]);
  expect(parseSettingsSecret(copy?.object)).toEqual({ ...kept, volumes });
});
