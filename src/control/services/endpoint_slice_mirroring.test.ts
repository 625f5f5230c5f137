import { expect, test } from "bun:test";
import { type Endpoints, endpointsKind } from "../../kinds/core/endpoints.ts";
import { serviceKind } from "../../kinds/core/service.ts";
import { endpointSliceKind } from "../../kinds/discovery/endpoint_slice.ts";
import { mutableCopy } from "../../kinds/kind.ts";
import { simulate } from "../../sim/simulation.ts";
import { testCluster } from "../cluster.test_support.ts";
import { runEndpointSliceMirroring } from "./endpoint_slice_mirroring.ts";

const db = { namespace: "default", name: "db" };
const service = (selector?: Record<string, string>) => ({
  metadata: db,
  spec: { ports: [{ port: 5432, protocol: "TCP" }], ...(selector === undefined ? {} : { selector }) },
});
const endpoints = (ips: string[], labels: Record<string, string> = {}): Endpoints => ({
  metadata: { ...db, labels },
  subsets: [
    { addresses: ips.map((ip) => ({ ip })), notReadyAddresses: [{ ip: "192.0.2.9" }], ports: [{ port: 5432 }] },
  ],
});

test("user-managed Endpoints are mirrored, and the slices follow their updates and deletion", () =>
  simulate(1, async (sim) => {
    const cluster = testCluster(sim);
    cluster.run(runEndpointSliceMirroring);
    const { client, clock, informers } = cluster;
    const slices = informers.of(endpointSliceKind);
    const addresses = () =>
      slices
        .list()
        .flatMap((slice) => slice.endpoints.map((each) => `${each.addresses[0]} ${each.conditions?.ready}`))
        .sort()
        .join();
    await client.create(endpointsKind, endpoints(["192.0.2.1", "2001:db8::1"], { team: "a" }));
    await clock.advance(1000);
    expect(slices.list()).toEqual([]);

    await client.create(serviceKind, service());
    await clock.runUntil(() => slices.list().length === 2, 1000, "a slice for each family");
    expect(addresses()).toBe("192.0.2.1 true,192.0.2.9 false,2001:db8::1 true");
    expect(slices.list().find(({ addressType }) => addressType === "IPv4")).toMatchObject({
      metadata: {
        labels: {
          team: "a",
          "kubernetes.io/service-name": "db",
          "endpointslice.kubernetes.io/managed-by": "endpointslicemirroring-controller.k8s.io",
        },
        ownerReferences: [{ kind: "Endpoints", name: "db" }],
      },
      ports: [{ name: "", port: 5432, protocol: "TCP" }],
    });

    const copy = mutableCopy(await client.get(endpointsKind, db));
    copy.subsets = [{ addresses: [{ ip: "192.0.2.2" }], ports: [{ port: 5432 }] }];
    await client.update(endpointsKind, copy);
    await clock.runUntil(() => addresses() === "192.0.2.2 true", 1000, "the change");
    await client.delete(endpointsKind, db);
    await clock.runUntil(() => slices.list().length === 0, 1000, "the deletion of the slices");
  }));

test("Endpoints are not mirrored if the Service has a selector or they have the skip-mirror label", () =>
  simulate(2, async (sim) => {
    const cluster = testCluster(sim);
    cluster.run(runEndpointSliceMirroring);
    const { client, clock, informers } = cluster;
    const slices = informers.of(endpointSliceKind);
    await client.create(serviceKind, service({ app: "db" }));
    await client.create(endpointsKind, endpoints(["192.0.2.1"]));
    await clock.advance(1000);
    expect(slices.list()).toEqual([]);

    const withoutSelector = mutableCopy(await client.get(serviceKind, db));
    withoutSelector.spec.selector = undefined;
    await client.update(serviceKind, withoutSelector);
    await clock.runUntil(() => slices.list().length === 1, 1000, "a mirrored slice after the selector is removed");
    const withSkipLabel = mutableCopy(await client.get(endpointsKind, db));
    withSkipLabel.metadata.labels = { "endpointslice.kubernetes.io/skip-mirror": "true" };
    await client.update(endpointsKind, withSkipLabel);
    await clock.runUntil(() => slices.list().length === 0, 1000, "the deletion of the slice");
  }));
