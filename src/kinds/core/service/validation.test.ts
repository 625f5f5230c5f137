import { describe, expect, test } from "bun:test";
import { problemsOnCreate, problemsOnUpdate, simulateUpdate } from "../../machinery/validation.test_support.ts";
import { serviceKind } from "../service.ts";

type Fields = Record<string, unknown>;
const ports = [{ port: 80 }];
const creationErrors = (spec: Fields) => problemsOnCreate(serviceKind, { spec });
const updateErrors = (before: Fields, after: Fields) =>
  problemsOnUpdate(serviceKind, { spec: before }, { spec: after });

describe("a service is accepted", () => {
  const cases: [string, Fields][] = [
    ["with one port", { ports }],
    [
      "with named ports",
      {
        ports: [
          { name: "a", port: 80, targetPort: "http" },
          { name: "b", port: 53, protocol: "UDP" },
        ],
      },
    ],
    [
      "with the same port number for TCP and UDP",
      {
        ports: [
          { name: "a", port: 53 },
          { name: "b", port: 53, protocol: "UDP" },
        ],
      },
    ],
    ["with type NodePort", { type: "NodePort", ports: [{ port: 80, nodePort: 30080 }] }],
    ["without ports if it is headless", { clusterIP: "None" }],
    ["with type ExternalName", { type: "ExternalName", externalName: "db.example.com." }],
    ["with affinity", { ports, sessionAffinity: "ClientIP" }],
    ["with an external IP", { ports, externalIPs: ["192.0.2.1"] }],
    ["with type LoadBalancer", { type: "LoadBalancer", ports, loadBalancerSourceRanges: ["10.0.0.0/8"] }],
  ];
  for (const [title, spec] of cases) test(title, () => expect(creationErrors(spec)).toEqual([]));
});

describe("a service is rejected for", () => {
  const rangeMessage = "must be between 1 and 65535, inclusive";
  const cases: [string, Fields, string, number?][] = [
    ["no ports", {}, "spec.ports: Required value"],
    // Two errors are expected, because targetPort defaults to the same invalid port.
    [
      "a port beyond 65535",
      { ports: [{ port: 65536 }] },
      `spec.ports[0].port: Invalid value: 65536: ${rangeMessage}`,
      2,
    ],
    ["ports without names", { ports: [{ name: "a", port: 80 }, { port: 81 }] }, "spec.ports[1].name: Required value"],
    [
      "duplicate port names",
      {
        ports: [
          { name: "a", port: 80 },
          { name: "a", port: 81 },
        ],
      },
      'spec.ports[1].name: Duplicate value: "a"',
    ],
    [
      "a duplicate port",
      {
        ports: [
          { name: "a", port: 80 },
          { name: "b", port: 80 },
        ],
      },
      'spec.ports[1]: Duplicate value: {"protocol":"TCP","port":80}',
    ],
    [
      "an unknown protocol",
      { ports: [{ port: 80, protocol: "ICMP" }] },
      'spec.ports[0].protocol: Unsupported value: "ICMP": supported values: "SCTP", "TCP", "UDP"',
    ],
    [
      "an invalid targetPort",
      { ports: [{ port: 80, targetPort: "Http" }] },
      'spec.ports[0].targetPort: Invalid value: "Http": must contain only alpha-numeric characters (a-z, 0-9), and hyphens (-)',
    ],
    [
      "a node port with type ClusterIP",
      { ports: [{ port: 80, nodePort: 30080 }] },
      "spec.ports[0].nodePort: Forbidden: may not be used when `type` is 'ClusterIP'",
    ],
    [
      "a duplicate node port",
      {
        type: "NodePort",
        ports: [
          { name: "a", port: 80, nodePort: 30080 },
          { name: "b", port: 81, nodePort: 30080 },
        ],
      },
      "spec.ports[1].nodePort: Duplicate value: 30080",
    ],
    [
      "an unknown type",
      { type: "Internal", ports },
      'spec.type: Unsupported value: "Internal": supported values: "ClusterIP", "ExternalName", "LoadBalancer", "NodePort"',
    ],
    ["type ExternalName without a name", { type: "ExternalName" }, "spec.externalName: Required value"],
    [
      "an invalid cluster IP",
      { ports, clusterIP: "x" },
      'spec.clusterIPs[0]: Invalid value: "x": must be a valid IP address, (e.g. 10.9.8.7 or 2001:db8::ffff)',
    ],
    [
      "clusterIP None with type NodePort",
      { type: "NodePort", clusterIP: "None", ports },
      "spec.clusterIPs[0]: Invalid value: \"None\": may not be set to 'None' for NodePort services",
    ],
    [
      "a loopback external IP",
      { ports, externalIPs: ["127.0.0.1"] },
      'spec.externalIPs[0]: Invalid value: "127.0.0.1": may not be in the loopback range (127.0.0.0/8, ::1/128)',
    ],
    [
      "an unknown session affinity",
      { ports, sessionAffinity: "Cookie" },
      'spec.sessionAffinity: Unsupported value: "Cookie": supported values: "ClientIP", "None"',
    ],
    [
      "an affinity timeout above one day",
      { ports, sessionAffinity: "ClientIP", sessionAffinityConfig: { clientIP: { timeoutSeconds: 86401 } } },
      "spec.sessionAffinityConfig.clientIP.timeoutSeconds: Invalid value: 86401: must be greater than 0 and less than 86400",
    ],
    [
      "externalTrafficPolicy without external access",
      { ports, externalTrafficPolicy: "Local" },
      'spec.externalTrafficPolicy: Invalid value: "Local": may only be set for externally-accessible services',
    ],
    ["an invalid selector", { ports, selector: { "a b": "c" } }, 'spec.selector: Invalid value: "a b"'],
    [
      "source ranges without a load balancer",
      { ports, loadBalancerSourceRanges: ["10.0.0.0/8"] },
      "spec.LoadBalancerSourceRanges: Forbidden: may only be used when `type` is 'LoadBalancer'",
    ],
    [
      "clusterIPs that contradict clusterIP",
      { ports, clusterIP: "10.43.0.1", clusterIPs: ["10.43.0.2"] },
      'spec.clusterIPs: Invalid value: ["10.43.0.2"]: first value must match `clusterIP`',
    ],
  ];
  for (const [title, spec, text, count = 1] of cases)
    test(title, () => {
      const problems = creationErrors(spec);
      expect(problems[0]).toStartWith(text);
      expect(problems.length).toBe(count);
    });
});

