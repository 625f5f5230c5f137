import { describe, expect, test } from "bun:test";
import type { Node } from "../../kinds/core/node.ts";
import type { Pod } from "../../kinds/core/pod.ts";
import type { Service } from "../../kinds/core/service.ts";
import type { Observed } from "../../kinds/kind.ts";
import { hostReportAnnotations } from "../../wherry_api/node/host_report.ts";
import { type LoadBalancerView, planAddresses } from "./load_balancer_plan.ts";
import { AddressPool } from "./load_balancer_pool.ts";

let sequence = 0;
const metadataOf = (name: string, namespace?: string) => ({
  name,
  ...(namespace === undefined ? {} : { namespace }),
  uid: name,
  resourceVersion: "1",
  creationTimestamp: `2026-01-01T00:00:${String(sequence++ % 60).padStart(2, "0")}Z`,
});

interface ServiceOptions {
  readonly ports?: readonly number[];
  /** The load balancer IP that the Service already has. */
  readonly currentIp?: string;
  readonly annotations?: Record<string, string>;
  readonly spec?: Service["spec"];
}

function service(name: string, { ports = [80], currentIp, annotations, spec }: ServiceOptions = {}): Observed<Service> {
  return {
    apiVersion: "v1",
    kind: "Service",
    metadata: { ...metadataOf(name, "shop"), ...(annotations === undefined ? {} : { annotations }) },
    spec: { type: "LoadBalancer", ports: ports.map((port) => ({ port, protocol: "TCP" })), ...spec },
    status: currentIp === undefined ? {} : { loadBalancer: { ingress: [{ ip: currentIp }] } },
  };
}

const portReportAnnotations = (...ports: string[]) => hostReportAnnotations({ ports, networks: [] });

function node(name: string, address: string, ready = true, labels: Record<string, string> = {}): Observed<Node> {
  return {
    apiVersion: "v1",
    kind: "Node",
    metadata: { ...metadataOf(name), labels, annotations: portReportAnnotations("22/TCP") },
    spec: {},
    status: {
      addresses: [{ type: "InternalIP", address }],
      conditions: [{ type: "Ready", status: ready ? "True" : "False" }],
    },
  };
}

function hostPortPod(nodeName: string, hostPort: number, labels = {}): Observed<Pod> {
  const containers = [{ name: "main", image: "x", ports: [{ containerPort: 8080, hostPort }] }];
  const metadata = { ...metadataOf("door", "shop"), labels };
  return { apiVersion: "v1", kind: "Pod", metadata, spec: { nodeName, containers }, status: {} };
}

const nodes = [node("a", "192.0.2.11"), node("b", "192.0.2.12")];

/** One line per Service, sorted by name: its addresses, or the reason why it has none. */
function plan(services: Observed<Service>[], view: Partial<LoadBalancerView> = {}): string[] {
  const defaults = { hostPods: [], serverPorts: [6443], nodesWithEndpoints: () => new Set<string>() };
  const results = planAddresses({ ...defaults, nodes, ...view, services });
  const texts = results.map(({ service: { metadata }, addresses, problem }) =>
    [metadata.name, ...addresses, ...(problem ? [`${problem.reason}: ${problem.message}`] : [])].join(" "),
  );
  return texts.sort();
}

