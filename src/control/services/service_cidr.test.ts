import { expect, test } from "bun:test";
import { ipAddressKind } from "../../kinds/networking/ip_address.ts";
import { serviceCidrKind } from "../../kinds/networking/service_cidr.ts";
import { simulate } from "../../sim/simulation.ts";
import { testCluster } from "../cluster.test_support.ts";
import { runServiceCidrController } from "./service_cidr.ts";

test("a ServiceCIDR becomes ready, and is not removed until its last address is released", () =>
  simulate(1, async (sim) => {
    const cluster = testCluster(sim);
    cluster.run((context, signal) => runServiceCidrController({ ...context, clusterCidr: "10.42.0.0/16" }, signal));
    const { client, clock, informers } = cluster;
    const ranges = informers.of(serviceCidrKind);
    const readyCondition = (name: string) => ranges.get(undefined, name)?.status?.conditions?.[0];
    await client.create(serviceCidrKind, { metadata: { name: "more" }, spec: { cidrs: ["10.99.0.0/24"] } });
    await client.create(serviceCidrKind, { metadata: { name: "pods" }, spec: { cidrs: ["10.42.7.0/24"] } });
    await clock.runUntil(() => readyCondition("more")?.status === "True", 1000, "the Ready condition");
    await clock.runUntil(() => readyCondition("pods")?.reason === "OverlapsPodNetwork", 1000, "the overlap");
    const labels = { "ipaddress.kubernetes.io/managed-by": "ipallocator.k8s.io" };
    await client.create(ipAddressKind, {
      metadata: { name: "10.99.0.5", labels },
      spec: { parentRef: { resource: "services", name: "web" } },
    });

    await client.delete(serviceCidrKind, { name: "more" });
    await clock.advance(20_000);
    expect(readyCondition("more")).toMatchObject({ status: "False", reason: "Terminating" });
    await client.delete(ipAddressKind, { name: "10.99.0.5" });
    await clock.runUntil(() => ranges.get(undefined, "more") === undefined, 10_000, "the deletion");
  }));
