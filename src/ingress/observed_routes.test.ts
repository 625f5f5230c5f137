import { expect, test } from "bun:test";
import { testCluster } from "../control/cluster.test_support.ts";
import { namespaceKind } from "../kinds/core/namespace.ts";
import { serviceKind } from "../kinds/core/service.ts";
import { ingressKind } from "../kinds/networking/ingress.ts";
import { simulate } from "../sim/simulation.ts";
import { ownedHostsAnnotation } from "../wherry_api/networking/host_record.ts";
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

test("only a new route without access control, and its record, can wait", () =>
  simulate(1, async (sim) => {
    const cluster = testCluster(sim);
    const { client, clock, informers } = cluster;
    const changes: string[] = [];
    const sources = { ...cluster, services: informers.of(serviceKind) };
    new ObservedRoutes(sources, (change) => changes.push(change), sim.signal);
    cluster.run();
    const changesOf = async (write: () => Promise<unknown>) => {
      await clock.advance(1000);
      changes.length = 0;
      await write();
      await clock.advance(1000);
      return changes;
    };
    const ingress = (name: string, annotations = {}) => ({
      metadata: { namespace: "default", name, annotations },
      spec: { defaultBackend: { service: { name: "web", port: { number: 80 } } } },
    });
    const allowList = { "nginx.ingress.kubernetes.io/whitelist-source-range": "10.0.0.0/8" };
    expect(await changesOf(() => client.create(ingressKind, ingress("open")))).toEqual(["openAddition"]);
    expect(await changesOf(() => client.create(ingressKind, ingress("guarded", allowList)))).toEqual(["other"]);
    expect(await changesOf(() => client.update(ingressKind, ingress("open", allowList)))).toEqual(["other"]);
    expect(await changesOf(() => client.delete(ingressKind, ingress("open").metadata))).toEqual(["other"]);

    const { uid } = (await client.create(namespaceKind, { metadata: { name: "shop" } })).metadata;
    const record = (owner: string[]) => () =>
      client.update(namespaceKind, {
        metadata: { name: "shop", annotations: { [ownedHostsAnnotation]: JSON.stringify({ uid, owner }) } },
      });
    expect(await changesOf(record(["a.example"]))).toEqual(["other"]);
    expect(await changesOf(record(["a.example", "b.example"]))).toEqual(["openAddition"]);
    expect(await changesOf(record(["b.example"]))).toEqual(["other"]);
  }));