describe("without a pool", () => {
  test("a Service gets the addresses of all ready nodes", () => {
    const others = [
      node("c", "192.0.2.13", /* ready */ false),
      node("d", "192.0.2.14", true, { "node.kubernetes.io/exclude-from-external-load-balancers": "" }),
    ];
    expect(plan([service("web")], { nodes: [...nodes, ...others] })).toEqual(["web 192.0.2.11 192.0.2.12"]);
    // If none of the eligible nodes is ready, they are used anyway. Node "d" is ready, but its label excludes it.
    expect(plan([service("web")], { nodes: others })).toEqual(["web 192.0.2.13"]);
  });

  test("Services of other classes or types, and terminating Services, are ignored", () => {
    const terminating = service("going");
    const metadata = { ...terminating.metadata, deletionTimestamp: "2026-01-02T00:00:00Z" };
    const wherryClass = service("ours", { spec: { loadBalancerClass: "wherry.io/load-balancer" } });
    const others = [
      service("metal", { spec: { loadBalancerClass: "metallb.io/metallb" } }),
      service("inner", { spec: { type: "ClusterIP" } }),
      { ...terminating, metadata },
    ];
    expect(plan([wherryClass, ...others])).toEqual(["ours 192.0.2.11 192.0.2.12"]);
  });

  test("a second Service on the same port gets an error that names the first Service", () => {
    const first = service("first");
    const second = service("second", { ports: [443, 80] });
    const nodeAddresses = "192.0.2.11 192.0.2.12";
    expect(plan([second, first])).toEqual([
      `first ${nodeAddresses}`,
      "second PortTaken: port 80/TCP of the nodes is taken by Service shop/first",
    ]);
    const holder = service("second", { currentIp: "192.0.2.11" });
    expect(plan([first, holder])[0]).toStartWith("first PortTaken");
    expect(plan([service("api", { ports: [6443] })])).toEqual([
      "api PortTaken: port 6443/TCP of the nodes is taken by the Wherry server",
    ]);
    const nodePortService = service("outer", { spec: { type: "NodePort", ports: [{ port: 1, nodePort: 30080 }] } });
    expect(plan([nodePortService, service("web", { ports: [30080] })])[0]).toContain(
      "the node port of Service shop/outer",
    );
  });

  test("a Service cannot take a port that Ingresses use, but keeps such a port if it already holds it", () => {
    const first = service("first", { currentIp: "192.0.2.11" });
    const second = service("second", { ports: [8080, 443] });
    expect(plan([first, second], { httpPorts: [80, 443] })).toEqual([
      "first 192.0.2.11 192.0.2.12",
      "second PortTaken: port 443/TCP of the nodes is taken by Ingresses or Gateways",
    ]);
  });

  test("a node is skipped if an unrelated pod uses the Service's port as a host port", () => {
    const web = service("web", { spec: { selector: { app: "web" }, ports: [{ port: 80 }] } });
    expect(plan([web], { hostPods: [hostPortPod("a", 80)] })).toEqual(["web 192.0.2.12"]);
    expect(plan([web], { hostPods: [hostPortPod("a", 81)] })).toEqual(["web 192.0.2.11 192.0.2.12"]);
    expect(plan([web], { hostPods: [hostPortPod("a", 80, { app: "web" })] })).toEqual(["web 192.0.2.11 192.0.2.12"]);
    expect(plan([web], { hostPods: [hostPortPod("a", 80), hostPortPod("b", 80)] })).toEqual([
      "web PortTaken: its ports are taken by pod shop/door on a, pod shop/door on b",
    ]);
  });

  test("a Service cannot take a host process's port, unless the process belongs to one of the Service's pods", () => {
    const selector = { app: "git" };
    const git = (currentIp?: string) =>
      service("git", { ...(currentIp ? { currentIp } : {}), spec: { selector, ports: [{ port: 22 }] } });
    const expectedProblem = "git PortTaken: its ports are taken by a process on a (22/TCP), a process on b (22/TCP)";
    expect(plan([git()])).toEqual([expectedProblem]);
    const basePod = hostPortPod("a", 0, selector);
    const pod = { ...basePod, spec: { ...basePod.spec, hostNetwork: true } };
    expect(plan([git()], { hostPods: [pod] })).toEqual(["git 192.0.2.11"]);
    // A Service keeps a port that it already holds.
    expect(plan([git("192.0.2.12")])).toEqual(["git 192.0.2.12"]);
    const nodesWithoutReport = nodes.map((entry) => ({ ...entry, metadata: { ...entry.metadata, annotations: {} } }));
    expect(plan([service("web")], { nodes: nodesWithoutReport })[0]).toStartWith("web NoNode");
  });

  test("with externalTrafficPolicy Local, only nodes with a ready pod are used", () => {
    const local = service("web", { spec: { externalTrafficPolicy: "Local", ports: [{ port: 80 }] } });
    expect(plan([local], { nodesWithEndpoints: () => new Set(["b"]) })).toEqual(["web 192.0.2.12"]);
    expect(plan([local])[0]).toStartWith("web NoNode: no ready node runs a ready pod of this Service");
  });
});

