import { expect, test } from "bun:test";
import { testCluster } from "../control/cluster.test_support.ts";
import { serviceKind } from "../kinds/core/service.ts";
import { ingressKind } from "../kinds/networking/ingress.ts";
import { simulate } from "../sim/simulation.ts";
import { ObservedRoutes } from "./observed_routes.ts";

test("the proxy waits for a taken port only while there is an Ingress, and closes its ports soon after", () =>
  simulate(1, async (sim) => {
    const cluster = testCluster(sim);
    const { client, clock, informers } = cluster;
    let changes = 0;
    const routes = new ObservedRoutes({ ...cluster, services: informers.of(serviceKind) }, () => changes++, sim.signal);
    cluster.run();
    const ports = (...taken: number[]) => routes.desiredProxyState(taken).http.listeners.map(({ port }) => port);
    const metadata = { namespace: "default", name: "web" };
    const defaultBackend = { service: { name: "web", port: { number: 80 } } };
    await client.create(ingressKind, { metadata, spec: { defaultBackend } });
    await clock.advance(1000);
    expect(ports(80)).toEqual([80, 443]);
    await client.delete(ingressKind, metadata);
    await clock.advance(1000);
    expect([ports(80), ports()]).toEqual([[443], [443]]);

    await client.create(ingressKind, { metadata, spec: { defaultBackend } });
    await clock.advance(1000);
    expect(ports()).toEqual([80, 443]);
    await client.delete(ingressKind, metadata);
    await clock.advance(1000);
    expect(ports()).toEqual([80, 443]);
    await clock.advance(29_000);
    expect(ports()).toEqual([80, 443]);
    changes = 0;
    await clock.advance(2000);
    expect([changes, ports()]).toEqual([1, []]);
  }));
