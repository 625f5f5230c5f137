import { describe, expect, test } from "bun:test";
import { leaseKind } from "../coordination/lease.ts";
import { endpointSliceKind } from "../discovery/endpoint_slice.ts";
import type { AnyKind } from "../kind.ts";
import {
  problemsOnCreate,
  problemsOnStatusUpdate,
  problemsOnUpdate,
  simulateUpdate,
} from "../machinery/validation.test_support.ts";
import { bindingKind } from "./binding.ts";
import { configMapKind } from "./config_map.ts";
import { endpointsKind } from "./endpoints.ts";
import { eventKind } from "./event.ts";
import { namespaceKind } from "./namespace.ts";
import { nodeKind } from "./node.ts";
import { secretKind } from "./secret.ts";
import { serviceAccountKind } from "./service_account.ts";

type Fields = Record<string, unknown>;
const base64 = (text: string) => btoa(text);
const mebibyte = 1024 * 1024;
const immutableError = "field is immutable when `immutable` is set";

describe("validation accepts", () => {
  const cases: [string, AnyKind, Fields][] = [
    ["a config map", configMapKind, { data: { "a.b": "x" }, binaryData: { c: base64("y") } }],
    ["a config map of exactly 1 MiB", configMapKind, { data: { a: "x".repeat(mebibyte) } }],
    ["a secret", secretKind, { stringData: { a: "x" } }],
    ["a secret for TLS", secretKind, { type: "kubernetes.io/tls", data: { "tls.crt": "", "tls.key": "" } }],
    [
      "a secret for a registry",
      secretKind,
      { type: "kubernetes.io/dockerconfigjson", stringData: { ".dockerconfigjson": '{"auths":{}}' } },
    ],
    ["a service account", serviceAccountKind, {}],
    ["a namespace", namespaceKind, {}],
    ["a node", nodeKind, { spec: { taints: [{ key: "a", effect: "NoSchedule" }] }, status: { capacity: { cpu: 4 } } }],
    ["a lease", leaseKind, { spec: { leaseDurationSeconds: 40, renewTime: "2026-11-23T21:00:00.000000Z" } }],
    ["a binding", bindingKind, { target: { kind: "Node", name: "n1" } }],
    ["endpoints", endpointsKind, { subsets: [{ addresses: [{ ip: "10.42.0.1" }], ports: [{ port: 80 }] }] }],
    [
      "an endpoint slice",
      endpointSliceKind,
      { addressType: "IPv4", endpoints: [{ addresses: ["10.42.0.1"] }], ports: [{ name: "http", port: 80 }] },
    ],
    ["an event", eventKind, { involvedObject: { kind: "Pod", name: "a", namespace: "default" } }],
    ["an event about a node", eventKind, { involvedObject: { kind: "Node", name: "a" } }],
    [
      "an event with eventTime and reporting fields",
      eventKind,
      {
        involvedObject: { kind: "Node", name: "a" },
        eventTime: "2026-11-23T21:00:00.000000Z",
        reportingComponent: "example.com/x",
        reportingInstance: "x-1",
        action: "Binding",
        reason: "Scheduled",
      },
    ],
  ];
  for (const [title, kind, body] of cases) test(title, () => expect(problemsOnCreate(kind, body)).toEqual([]));
});