test("a service gets warnings for fields that its type ignores", () => {
  const warnings = (spec: Fields) => serviceKind.warnings?.({ spec });
  const headless = { type: "ClusterIP", clusterIP: "None" };
  expect(warnings({ ...headless, sessionAffinity: "None" })).toEqual([]);
  expect(warnings({ ...headless, sessionAffinity: "ClientIP", externalIPs: ["192.0.2.1"] })).toEqual([
    "spec.externalIPs is ignored for headless services",
    "spec.SessionAffinity is ignored for headless services",
  ]);
  expect(warnings({ type: "ClusterIP", externalName: "a.example.com" })).toEqual([
    'spec.externalName is ignored when spec.type is not "ExternalName"',
  ]);
});

describe("an update of a service", () => {
  const before = { ports, clusterIP: "10.43.0.1" };

  test("may not change clusterIP, whether or not clusterIPs keeps the old value", () => {
    const expectedProblems = ['spec.clusterIPs[0]: Invalid value: ["10.43.0.2"]: may not change once set'];
    expect(updateErrors(before, { ports, clusterIP: "10.43.0.2" })).toEqual(expectedProblems);
    expect(updateErrors(before, { ports, clusterIP: "10.43.0.2", clusterIPs: ["10.43.0.1"] })).toEqual(
      expectedProblems,
    );
  });

  test("keeps the cluster IP if it is omitted", () => {
    const { object } = simulateUpdate(serviceKind, { spec: before }, { spec: { ports: [{ port: 81 }] } });
    expect(object.spec).toMatchObject({ clusterIP: "10.43.0.1", clusterIPs: ["10.43.0.1"], ipFamilies: ["IPv4"] });
    expect(updateErrors(before, { ports: [{ port: 81 }] })).toEqual([]);
  });

  test("keeps node ports that are omitted", () => {
    const old = { ...before, type: "NodePort", ports: [{ name: "a", port: 80, nodePort: 30080 }] };
    const after = {
      type: "NodePort",
      ports: [
        { name: "b", port: 80 },
        { name: "c", port: 81 },
      ],
    };
    const { object } = simulateUpdate(serviceKind, { spec: old }, { spec: after });
    expect(object.spec?.ports?.map(({ nodePort }) => nodePort)).toEqual([30080, undefined]);
  });

  test("keeps healthCheckNodePort if it is omitted", () => {
    const old = { ...before, type: "LoadBalancer", externalTrafficPolicy: "Local", healthCheckNodePort: 30081 };
    const { object } = simulateUpdate(serviceKind, { spec: old }, { spec: { ...old, healthCheckNodePort: 0 } });
    expect(object.spec?.healthCheckNodePort).toBe(30081);
  });

  test("can move a node port from one service port to another", () => {
    const old = { ...before, type: "NodePort", ports: [{ name: "a", port: 80, nodePort: 30080 }] };
    const after = {
      type: "NodePort",
      ports: [
        { name: "a", port: 80 },
        { name: "b", port: 81, nodePort: 30080 },
      ],
    };
    const { object } = simulateUpdate(serviceKind, { spec: old }, { spec: after });
    expect(object.spec?.ports?.map(({ nodePort }) => nodePort)).toEqual([undefined, 30080]);
  });

  test("releases the node ports if the new type does not use them", () => {
    const old = { ...before, type: "NodePort", ports: [{ port: 80, nodePort: 30080 }] };
    const { object } = simulateUpdate(serviceKind, { spec: old }, { spec: { ...old, type: "ClusterIP" } });
    expect(object.spec?.ports?.[0]).toEqual({ port: 80, protocol: "TCP", targetPort: 80 });
  });

  test("drops fields that the new type does not use, unless the update also changes them", () => {
    const address = {
      clusterIP: "10.43.0.1",
      clusterIPs: ["10.43.0.1"],
      ipFamilies: ["IPv4"],
      ipFamilyPolicy: "SingleStack",
    };
    const nodePort = {
      ...address,
      type: "NodePort",
      externalTrafficPolicy: "Cluster",
      ports: [{ port: 80, nodePort: 30080 }],
    };
    const loadBalancer = {
      ...nodePort,
      type: "LoadBalancer",
      externalTrafficPolicy: "Local",
      healthCheckNodePort: 30081,
      loadBalancerClass: "example.com/x",
      allocateLoadBalancerNodePorts: true,
    };
    for (const old of [nodePort, loadBalancer]) {
      expect(updateErrors(old, { ...old, type: "ClusterIP" })).toEqual([]);
      // Older clients clear only clusterIP.
      const externalNameSpec = { ...old, type: "ExternalName", externalName: "a.example.com", clusterIP: "" };
      expect(updateErrors(old, externalNameSpec)).toEqual([]);
      const { object } = simulateUpdate(serviceKind, { spec: old }, { spec: externalNameSpec });
      expect(object.spec).toEqual({
        type: "ExternalName",
        externalName: "a.example.com",
        ports: [{ port: 80, protocol: "TCP", targetPort: 80 }],
        sessionAffinity: "None",
      });
    }
    expect(updateErrors(nodePort, { ...nodePort, type: "ClusterIP", externalTrafficPolicy: "Local" })).toHaveLength(1);
  });

  test("clears the load balancer status if the type changes", () => {
    const status = {
      loadBalancer: { ingress: [{ ip: "192.0.2.100" }] },
      conditions: [{ type: "X", status: "True", reason: "Y", message: "", lastTransitionTime: "2026-01-01T00:00:00Z" }],
    };
    const old = { ...before, type: "LoadBalancer" };
    const statusAfter = (spec: Fields) =>
      simulateUpdate(serviceKind, { spec: old, status }, { spec, status }).object.status;
    expect(statusAfter({ ...old, ports: [{ port: 81 }] })?.loadBalancer?.ingress).toMatchObject([
      { ip: "192.0.2.100" },
    ]);
    for (const type of ["ClusterIP", "NodePort"])
      expect(statusAfter({ ...old, type })).toEqual({ ...status, loadBalancer: {} });
  });

  test("releases the cluster IP if the type changes to ExternalName", () => {
    const after = { ...before, type: "ExternalName", externalName: "a.example.com" };
    const { object } = simulateUpdate(serviceKind, { spec: before }, { spec: after });
    expect(object.spec).not.toHaveProperty("clusterIP");
    expect(updateErrors(before, after)).toEqual([]);
  });
});
