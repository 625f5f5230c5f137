import { expect, test } from "bun:test";
import { gatewayServiceName } from "../../ingress/gateway/gateway_service.ts";
import { ObservedRoutes } from "../../ingress/observed_routes.ts";
import { namespaceKind } from "../../kinds/core/namespace.ts";
import { nodeKind } from "../../kinds/core/node.ts";
import { serviceKind } from "../../kinds/core/service.ts";
import { endpointSliceKind } from "../../kinds/discovery/endpoint_slice.ts";
import { gatewayKind } from "../../kinds/gateway/gateway.ts";
import { simulate } from "../../sim/simulation.ts";
import { testCluster } from "../cluster.test_support.ts";
import { controllerReference } from "../ownership.ts";
import { runIngressController } from "./ingress_controller.ts";

const mergePatch = "application/merge-patch+json";

test("with an address pool, each Gateway gets a dedicated address and node port", () =>
  simulate(1, async (sim) => {
    const cluster = testCluster(sim);
    const { client, clock, informers } = cluster;
    await client.create(namespaceKind, { metadata: { name: "kube-system" } });
    await client.create(nodeKind, {
      metadata: { name: "a" },
      status: {
        addresses: [{ type: "InternalIP", address: "192.0.2.1" }],
        conditions: ["Ready", "IngressReady"].map((type) => ({ type, status: "True" })),
      },
    });
    const services = informers.of(serviceKind);
    const slices = informers.of(endpointSliceKind);
    const routes = new ObservedRoutes({ ...cluster, services, slices }, () => {}, sim.signal);
    cluster.run((context, signal) => runIngressController({ ...context, hasAddressPool: true }, signal));
    const gateway = { namespace: "default", name: "way-in" };
    const listeners = [
      { name: "http", port: 80, protocol: "HTTP" },
      { name: "other", port: 80, protocol: "HTTP", hostname: "other.example" },
    ];
    await client.create(gatewayKind, { metadata: { ...gateway }, spec: { gatewayClassName: "wherry", listeners } });
    await clock.runUntil(() => services.list().length === 1, 2000, "its Service");
    const [service] = services.list();
    if (service === undefined) throw new Error("no Service");
    expect(service.spec).toMatchObject({ type: "LoadBalancer", ports: [{ port: 80 }] });

    // Assign a node port and an IP address, as the API server and the load balancer controller would.
    const ports = service.spec.ports?.map((port) => ({ ...port, nodePort: 30_080 }));
    await client.patch(serviceKind, service.metadata, mergePatch, { spec: { ports } });
    const status = { loadBalancer: { ingress: [{ ip: "192.0.2.100" }] } };
    await client.patch(serviceKind, service.metadata, mergePatch, { status }, { subresource: "status" });
    await clock.advance(2000);
    const { addresses } = (await clock.complete(client.get(gatewayKind, gateway), 100)).status;
    expect(addresses).toEqual([{ type: "IPAddress", value: "192.0.2.100" }]);
    expect(slices.list()[0]).toMatchObject({ ports: [{ port: 30_080 }], endpoints: [{ addresses: ["192.0.2.1"] }] });
    expect(routes.desiredProxyState().http.listeners).toMatchObject([{ port: 30_080, publicPort: 80 }]);
  }));

test("deletes the leftover Services of Wherry's Gateways if the address pool has been removed", () =>
  simulate(1, async (sim) => {
    const cluster = testCluster(sim);
    const { client, clock, informers } = cluster;
    await client.create(namespaceKind, { metadata: { name: "kube-system" } });
    const services = informers.of(serviceKind);
    const createGateway = (name: string, gatewayClassName = "wherry") =>
      client.create(gatewayKind, {
        metadata: { namespace: "default", name },
        spec: { gatewayClassName, listeners: [{ name: "http", port: 80, protocol: "HTTP" }] },
      });
    const wherryGateway = await createGateway("own");
    const foreignGateway = await createGateway("foreign", "other");
    const userServiceName = gatewayServiceName(await createGateway("unowned"));
    for (const metadata of [
      { name: gatewayServiceName(wherryGateway), ownerReferences: [controllerReference(wherryGateway)] },
      { name: gatewayServiceName(foreignGateway), ownerReferences: [controllerReference(foreignGateway)] },
      { name: userServiceName },
    ])
      await client.create(serviceKind, {
        metadata: { namespace: "default", ...metadata },
        spec: { type: "LoadBalancer", ports: [{ port: 80 }] },
      });
    cluster.run(runIngressController);
    await clock.advance(2000);
    const names = services.list().map(({ metadata }) => metadata.name);
    expect(names.sort()).toEqual([gatewayServiceName(foreignGateway), userServiceName]);
  }));
