import { describe, expect, test } from "bun:test";
import type { AnyKind } from "../kind.ts";
import { problemsOnCreate, problemsOnUpdate, storedObject } from "../machinery/validation.test_support.ts";
import { ingressKind } from "./ingress.ts";
import { ingressClassKind } from "./ingress_class.ts";
import { ipAddressKind } from "./ip_address.ts";
import { networkPolicyKind } from "./network_policy.ts";
import { serviceCidrKind } from "./service_cidr.ts";

type Fields = Record<string, unknown>;
const backend = { service: { name: "web", port: { number: 80 } } };
const path = { path: "/", pathType: "Prefix", backend };
const specWithPath = (changes: Fields) => ({ rules: [{ http: { paths: [{ ...path, ...changes }] } }] });
const specWithPeer = (peer: Fields) => ({ ingress: [{ from: [peer] }] });
const specWithPort = (port: Fields) => ({ ingress: [{ ports: [port] }] });

describe("validation rejects, with Kubernetes' message,", () => {
  const cases: [string, AnyKind, Fields, string][] = [
    [
      "an Ingress without rules or a default backend",
      ingressKind,
      {},
      "spec: Invalid value: []: either `defaultBackend` or `rules` must be specified",
    ],
    [
      "a path without its type",
      ingressKind,
      specWithPath({ pathType: undefined }),
      "spec.rules[0].http.paths[0].pathType: Required value: pathType must be specified",
    ],
    [
      "a relative path",
      ingressKind,
      specWithPath({ path: "shop" }),
      'spec.rules[0].http.paths[0].path: Invalid value: "shop": must be an absolute path',
    ],
    [
      "a path that ends in '/..'",
      ingressKind,
      specWithPath({ path: "/a/.." }),
      "spec.rules[0].http.paths[0].path: Invalid value: \"/a/..\": cannot end with '/..'",
    ],
    [
      "an unknown type of path",
      ingressKind,
      specWithPath({ pathType: "Regex" }),
      'spec.rules[0].http.paths[0].pathType: Unsupported value: "Regex": supported values: "Exact", "ImplementationSpecific", "Prefix"',
    ],
    [
      "a backend without a port",
      ingressKind,
      { defaultBackend: { service: { name: "web" } } },
      "spec.defaultBackend: Required value: port name or number is required",
    ],
    [
      "a backend with both a service and a resource",
      ingressKind,
      { defaultBackend: { ...backend, resource: { kind: "Bucket", name: "b" } } },
      'spec.defaultBackend: Invalid value: "": cannot set both resource and service backends',
    ],
    [
      "an IP address as a host",
      ingressKind,
      { rules: [{ host: "10.0.0.1", http: { paths: [path] } }] },
      'spec.rules[0].host: Invalid value: "10.0.0.1": must be a DNS name, not an IP address',
    ],
    [
      "an IngressClass whose controller has no domain",
      ingressClassKind,
      { controller: "proxy" },
      'spec.controller: Invalid value: "proxy": must be a domain-prefixed path (such as "acme.io/foo")',
    ],
    [
      "namespace-scoped IngressClass parameters without a namespace",
      ingressClassKind,
      { controller: "a.io/b", parameters: { kind: "K", name: "n", scope: "Namespace" } },
      "spec.parameters.namespace: Required value: `parameters.scope` is set to 'Namespace'",
    ],
    [
      "an empty NetworkPolicy peer",
      networkPolicyKind,
      specWithPeer({}),
      "spec.ingress[0].from[0]: Required value: must specify a peer",
    ],
    [
      "a peer with both a selector and an ipBlock",
      networkPolicyKind,
      specWithPeer({ podSelector: {}, ipBlock: { cidr: "10.0.0.0/8" } }),
      "spec.ingress[0].from[0]: Forbidden: may not specify both ipBlock and another peer",
    ],
    [
      "an ipBlock.except range outside the CIDR",
      networkPolicyKind,
      specWithPeer({ ipBlock: { cidr: "10.0.0.0/8", except: ["192.168.0.0/16"] } }),
      'spec.ingress[0].from[0].ipBlock.except[0]: Invalid value: "192.168.0.0/16": must be a strict subset of `cidr`',
    ],
    [
      "an endPort below the port",
      networkPolicyKind,
      specWithPort({ port: 80, endPort: 79 }),
      "spec.ingress[0].ports[0].endPort: Invalid value: 80: must be greater than or equal to `port`",
    ],
    [
      "an endPort without a port",
      networkPolicyKind,
      specWithPort({ endPort: 79 }),
      "spec.ingress[0].ports[0].endPort: Invalid value: 79: may not be specified when `port` is not specified",
    ],
    ["a ServiceCIDR without a CIDR", serviceCidrKind, {}, "spec.cidrs: Required value: at least one CIDR required"],
    [
      "two CIDRs of the same IP family",
      serviceCidrKind,
      { cidrs: ["10.0.0.0/24", "10.1.0.0/24"] },
      'spec.cidrs: Invalid value: ["10.0.0.0/24","10.1.0.0/24"]: may specify no more than one IP for each IP family, i.e 192.168.0.0/24 and 2001:db8::/64',
    ],
  ];
  for (const [title, kind, spec, problem] of cases)
    test(title, () => expect(problemsOnCreate(kind, { spec })).toEqual([problem]));

  test("an IPAddress with an invalid name, or without a parentRef", () => {
    const spec = { parentRef: { resource: "services", namespace: "default", name: "web" } };
    expect(problemsOnCreate(ipAddressKind, { metadata: { name: "web" }, spec })).toEqual([
      'metadata.name: Invalid value: "web": must be a valid IP address, (e.g. 10.9.8.7 or 2001:db8::ffff)',
    ]);
    expect(problemsOnCreate(ipAddressKind, { metadata: { name: "10.0.0.1" } })).toEqual([
      "spec.parentRef: Required value",
    ]);
  });
});

