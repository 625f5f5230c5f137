import { describe, expect, test } from "bun:test";
import { ingressReadyCondition, unavailablePortsAnnotation } from "../../ingress/node_condition.ts";
import type { Node } from "../../kinds/core/node.ts";
import type { Pod } from "../../kinds/core/pod.ts";
import type { Service } from "../../kinds/core/service.ts";
import type { Observed } from "../../kinds/kind.ts";
import { addressPoolEntry, formatHeldPorts, portsHeldCondition } from "../../wherry_api/networking/held_ports.ts";
import { hostReportAnnotations } from "../../wherry_api/node/host_report.ts";
import { AddressPool } from "./load_balancer_pool.ts";
import { type PortPlanView, planPorts } from "./port_plan.ts";

const nodeIpA = "192.0.2.1";
const nodeIpB = "192.0.2.2";
const nonNodeIp = "198.51.100.1";
/** A second address of the host with `nodeIpB`. */
const secondaryAddress = "203.0.113.2";
const metadataOf = (namespace: string, name: string, year = 2026) => ({
  namespace,
  name,
  uid: `${namespace}/${name}`,
  resourceVersion: "1",
  creationTimestamp: `${year}-01-01T00:00:00Z`,
});
const nodes = [nodeIpA, nodeIpB].map(
  (address): Observed<Node> => ({
    apiVersion: "v1",
    kind: "Node",
    metadata: {
      ...metadataOf("", address),
      annotations: hostReportAnnotations({
        ports: ["22/TCP"],
        networks: [],
        otherAddresses: address === nodeIpB ? [secondaryAddress] : [],
      }),
    },
    spec: { podCIDR: "10.42.0.0/24" },
    status: { addresses: [{ type: "InternalIP", address }], conditions: [{ type: "Ready", status: "True" }] },
  }),
);

type Spec = NonNullable<Service["spec"]>;
const loadBalancerSpec = (...ports: number[]): Spec => ({
  type: "LoadBalancer",
  ports: ports.map((port) => ({ port })),
});
const externalIpSpec = (address: string, port: number): Spec => ({ externalIPs: [address], ports: [{ port }] });
const nodePortSpec = (port: number): Spec => ({ type: "NodePort", ports: [{ port: 1, nodePort: port }] });

/**
 * A fake cluster with one Service per namespace. The Services' statuses are the only state that is kept between `plan`
 * calls, so each call acts like a newly elected leader. A Service "holds" a port if it has the exclusive right to the
 * port's traffic.
 */
class Cluster {
  readonly #services = new Map<string, Observed<Service>>();
  viewOverrides: Partial<PortPlanView> = {};

  constructor(isUpgrade = false) {
    this.put("default", { clusterIP: "10.43.0.1" });
    if (!isUpgrade) this.plan();
  }

  /**
   * Creates or updates the namespace's Service. Tests use the namespace "thief" for a Service that tries to take a
   * port. That Service gets the oldest creation time, to show that being older does not win a port.
   */
  put(namespace: string, spec: Spec, annotations: Record<string, string> = {}): this {
    const name = namespace === "default" ? "kubernetes" : "web";
    const metadata = { ...metadataOf(namespace, name, namespace === "thief" ? 2000 : 2026), annotations };
    const status = this.#services.get(namespace)?.status ?? {};
    this.#services.set(namespace, { apiVersion: "v1", kind: "Service", metadata, spec, status });
    return this;
  }

