import { expect, test } from "bun:test";
import { unavailablePortsAnnotation } from "../../ingress/node_condition.ts";
import { namespaceKind } from "../../kinds/core/namespace.ts";
import { nodeKind } from "../../kinds/core/node.ts";
import { serviceKind } from "../../kinds/core/service.ts";
import { gatewayKind } from "../../kinds/gateway/gateway.ts";
import { simulate } from "../../sim/simulation.ts";
import { kubernetesServiceRef } from "../../wherry_api/networking/held_ports.ts";
import { hostReportAnnotations } from "../../wherry_api/node/host_report.ts";
import { testCluster } from "../cluster.test_support.ts";
import { runLoadBalancerController } from "../services/load_balancer.ts";
import { HttpPorts } from "./http_ports.ts";
import { runIngressController } from "./ingress_controller.ts";

const mergePatchType = "application/merge-patch+json";
const listenersOf = (ports: readonly string[]) =>
  ports.map((name) => ({ name, protocol: name.split("-")[0] ?? "", port: Number(name.split("-")[1]) }));

test("a listener is Programmed only if its port is not already in use", () =>
  simulate(1, async (sim) => {
    const cluster = testCluster(sim);
    const { client, clock, informers } = cluster;
    const gateways = informers.of(gatewayKind);
    const services = informers.of(serviceKind);
    await client.create(namespaceKind, { metadata: { name: "kube-system" } });
    await client.create(serviceKind, { metadata: { ...kubernetesServiceRef }, spec: { ports: [{ port: 443 }] } });
    const message = "port 8080 is in use by nginx (process 812)";
    await client.create(nodeKind, {
      metadata: {
        name: "a",
        annotations: {
          ...hostReportAnnotations({ ports: ["22/TCP", "53/UDP", "8080/TCP"], networks: [] }),
          [unavailablePortsAnnotation]: JSON.stringify({ message, ports: [[8080, message]] }),
        },
      },
      status: {
        addresses: [{ type: "InternalIP", address: "192.0.2.1" }],
        conditions: [
          { type: "Ready", status: "True" },
          { type: "IngressReady", status: "True", reason: "PortTaken", message },
        ],
      },
    });
    const httpPorts = new HttpPorts();
    cluster.run(async (context, signal) => {
      await Promise.all([
        runIngressController({ ...context, httpPorts }, signal),
        runLoadBalancerController({ ...context, httpPorts, loadBalancer: { serverPorts: [6443] } }, signal),
      ]);
    });
    const createGateway = async (namespace: string, ...ports: string[]) => {
      const spec = { gatewayClassName: "wherry", listeners: listenersOf(ports) };
      await client.create(gatewayKind, { metadata: { namespace, name: "edge" }, spec });
      await clock.advance(3000);
    };
    const programmedListeners = (namespace: string) =>
      gateways
        .get(namespace, "edge")
        ?.status.listeners?.flatMap(({ name, conditions }) =>
          conditions.some(({ type, status }) => type === "Programmed" && status === "True") ? name : [],
        );

    await createGateway("older", "HTTP-81");
    await createGateway("first", "TCP-5432", "TCP-7000", "TCP-22", "UDP-53", "TCP-6443", "HTTP-8080");
    expect(programmedListeners("first")).toEqual(["TCP-5432", "TCP-7000"]);
    await createGateway("second", "TCP-5432", "UDP-5432", "HTTP-7000", "TCP-81", "HTTP-6443");
    expect(programmedListeners("second")).toEqual(["UDP-5432"]);
    expect(gateways.get("second", "edge")?.status.listeners?.[0]?.conditions[0]).toMatchObject({
      reason: "PortUnavailable",
      message: expect.stringContaining('namespace "first"'),
    });

    // A port stays with the Gateway that got it first, even if an older Gateway later requests the same port.
    const setListeners = async (namespace: string, ...ports: string[]) => {
      await client.patch(gatewayKind, { namespace, name: "edge" }, mergePatchType, {
        spec: { listeners: listenersOf(ports) },
      });
      await clock.advance(3000);
    };
    await setListeners("older", "HTTP-81", "UDP-5432");
    expect([programmedListeners("older"), programmedListeners("second")]).toEqual([["HTTP-81"], ["UDP-5432"]]);

    await setListeners("first", "HTTP-8080");
    expect(services.list("first")).toEqual([]);
    expect(programmedListeners("second")).toEqual(["TCP-5432", "UDP-5432", "HTTP-7000"]);

    // Restricting a Gateway to one address requires a load balancer address pool. This cluster has no pool, so the TCP
    // and UDP listeners are closed.
    const spec = { addresses: [{ value: "192.0.2.1" }] };
    await client.patch(gatewayKind, { namespace: "second", name: "edge" }, mergePatchType, { spec });
    await clock.advance(3000);
    expect(programmedListeners("second")).toEqual(["HTTP-7000"]);
    expect(services.list("second")).toEqual([]);
  }));
