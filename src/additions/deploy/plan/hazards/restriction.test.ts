import { expect, test } from "bun:test";
import { type Case, hazardsAfter, service, workload } from "../cluster.test_support.ts";

const ingress = (name: string, annotation = "", host = "shop.test") =>
  `{apiVersion: networking.k8s.io/v1, kind: Ingress, metadata: {name: ${name}, annotations: {${annotation && `nginx.ingress.kubernetes.io/${annotation}`}}}, spec: {rules: [{host: ${host}, http: {paths: [{path: /}]}}]}}`;
const policy = (name: string, extraFields = "") =>
  `{apiVersion: networking.k8s.io/v1, kind: NetworkPolicy, metadata: {name: ${name}}, spec: {podSelector: {matchLabels: {app: db}}, ${extraFields}}}`;
const balancer = (ranges: string) =>
  `{apiVersion: v1, kind: Service, metadata: {name: db}, spec: {type: LoadBalancer, ports: [{port: 80}], loadBalancerSourceRanges: [${ranges}]}}`;
const files = (...manifests: string[]) => ({ manifests, prunes: true });
const withLogin = files(ingress("a", "auth-type: basic"));
const withAllowList = (range: string) => files(ingress("a", `whitelist-source-range: ${range}`));
const withNetworkPolicy = files(policy("p"), workload("db"));
const onInternalNetwork = {
  services: service("db", "networks: [back]"),
  networks: "back: {internal: true}, front: {}",
};

/**
 * Each case has a title, a sequence of deploys, and the IDs of the hazards (risky changes) expected for the last
 * deploy.
 */
const cases: Case[] = [
  ["a removed login", [withLogin, files(ingress("a"))], ["restriction:ingress:a"]],
  ["a renamed Ingress without its login", [withLogin, files(ingress("b"))], ["restriction:ingress:b"]],
  ["another kind of login", [withLogin, files(ingress("a", "auth-url: x"))], []],
  ["a login that goes with its route", [withLogin, files(ingress("b", "", "blog.test"))], []],
  ["an allow-list of everything", [withAllowList("10.0.0.0/8"), withAllowList("0.0.0.0/0")], ["restriction:ingress:a"]],
  ["another allow-list", [withAllowList("10.0.0.0/8"), withAllowList("10.1.0.0/16")], []],
  ["removed source ranges", [files(balancer("10.0.0.0/8")), files(balancer(""))], ["restriction:service:db"]],
  ["a pruned policy", [withNetworkPolicy, files(workload("db"))], ["restriction:network:db"]],
  ["a policy that stays as an orphan", [withNetworkPolicy, { manifests: [workload("db")] }], []],
  ["a renamed policy", [withNetworkPolicy, files(policy("q"), workload("db"))], []],
  [
    "a policy that allows everything",
    [withNetworkPolicy, files(policy("p", "ingress: [{}]"), workload("db"))],
    ["restriction:network:db"],
  ],
  [
    "pods that leave their policy",
    [withNetworkPolicy, files(policy("p"), workload("db", "", "", "pg"))],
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