describe("with a pool", () => {
  const pool = AddressPool.parse(["192.0.2.100-192.0.2.102"]);
  const requestedIpAnnotation = { "metallb.io/loadBalancerIPs": "192.0.2.102" };
  const sharingKeyAnnotation = { "metallb.io/allow-shared-ip": "mail" };

  test("each Service gets a separate address, and keeps it", () => {
    const first = service("first");
    const second = service("second");
    expect(plan([first, second], { pool })).toEqual(["first 192.0.2.100", "second 192.0.2.101"]);
    expect(plan([first, service("second", { currentIp: "192.0.2.100" })], { pool })).toEqual([
      "first 192.0.2.101",
      "second 192.0.2.100",
    ]);
  });

  test("an address can be requested with loadBalancerIP or MetalLB's annotation", () => {
    const byField = service("field", { spec: { loadBalancerIP: "192.0.2.101", ports: [{ port: 80 }] } });
    expect(plan([byField, service("note", { annotations: requestedIpAnnotation })], { pool })).toEqual([
      "field 192.0.2.101",
      "note 192.0.2.102",
    ]);
    const legacyAnnotation = { "metallb.universe.tf/loadBalancerIPs": "2001:db8::1, 192.0.2.101" };
    expect(plan([service("old", { annotations: legacyAnnotation })], { pool })).toEqual(["old 192.0.2.101"]);
  });

  test("a request for an unavailable address is reported, and changes no assignment", () => {
    const outsidePool = service("far", {
      currentIp: "192.0.2.100",
      spec: { loadBalancerIP: "198.51.100.1", ports: [{ port: 80 }] },
    });
    const late = service("late", { annotations: requestedIpAnnotation });
    expect(plan([late, outsidePool, service("holder", { currentIp: "192.0.2.102" })], { pool })).toEqual([
      "far 192.0.2.100 AddressRefused: 198.51.100.1 is not in the pool 192.0.2.100-192.0.2.102: request an address from the pool, or add this one to --load-balancer-pool",
      "holder 192.0.2.102",
      "late AddressRefused: Service shop/holder has 192.0.2.102; to share it, both need the same value of the annotation metallb.io/allow-shared-ip",
    ]);
  });

  test("pool exhaustion is reported, and node addresses are never assigned", () => {
    const small = AddressPool.parse(["192.0.2.11-192.0.2.13"]);
    expect(plan([service("one"), service("two")], { pool: small })).toEqual([
      "one 192.0.2.13",
      "two PoolExhausted: every address of the pool 192.0.2.11-192.0.2.13 is taken",
    ]);
  });

  test("Services share an address if their sharing keys match and their ports differ", () => {
    const mail = service("mail", { ports: [25], annotations: sharingKeyAnnotation });
    const web = service("web", { ports: [443], annotations: sharingKeyAnnotation });
    expect(plan([mail, web], { pool })).toEqual(["mail 192.0.2.100", "web 192.0.2.100"]);
    const samePort = service("again", { ports: [25], annotations: sharingKeyAnnotation });
    expect(plan([mail, samePort], { pool })).toEqual(["again 192.0.2.101", "mail 192.0.2.100"]);
    const requested = service("wish", {
      ports: [25],
      annotations: { ...sharingKeyAnnotation, "metallb.io/loadBalancerIPs": "192.0.2.100" },
    });
    expect(plan([mail, requested], { pool })[1]).toBe(
      "wish AddressRefused: Service shop/mail has 192.0.2.100 with port 25/TCP",
    );
    const local = { externalTrafficPolicy: "Local", selector: { app: "web" }, ports: [{ port: 80 }] };
    expect(plan([mail, service("near", { annotations: sharingKeyAnnotation, spec: local })], { pool })).toEqual([
      "mail 192.0.2.100",
      "near 192.0.2.101",
    ]);
  });

  test("two Services that request each other's address keep their current addresses", () => {
    const serviceRequestingIp = (name: string, currentIp: string, requested: string) =>
      service(name, { currentIp, annotations: { "metallb.io/loadBalancerIPs": requested } });
    const results = plan(
      [serviceRequestingIp("a", "192.0.2.100", "192.0.2.101"), serviceRequestingIp("b", "192.0.2.101", "192.0.2.100")],
      { pool },
    );
    expect(results.map((text) => text.split(" ")[1])).toEqual(["192.0.2.100", "192.0.2.101"]);
  });
});