  plan() {
    const base = { nodes, hostPods: [], serverPorts: [6443], httpPorts: [80], assignsAddresses: true };
    const services = [...this.#services.values()];
    const plans = planPorts({ ...base, nodesWithEndpoints: () => new Set(), services, ...this.viewOverrides });
    const results = plans.map(({ service, addresses, heldPorts, problem, conflicts }) => {
      const { namespace = "" } = service.metadata;
      const record = { type: portsHeldCondition, status: "True", reason: "Held", lastTransitionTime: "" };
      const conditions = [{ ...record, message: formatHeldPorts(heldPorts) }];
      const loadBalancer = { ingress: addresses.map((ip) => ({ ip })) };
      this.#services.set(namespace, { ...service, status: { conditions, loadBalancer } });
      return [namespace, { addresses, held: [...heldPorts], rejection: problem?.message ?? conflicts[0] }] as const;
    });
    return Object.fromEntries(results);
  }
}

describe("an older Service cannot take a port that a newer Service already uses", () => {
  const exposures = {
    balancer: loadBalancerSpec(30080),
    "external IP": externalIpSpec(nodeIpA, 30080),
    "node port": nodePortSpec(30080),
  };
  // Skip the case of two node ports, because the API server already rejects a duplicate node port.
  for (const [holderKind, holderSpec] of Object.entries(exposures))
    for (const [requestKind, requestedSpec] of Object.entries(exposures))
      if (holderKind !== "node port" || requestKind !== "node port")
        test(`the port is in use as ${holderKind} and is requested as ${requestKind}`, () => {
          const cluster = new Cluster().put("thief", loadBalancerSpec(7101)).put("shop", holderSpec);
          const { shop } = cluster.plan();
          expect(shop?.rejection).toBeUndefined();
          cluster.put("thief", { ...requestedSpec, ports: [{ port: 7101 }, ...(requestedSpec.ports ?? [])] });
          for (const plan of [cluster.plan(), cluster.plan()]) {
            expect(plan.shop).toEqual(shop);
            expect(plan.thief?.rejection).toContain('a Service in namespace "shop"');
            expect(plan.thief?.held.join()).not.toContain("30080");
          }
          expect(cluster.put("shop", {}).plan().thief?.rejection).toBeUndefined();
        });
});

test.each([
  [nodeIpB, 6443, "the Wherry server"],
  [nonNodeIp, 6443, "the Wherry server"],
  [nodeIpB, 80, "Ingresses or Gateways"],
  [nodeIpB, 22, `a process on ${nodeIpB}`],
  [secondaryAddress, 80, "Ingresses or Gateways"],
  [secondaryAddress, 22, `a process on ${nodeIpB}`],
  ["10.43.0.1", 443, "a Service's cluster IP"],
  ["10.42.0.7", 443, "the pod network"],
])("a Service cannot use the external IP and port %s:%d", (address, port, holder) => {
  const { thief } = new Cluster().put("thief", externalIpSpec(address, port)).plan();
  expect([thief?.held, thief?.rejection]).toEqual([
    [],
    `port ${port}/TCP of the external IP ${address} is taken by ${holder}`,
  ]);
});

test("a load balancer holds its port on a host's secondary address only with wherry.io/all-addresses", () => {
  const portsHeldByThief = (annotations: Record<string, string>) =>
    new Cluster()
      .put("shop", loadBalancerSpec(81), annotations)
      .put("thief", externalIpSpec(secondaryAddress, 81))
      .plan().thief?.held;
  expect([portsHeldByThief({}), portsHeldByThief({ "wherry.io/all-addresses": "true" })]).toEqual([
    [`${secondaryAddress}:81/TCP`],
    [],
  ]);
});

test.each([82, 80, 22, 6443])("a load balancer that adds the taken port %d keeps serving its existing port", (port) => {
  const cluster = new Cluster().put("shop", loadBalancerSpec(81)).put("thief", loadBalancerSpec(82));
  cluster.plan();
  cluster.put("shop", loadBalancerSpec(81, port));
  for (const { shop } of [cluster.plan(), cluster.plan()])
    expect(shop).toEqual({
      addresses: [nodeIpA, nodeIpB],
      held: ["81/TCP"],
      rejection: expect.stringContaining(`${port}/TCP`),
    });
});

test("an upgrade keeps existing external IPs, except on the servers' ports", () => {
  const cluster = new Cluster(/* isUpgrade */ true)
    .put("shop", externalIpSpec(nodeIpA, 80))
    .put("thief", externalIpSpec(nodeIpB, 6443));
  for (const plan of [cluster.plan(), cluster.plan()])
    expect([plan.shop?.held, plan.thief?.held]).toEqual([[`${nodeIpA}:80/TCP`], []]);
});

test("a Service cannot take a port on all nodes if another Service holds it on one node", () => {
  const cluster = new Cluster()
    .put("shop", externalIpSpec(nodeIpA, 81))
    .put("thief", externalIpSpec(nodeIpB, 81))
    .put("blog", externalIpSpec(nonNodeIp, 81));
  expect(Object.values(cluster.plan()).flatMap(({ rejection }) => rejection ?? [])).toEqual([]);
  expect(cluster.put("thief", { ...loadBalancerSpec(81), externalIPs: [nodeIpB] }).plan().thief?.addresses).toEqual([]);
});

test("a load balancer keeps its port despite a conflicting host port or a lack of ready pods", () => {
  const cluster = new Cluster().put("shop", loadBalancerSpec(81));
  cluster.plan();
  const spec = {
    nodeName: nodeIpA,
    containers: [{ name: "c", image: "x", ports: [{ containerPort: 1, hostPort: 81 }] }],
  };
  const pod: Observed<Pod> = { apiVersion: "v1", kind: "Pod", metadata: metadataOf("thief", "p"), spec, status: {} };
  cluster.viewOverrides = { hostPods: [pod] };
  expect(cluster.plan().shop?.addresses).toEqual([nodeIpA, nodeIpB]);
  cluster.put("shop", { ...loadBalancerSpec(81), externalTrafficPolicy: "Local" }).put("thief", loadBalancerSpec(81));
  for (const plan of [cluster.plan(), cluster.plan()])
    expect([plan.shop?.held, plan.thief?.held]).toEqual([["81/TCP"], []]);
});

test("a Service cannot take another Service's port on a pool address, either by address sharing or with an external IP", () => {
  const cluster = new Cluster();
  cluster.viewOverrides = { pool: AddressPool.parse([nonNodeIp]) };
  const sharing = { "metallb.io/allow-shared-ip": "key" };
  const { shop, thief } = cluster
    .put("thief", loadBalancerSpec(81), sharing)
    .put("shop", loadBalancerSpec(82), sharing)
    .plan();
  expect([shop?.addresses, thief?.addresses]).toEqual([[nonNodeIp], [nonNodeIp]]);
  expect(cluster.put("thief", loadBalancerSpec(81, 82), sharing).plan().shop).toEqual(shop);
  for (const port of [82, 83])
    expect(cluster.put("thief", externalIpSpec(nonNodeIp, port)).plan().thief?.held).toEqual([]);
});

test("Ingresses and Gateways block new node ports on their ports, but existing node ports keep working", () => {
  const cluster = new Cluster().put("shop", nodePortSpec(30081));
  cluster.viewOverrides = { httpPorts: [30080, 30081] };
  cluster.plan();
  const { shop, thief, default: api } = cluster.put("thief", nodePortSpec(30080)).plan();
  expect([shop?.rejection, thief?.rejection]).toEqual([
    undefined,
    "node port 30080/TCP is taken by Ingresses or Gateways",
  ]);
  // The kubernetes Service lists Wherry's own ports. "@shop" means that the namespace shop used the port first and may
  // keep it.
  expect(api?.held).toEqual(["6443/TCP", "http:30080/TCP", "http:30081/TCP", "http:30081/TCP@shop"]);
});

test("an external IP cannot use the port on which a Raft peer listens", () => {
  const cluster = new Cluster()
    .put("thief", externalIpSpec(nonNodeIp, 7000))
    .put("shop", externalIpSpec(nodeIpA, 7000));
  cluster.plan();
  cluster.viewOverrides = { peerAddresses: [`${nonNodeIp}:7000`] };
  const { shop, thief } = cluster.plan();
  expect(thief).toMatchObject({ held: [], rejection: expect.stringContaining("witness") });
  expect(shop?.held).toEqual([`${nodeIpA}:7000/TCP`]);
});

test.each([4789, 51_820])(
  "a Service loses UDP port %d on a node when the pod network's tunnel starts to use that port",
  (port) => {
    const udp = (port: number) => ({ ports: [{ port, protocol: "UDP" }] });
    for (const spec of [{ type: "LoadBalancer" }, { externalIPs: [nodeIpA] }]) {
      const cluster = new Cluster().put("shop", { ...spec, ...udp(port) }).put("other", { ...spec, ...udp(53) });
      const before = cluster.plan();
      expect(before.shop?.rejection).toBeUndefined();
      const annotations = hostReportAnnotations({ ports: [`${port}/UDP`, "53/UDP"], networks: [] });
      cluster.viewOverrides = {
        nodes: nodes.map((node) => ({ ...node, metadata: { ...node.metadata, annotations } })),
      };
      for (const { shop, other } of [cluster.plan(), cluster.plan()]) {
        expect(shop).toMatchObject({ addresses: [], rejection: expect.stringContaining(`${port}/UDP`) });
        expect(shop?.held).not.toContain(`${nodeIpA}:${port}/UDP`);
        expect(other).toEqual(before.other);
      }
    }
  },
);

test("a conflict message names what really occupies the port, not a Gateway listener that only requested it", () => {
  const cluster = new Cluster().put("shop", loadBalancerSpec(7000));
  cluster.plan();
  const portTakenCondition = {
    type: ingressReadyCondition,
    status: "True",
    reason: "PortTaken",
    message: "port 22 is in use by sshd",
  };
  const { message } = portTakenCondition;
  const unavailable = { [unavailablePortsAnnotation]: JSON.stringify({ message, ports: [[22, message]] }) };
  cluster.viewOverrides = {
    httpPorts: [22, 6443, 7000],
    nodes: nodes.map((node) => ({
      ...node,
      metadata: { ...node.metadata, annotations: { ...node.metadata.annotations, ...unavailable } },
      status: { ...node.status, conditions: [...(node.status.conditions ?? []), portTakenCondition] },
    })),
  };
  const holderOf = (spec: Spec) => cluster.put("late", spec).plan().late?.rejection?.split("taken by ")[1];
  expect(
    [loadBalancerSpec(22), loadBalancerSpec(6443), loadBalancerSpec(7000), nodePortSpec(7000)].map(holderOf),
  ).toEqual([
    "a process on each host",
    "the Wherry server",
    'a Service in namespace "shop"',
    'a Service in namespace "shop"',
  ]);
});

test("the status of the kubernetes Service records whether there is an address pool", () => {
  const cluster = new Cluster();
  expect(cluster.plan().default?.held).not.toContain(addressPoolEntry);
  cluster.viewOverrides = { pool: AddressPool.parse([nonNodeIp]) };
  expect(cluster.plan().default?.held).toContain(addressPoolEntry);
});
