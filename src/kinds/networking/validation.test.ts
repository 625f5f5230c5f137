import { describe, expect, test } from "bun:test";
import type { AnyKind } from "../kind.ts";
import { createProblems, stored, updateProblems } from "../machinery/validation.test_support.ts";
import { ingressKind } from "./ingress.ts";
import { ingressClassKind } from "./ingress_class.ts";
import { ipAddressKind } from "./ip_address.ts";
import { networkPolicyKind } from "./network_policy.ts";
import { serviceCidrKind } from "./service_cidr.ts";

type Fields = Record<string, unknown>;
const backend = { service: { name: "web", port: { number: 80 } } };
const path = { path: "/", pathType: "Prefix", backend };
const rule = (changes: Fields) => ({ rules: [{ http: { paths: [{ ...path, ...changes }] } }] });
const from = (peer: Fields) => ({ ingress: [{ from: [peer] }] });
const port = (port: Fields) => ({ ingress: [{ ports: [port] }] });

describe("refused, in Kubernetes' words:", () => {
  const cases: [string, AnyKind, Fields, string][] = [
    [
      "an Ingress that leads nowhere",
      ingressKind,
      {},
      "spec: Invalid value: []: either `defaultBackend` or `rules` must be specified",
    ],
    [
      "a path without its type",
      ingressKind,
      rule({ pathType: undefined }),
      "spec.rules[0].http.paths[0].pathType: Required value: pathType must be specified",
    ],
    [
      "a relative path",
      ingressKind,
      rule({ path: "shop" }),
      'spec.rules[0].http.paths[0].path: Invalid value: "shop": must be an absolute path',
    ],
    [
      "a path upwards",
      ingressKind,
      rule({ path: "/a/.." }),
      "spec.rules[0].http.paths[0].path: Invalid value: \"/a/..\": cannot end with '/..'",
    ],
    [
      "an unknown type of path",
      ingressKind,
      rule({ pathType: "Regex" }),
      'spec.rules[0].http.paths[0].pathType: Unsupported value: "Regex": supported values: "Exact", "ImplementationSpecific", "Prefix"',
    ],
    [
      "a backend without a port",
      ingressKind,
      { defaultBackend: { service: { name: "web" } } },
      "spec.defaultBackend: Required value: port name or number is required",
    ],
    [
      "two backends in one",
      ingressKind,
      { defaultBackend: { ...backend, resource: { kind: "Bucket", name: "b" } } },
      'spec.defaultBackend: Invalid value: "": cannot set both resource and service backends',
    ],
    [
      "an address as a host",
      ingressKind,
      { rules: [{ host: "10.0.0.1", http: { paths: [path] } }] },
      'spec.rules[0].host: Invalid value: "10.0.0.1": must be a DNS name, not an IP address',
    ],
    [
      "a class whose controller has no domain",
      ingressClassKind,
      { controller: "proxy" },
      'spec.controller: Invalid value: "proxy": must be a domain-prefixed path (such as "acme.io/foo")',
    ],
    [
      "parameters of a namespace without it",
      ingressClassKind,
      { controller: "a.io/b", parameters: { kind: "K", name: "n", scope: "Namespace" } },
      "spec.parameters.namespace: Required value: `parameters.scope` is set to 'Namespace'",
    ],
    [
      "a peer that is nobody",
      networkPolicyKind,
      from({}),
      "spec.ingress[0].from[0]: Required value: must specify a peer",
    ],
    [
      "a peer that is two things",
      networkPolicyKind,
      from({ podSelector: {}, ipBlock: { cidr: "10.0.0.0/8" } }),
      "spec.ingress[0].from[0]: Forbidden: may not specify both ipBlock and another peer",
    ],
    [
      "an exception that is none",
      networkPolicyKind,
      from({ ipBlock: { cidr: "10.0.0.0/8", except: ["192.168.0.0/16"] } }),
      'spec.ingress[0].from[0].ipBlock.except[0]: Invalid value: "192.168.0.0/16": must be a strict subset of `cidr`',
    ],
    [
      "an end before the beginning",
      networkPolicyKind,
      port({ port: 80, endPort: 79 }),
      "spec.ingress[0].ports[0].endPort: Invalid value: 80: must be greater than or equal to `port`",
    ],
    [
      "an end without a beginning",
      networkPolicyKind,
      port({ endPort: 79 }),
      "spec.ingress[0].ports[0].endPort: Invalid value: 79: may not be specified when `port` is not specified",
    ],
    ["a ServiceCIDR without a network", serviceCidrKind, {}, "spec.cidrs: Required value: at least one CIDR required"],
    [
      "two networks of one family",
      serviceCidrKind,
      { cidrs: ["10.0.0.0/24", "10.1.0.0/24"] },
      'spec.cidrs: Invalid value: ["10.0.0.0/24","10.1.0.0/24"]: may specify no more than one IP for each IP family, i.e 192.168.0.0/24 and 2001:db8::/64',
    ],
  ];
  for (const [what, kind, spec, problem] of cases)
    test(what, () => expect(createProblems(kind, { spec })).toEqual([problem]));

  test("an IPAddress whose name is none, or that is nobody's", () => {
    const spec = { parentRef: { resource: "services", namespace: "default", name: "web" } };
    expect(createProblems(ipAddressKind, { metadata: { name: "web" }, spec })).toEqual([
      'metadata.name: Invalid value: "web": must be a valid IP address, (e.g. 10.9.8.7 or 2001:db8::ffff)',
    ]);
    expect(createProblems(ipAddressKind, { metadata: { name: "10.0.0.1" } })).toEqual([
      "spec.parentRef: Required value",
    ]);
  });
});