describe("an update", () => {
  const metadata = { name: "10.0.0.1" };
  const cases: [string, AnyKind, Fields, Fields, string[]][] = [
    [
      "cannot change an IngressClass's controller",
      ingressClassKind,
      { spec: { controller: "a.io/b" } },
      { spec: { controller: "a.io/c" } },
      ['spec.controller: Invalid value: "a.io/c": field is immutable'],
    ],
    [
      "cannot change an IPAddress's parentRef",
      ipAddressKind,
      { metadata, spec: { parentRef: { resource: "a", name: "b" } } },
      { metadata, spec: { parentRef: { resource: "a", name: "c" } } },
      ['spec.parentRef: Invalid value: {"resource":"a","name":"c"}: field is immutable'],
    ],
    [
      "cannot change a ServiceCIDR's CIDR",
      serviceCidrKind,
      { spec: { cidrs: ["10.0.0.0/24"] } },
      { spec: { cidrs: ["10.1.0.0/24"] } },
      ['spec.cidrs[0]: Invalid value: "10.1.0.0/24": field is immutable'],
    ],
    [
      "can add a CIDR of the other IP family",
      serviceCidrKind,
      { spec: { cidrs: ["10.0.0.0/24"] } },
      { spec: { cidrs: ["10.0.0.0/24", "2001:db8::/112"] } },
      [],
    ],
  ];
  for (const [title, kind, before, after, problems] of cases)
    test(title, () => expect(problemsOnUpdate(kind, before, after)).toEqual(problems));
});

test("policyTypes defaults to Ingress, plus Egress if there are egress rules", () => {
  expect(storedObject(networkPolicyKind, {}).spec.policyTypes).toEqual(["Ingress"]);
  const { spec } = storedObject(networkPolicyKind, { spec: { egress: [{ ports: [{ port: 53 }] }] } });
  expect(spec.policyTypes).toEqual(["Ingress", "Egress"]);
  expect(spec.egress?.[0]?.ports).toEqual([{ port: 53, protocol: "TCP" }]);
});

test("the deprecated ingress class annotation produces a warning", () => {
  const annotations = { "kubernetes.io/ingress.class": "proxy" };
  expect(ingressKind.warnings?.({ metadata: { annotations }, spec: {} })).toEqual([
    "annotation \"kubernetes.io/ingress.class\" is deprecated, please use 'spec.ingressClassName' instead",
  ]);
});