describe("validation rejects", () => {
  const cases: [string, AnyKind, Fields, string[]][] = [
    [
      "a config map key that is not a valid file name",
      configMapKind,
      { data: { "a/b": "x" } },
      [
        "data[a/b]: Invalid value: \"a/b\": a valid config key must consist of alphanumeric characters, '-', '_' or '.' (e.g. 'key.name',  or 'KEY_NAME',  or 'key-name', regex used for validation is '[-._a-zA-Z0-9]+')",
      ],
    ],
    [
      "a config map key in both data and binaryData",
      configMapKind,
      { data: { a: "x" }, binaryData: { a: "" } },
      ['data[a]: Invalid value: "a": duplicate of key present in binaryData'],
    ],
    [
      "a config map beyond 1 MiB",
      configMapKind,
      { data: { a: "x".repeat(mebibyte + 1) } },
      ["[]: Too long: may not be more than 1048576 bytes"],
    ],
    [
      "a secret beyond 1 MiB",
      secretKind,
      { data: { a: base64("x".repeat(mebibyte + 1)) } },
      ["[]: Too long: may not be more than 1048576 bytes"],
    ],
    [
      "a TLS secret without tls.key",
      secretKind,
      { type: "kubernetes.io/tls", data: { "tls.crt": "" } },
      ["data[tls.key]: Required value"],
    ],
    [
      "a registry secret with invalid JSON",
      secretKind,
      { type: "kubernetes.io/dockerconfigjson", stringData: { ".dockerconfigjson": "password" } },
      ['data[.dockerconfigjson]: Invalid value: "<secret contents redacted>": must be valid JSON'],
    ],
    [
      "a token secret without a service account name",
      secretKind,
      { type: "kubernetes.io/service-account-token" },
      ["metadata.annotations[kubernetes.io/service-account.name]: Required value"],
    ],
    [
      "a taint without an effect",
      nodeKind,
      { spec: { taints: [{ key: "a" }] } },
      ["spec.taints[0].effect: Required value"],
    ],
    [
      "a duplicate taint",
      nodeKind,
      {
        spec: {
          taints: [
            { key: "a", effect: "NoSchedule" },
            { key: "a", value: "b", effect: "NoSchedule" },
          ],
        },
      },
      ['spec.taints[1]: Duplicate value: "a:NoSchedule"'],
    ],
    [
      "an invalid pod CIDR",
      nodeKind,
      { spec: { podCIDRs: ["x"] } },
      ['spec.podCIDRs[0]: Invalid value: "x": must be a valid CIDR value, (e.g. 10.9.8.0/24 or 2001:db8::/64)'],
    ],
    [
      "a lease with a duration of zero",
      leaseKind,
      { spec: { leaseDurationSeconds: 0 } },
      ["spec.leaseDurationSeconds: Invalid value: 0: must be greater than 0"],
    ],
    [
      "a binding without a node",
      bindingKind,
      { target: { kind: "Pod" } },
      ['target.kind: Unsupported value: "Pod": supported values: "<empty>", "Node"', "target.name: Required value"],
    ],
    [
      "endpoints without an address",
      endpointsKind,
      { subsets: [{}] },
      ["subsets[0]: Required value: must specify `addresses` or `notReadyAddresses`"],
    ],
    [
      "endpoints with a loopback address",
      endpointsKind,
      { subsets: [{ addresses: [{ ip: "127.0.0.1" }] }] },
      [
        'subsets[0].addresses[0].ip: Invalid value: "127.0.0.1": may not be in the loopback range (127.0.0.0/8, ::1/128)',
      ],
    ],
    ["an endpoint slice without an address type", endpointSliceKind, {}, ["addressType: Required value"]],
    [
      "an endpoint without an address",
      endpointSliceKind,
      { addressType: "IPv4", endpoints: [{}] },
      ["endpoints[0].addresses: Required value: must contain at least 1 address"],
    ],
    [
      "an endpoint of the wrong IP family",
      endpointSliceKind,
      { addressType: "IPv4", endpoints: [{ addresses: ["fd00::1"] }] },
      ['endpoints[0].addresses[0]: Invalid value: "fd00::1": must be a valid IPv4 address'],
    ],
    [
      "too many endpoints",
      endpointSliceKind,
      { addressType: "IPv4", endpoints: Array.from({ length: 1001 }, () => ({ addresses: ["10.42.0.1"] })) },
      ["endpoints: Too many: 1001: must have at most 1000 items"],
    ],
    [
      "an event about an object in another namespace",
      eventKind,
      { involvedObject: { kind: "Pod", name: "a", namespace: "other" } },
      ['involvedObject.namespace: Invalid value: "other": does not match event.namespace'],
    ],
    [
      "an event without a reporting component",
      eventKind,
      { involvedObject: { kind: "Node" }, eventTime: "2026-11-23T21:00:00.000000Z", action: "a", reason: "b" },
      [
        "reportingComponent: Required value",
        'reportingComponent: Invalid value: "": name part must be non-empty',
        `reportingComponent: Invalid value: "": name part must consist of alphanumeric characters, '-', '_' or '.', and must start and end with an alphanumeric character (e.g. 'MyName',  or 'my.name',  or '123-abc', regex used for validation is '([A-Za-z0-9][-A-Za-z0-9_.]*)?[A-Za-z0-9]')`,
        "reportingInstance: Required value",
      ],
    ],
    [
      "a namespace with dots",
      namespaceKind,
      { metadata: { name: "a.b" } },
      ['metadata.name: Invalid value: "a.b": must not contain dots'],
    ],
  ];
  for (const [title, kind, body, expectedProblems] of cases)
    test(title, () => expect(problemsOnCreate(kind, body)).toEqual(expectedProblems));
});