describe("what may not change:", () => {
  const metadata = { name: "10.0.0.1" };
  const cases: [string, AnyKind, Fields, Fields, string[]][] = [
    [
      "the controller of a class",
      ingressClassKind,
      { spec: { controller: "a.io/b" } },
      { spec: { controller: "a.io/c" } },
      ['spec.controller: Invalid value: "a.io/c": field is immutable'],
    ],
    [
      "whose an address is",
      ipAddressKind,
      { metadata, spec: { parentRef: { resource: "a", name: "b" } } },
      { metadata, spec: { parentRef: { resource: "a", name: "c" } } },
      ['spec.parentRef: Invalid value: {"resource":"a","name":"c"}: field is immutable'],
    ],
    [
      "a network of Services",
      serviceCidrKind,
      { spec: { cidrs: ["10.0.0.0/24"] } },
      { spec: { cidrs: ["10.1.0.0/24"] } },
      ['spec.cidrs[0]: Invalid value: "10.1.0.0/24": field is immutable'],
    ],
    [
      "but one of the other family may join it",
      serviceCidrKind,
      { spec: { cidrs: ["10.0.0.0/24"] } },
      { spec: { cidrs: ["10.0.0.0/24", "2001:db8::/112"] } },
      [],
    ],
  ];
  for (const [what, kind, before, after, problems] of cases)
    test(what, () => expect(updateProblems(kind, before, after)).toEqual(problems));
});

test("a policy is about what comes in, and about what goes out where it says so", () => {
  expect(stored(networkPolicyKind, {}).spec.policyTypes).toEqual(["Ingress"]);
  const { spec } = stored(networkPolicyKind, { spec: { egress: [{ ports: [{ port: 53 }] }] } });
  expect(spec.policyTypes).toEqual(["Ingress", "Egress"]);
  expect(spec.egress?.[0]?.ports).toEqual([{ port: 53, protocol: "TCP" }]);
});

test("the old annotation for a class is warned of", () => {
  const annotations = { "kubernetes.io/ingress.class": "proxy" };
  expect(ingressKind.warnings?.({ metadata: { annotations }, spec: {} })).toEqual([
    "annotation \"kubernetes.io/ingress.class\" is deprecated, please use 'spec.ingressClassName' instead",
  ]);
});
