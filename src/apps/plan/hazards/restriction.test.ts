import { expect, test } from "bun:test";
import { type HazardTestCase, hazardsAfter, service, workload } from "../../check/cluster.test_support.ts";

const ingress = (name: string, annotation = "", host = "shop.test") =>
  `{apiVersion: networking.k8s.io/v1, kind: Ingress, metadata: {name: ${name}, annotations: {${annotation && `nginx.ingress.kubernetes.io/${annotation}`}}}, spec: {rules: [{host: ${host}, http: {paths: [{path: /}]}}]}}`;
const policy = (name: string, extraFields = "") =>
  `{apiVersion: networking.k8s.io/v1, kind: NetworkPolicy, metadata: {name: ${name}}, spec: {podSelector: {matchLabels: {app: db}}, ${extraFields}}}`;
const loadBalancerService = (ranges: string) =>
  `{apiVersion: v1, kind: Service, metadata: {name: db}, spec: {type: LoadBalancer, ports: [{port: 80}], loadBalancerSourceRanges: [${ranges}]}}`;
const deployWithPruning = (...manifests: string[]) => ({ manifests, prunes: true });
const withBasicAuth = deployWithPruning(ingress("a", "auth-type: basic"));
const withAllowList = (range: string) => deployWithPruning(ingress("a", `whitelist-source-range: ${range}`));
const withNetworkPolicy = deployWithPruning(policy("p"), workload("db"));
const onInternalNetwork = {
  services: service("db", "networks: [back]"),
  networks: "back: {internal: true}, front: {}",
};

/**
 * Each case has a title, a sequence of deploys, and the IDs of the hazards (risky changes) expected for the last
 * deploy.
 */
const cases: HazardTestCase[] = [
  ["a removed auth annotation", [withBasicAuth, deployWithPruning(ingress("a"))], ["restriction:ingress:a"]],
  [
    "a renamed Ingress without its auth annotation",
    [withBasicAuth, deployWithPruning(ingress("b"))],
    ["restriction:ingress:b"],
  ],
  ["a switch to another authentication method", [withBasicAuth, deployWithPruning(ingress("a", "auth-url: x"))], []],
  [
    "an auth annotation that is removed together with its route",
    [withBasicAuth, deployWithPruning(ingress("b", "", "blog.test"))],
    [],
  ],
  [
    "an allow-list that is widened to all addresses",
    [withAllowList("10.0.0.0/8"), withAllowList("0.0.0.0/0")],
    ["restriction:ingress:a"],
  ],
  ["another allow-list", [withAllowList("10.0.0.0/8"), withAllowList("10.1.0.0/16")], []],
  [
    "removed source ranges",
    [deployWithPruning(loadBalancerService("10.0.0.0/8")), deployWithPruning(loadBalancerService(""))],
    ["restriction:service:db"],
  ],
  ["a pruned policy", [withNetworkPolicy, deployWithPruning(workload("db"))], ["restriction:network:db"]],
  ["a policy that is removed from the files but not pruned", [withNetworkPolicy, { manifests: [workload("db")] }], []],
  ["a renamed policy", [withNetworkPolicy, deployWithPruning(policy("q"), workload("db"))], []],
  [
    "a policy that allows everything",
    [withNetworkPolicy, deployWithPruning(policy("p", "ingress: [{}]"), workload("db"))],
    ["restriction:network:db"],
  ],
  [
    "pods whose new labels no longer match their policy",
    [withNetworkPolicy, deployWithPruning(policy("p"), workload("db", "", "", "pg"))],
    ["restriction:network:db"],
  ],
  [
    "a network that is no longer internal",
    [onInternalNetwork, { ...onInternalNetwork, networks: "back: {}" }],
    ["restriction:network:db"],
  ],
  [
    "a service that joins a network",
    [onInternalNetwork, { ...onInternalNetwork, services: service("db", "networks: [back, front]") }],
    [],
  ],
  ["a published port", [{ services: service("db") }, { services: service("db", 'ports: ["80:80"]') }], []],
];

test.each(cases)("checks whether a deploy removes an access restriction: %s", async (_, history, expected) => {
  expect(await hazardsAfter(history)).toEqual([...expected]);
});
