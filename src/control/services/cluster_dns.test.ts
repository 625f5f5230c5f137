import { expect, test } from "bun:test";
import { endpointsKind } from "../../kinds/core/endpoints.ts";
import { nodeKind } from "../../kinds/core/node.ts";
import { serviceKind } from "../../kinds/core/service.ts";
import { simulate } from "../../sim/simulation.ts";
import { testCluster } from "../cluster.test_support.ts";
import { runClusterDnsController } from "./cluster_dns.ts";

const dnsServiceRef = { namespace: "kube-system", name: "kube-dns" };

test("the DNS Service has each ready node as an endpoint, unless the user adds a selector", () =>
  simulate(1, async (sim) => {
    const cluster = testCluster(sim);
    cluster.run((context, signal) => runClusterDnsController({ ...context, clusterDns: "10.43.0.10" }, signal));
    const { client, clock, informers } = cluster;
    const endpoints = informers.of(endpointsKind);
    const services = informers.of(serviceKind);
    const addresses = () =>
      endpoints
        .get("kube-system", "kube-dns")
        ?.subsets?.flatMap((subset) => (subset.addresses ?? []).map(({ ip, nodeName }) => `${nodeName} ${ip}`))
        .join();
    const node = (name: string, podCIDR: string, status: string) => ({
      metadata: { name },
      spec: { podCIDR },
      status: { conditions: [{ type: "Ready", status }] },
    });
    await client.create(nodeKind, node("a", "10.42.0.0/24", "True"));
    await client.create(nodeKind, node("b", "10.42.1.0/24", "False"));
    await clock.runUntil(() => addresses() === "a 10.42.0.1", 1000, "the ready node");
    expect(services.get("kube-system", "kube-dns")?.spec).toMatchObject({ clusterIP: "10.43.0.10", type: "ClusterIP" });
    const status = { conditions: [{ type: "Ready", status: "True" }] };
    const mergePatch = "application/merge-patch+json";
    await client.patch(nodeKind, { name: "b" }, mergePatch, { status }, { subresource: "status" });
    await clock.runUntil(() => addresses() === "a 10.42.0.1,b 10.42.1.1", 1000, "the other node");

    const selector = { "k8s-app": "kube-dns" };
    await client.patch(serviceKind, dnsServiceRef, mergePatch, { spec: { selector } });
    await clock.advance(100);
    await client.delete(endpointsKind, dnsServiceRef);
    await clock.advance(1000);
    expect(addresses()).toBeUndefined();
  }));

test("the DNS Service is re-created a minute after deletion, unless another Service has its address", () =>
  simulate(1, async (sim) => {
    const cluster = testCluster(sim);
    cluster.run((context, signal) => runClusterDnsController({ ...context, clusterDns: "10.43.0.10" }, signal));
    const { client, clock, informers } = cluster;
    const services = informers.of(serviceKind);
    const exists = () => services.get("kube-system", "kube-dns") !== undefined;
    await clock.runUntil(exists, 1000, "the Service");
    await client.delete(serviceKind, dnsServiceRef);
    await clock.advance(59_000);
    expect(exists()).toBe(false);
    await clock.runUntil(exists, 2000, "the Service again");

    await client.delete(serviceKind, dnsServiceRef);
    const customDns = { metadata: { namespace: "kube-system", name: "coredns" }, spec: { clusterIP: "10.43.0.10" } };
    await client.create(serviceKind, customDns);
    await clock.advance(120_000);
    expect(exists()).toBe(false);
    await client.delete(serviceKind, customDns.metadata);
    await clock.runUntil(exists, 2000, "the Service when its address is free");
  }));