describe("an update", () => {
  test("cannot change the data of an immutable config map", () => {
    const before = { immutable: true, data: { a: "x" } };
    expect(problemsOnUpdate(configMapKind, before, { ...before, metadata: { labels: { a: "b" } } })).toEqual([]);
    expect(problemsOnUpdate(configMapKind, before, { data: { a: "y" } })).toEqual([
      `immutable: Forbidden: ${immutableError}`,
      `data: Forbidden: ${immutableError}`,
    ]);
    expect(problemsOnUpdate(configMapKind, { data: { a: "x" } }, { immutable: true, data: { a: "y" } })).toEqual([]);
  });

  test("cannot change a secret's type, or its immutable data", () => {
    expect(problemsOnUpdate(secretKind, { type: "a" }, { type: "b" })).toEqual([
      'type: Invalid value: "b": field is immutable',
    ]);
    const before = { immutable: true, stringData: { a: "x" } };
    expect(problemsOnUpdate(secretKind, before, { immutable: true, stringData: { a: "y" } })).toEqual([
      `data: Forbidden: ${immutableError}`,
    ]);
  });

  test("cannot change a slice's address type", () =>
    expect(problemsOnUpdate(endpointSliceKind, { addressType: "IPv4" }, { addressType: "IPv6" })).toEqual([
      'addressType: Invalid value: "IPv6": field is immutable',
    ]));

  test("can set a node's pod CIDR only once", () => {
    const cidr = (range: string) => ({ spec: { podCIDRs: [range] } });
    expect(problemsOnUpdate(nodeKind, {}, cidr("10.42.0.0/24"))).toEqual([]);
    const expectedProblems = ['spec.podCIDRs: Forbidden: node updates may not change podCIDR except from "" to valid'];
    expect(problemsOnUpdate(nodeKind, cidr("10.42.0.0/24"), cidr("10.42.1.0/24"))).toEqual(expectedProblems);
    const withLegacyField = { spec: { podCIDR: "10.42.1.0/24", podCIDRs: ["10.42.0.0/24"] } };
    expect(problemsOnUpdate(nodeKind, cidr("10.42.0.0/24"), withLegacyField)).toEqual(expectedProblems);
  });

  test("cannot remove a namespace's finalizer", () => {
    const { object } = simulateUpdate(namespaceKind, {}, { spec: { finalizers: [] } });
    expect(object.spec?.finalizers).toEqual(["kubernetes"]);
    expect(object.metadata?.labels).toEqual({ "kubernetes.io/metadata.name": "web" });
  });

  test("cannot set a namespace to Terminating unless it is being deleted", () => {
    const terminating = { status: { phase: "Terminating" } };
    expect(problemsOnStatusUpdate(namespaceKind, {}, { phase: "Active" }, terminating)).toEqual([
      "status.phase: Invalid value: \"Terminating\": may only be 'Active' if `deletionTimestamp` is empty",
    ]);
  });
});
