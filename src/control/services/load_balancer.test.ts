import { expect, test } from "bun:test";
import { eventKind } from "../../kinds/core/event.ts";
import { nodeKind } from "../../kinds/core/node.ts";
import { type Service, serviceKind } from "../../kinds/core/service.ts";
import { simulate } from "../../sim/simulation.ts";
import { hostReportAnnotations } from "../../wherry_api/node/host_report.ts";
import { injectFaults, testCluster } from "../cluster.test_support.ts";
import { runLoadBalancerController } from "./load_balancer.ts";
import { AddressPool } from "./load_balancer_pool.ts";

const mergePatch = "application/merge-patch+json";
const node = (name: string, address: string) => ({
  metadata: { name, annotations: hostReportAnnotations({ ports: [], networks: [] }) },
  status: {
    addresses: [{ type: "InternalIP", address }],
    conditions: [{ type: "Ready", status: "True" }],
  },
});
const service = (name: string, spec: Service["spec"] = {}): Service => ({
  metadata: { namespace: "default", name },
  spec: { type: "LoadBalancer", ports: [{ port: 80, protocol: "TCP" }], ...spec },
});

test("a Service waits for a pool address until another Service releases it", () =>
  simulate(1, async (sim) => {
    const cluster = testCluster(sim);
    const pool = AddressPool.parse(["192.0.2.100"]);
    cluster.run((context, signal) =>
      runLoadBalancerController({ ...context, loadBalancer: { pool, serverPorts: [] } }, signal),
    );
    const { client, clock, informers } = cluster;
    const services = informers.of(serviceKind);
    const statusOf = (name: string) => services.get("default", name)?.status;
    const hasAddress = (name: string) => statusOf(name)?.loadBalancer?.ingress?.[0]?.ip === "192.0.2.100";
    await client.create(nodeKind, node("a", "192.0.2.11"));
    await client.create(serviceKind, service("first"));
    await clock.runUntil(() => hasAddress("first"), 1000, "the address");
    expect(statusOf("first")).toEqual({
      loadBalancer: { ingress: [{ ip: "192.0.2.100", ipMode: "VIP" }] },
      conditions: [expect.objectContaining({ type: "PortsHeld", message: "192.0.2.100:80/TCP" })],
    });

    await client.create(serviceKind, service("second"));
    const falseConditions = () =>
      statusOf("second")
        ?.conditions?.filter(({ status }) => status === "False")
        .map((condition) => `${condition.type} ${condition.status} ${condition.reason}`)
        .join();
    await clock.runUntil(() => falseConditions() === "AddressAssigned False PoolExhausted", 1000, "the condition");
    await clock.advance(60_000);
    const { items } = await client.list(eventKind, { namespace: "default" });
    expect(items.map(({ type, reason: why, message, count }) => `${type} ${why} ${count}: ${message}`)).toEqual([
      'Normal IPAllocated 1: Assigned IP ["192.0.2.100"]',
      "Warning AllocationFailed 1: Failed to allocate an address: every address of the pool 192.0.2.100 is taken",
    ]);

    await client.delete(serviceKind, { namespace: "default", name: "first" });
    await clock.runUntil(
      () => hasAddress("second") && falseConditions() === "",
      1000,
      "the address that is free again",
    );
  }));

test("the controller removes its status condition when a Service stops being a LoadBalancer", () =>
  simulate(2, async (sim) => {
    const cluster = testCluster(sim);
    cluster.run((context, signal) =>
      runLoadBalancerController({ ...context, loadBalancer: { serverPorts: [80] } }, signal),
    );
    const { client, clock, informers } = cluster;
    const services = informers.of(serviceKind);
    const conditionCount = () => services.get("default", "web")?.status.conditions?.length ?? 0;
    await client.create(nodeKind, node("a", "192.0.2.11"));
    await client.create(serviceKind, service("web"));
    await client.create(serviceKind, service("metal", { loadBalancerClass: "metallb.io/metallb" }));
    await clock.runUntil(() => conditionCount() === 1, 1000, "the condition");
    await client.patch(serviceKind, { namespace: "default", name: "web" }, mergePatch, { spec: { type: "ClusterIP" } });
    await clock.runUntil(() => conditionCount() === 0, 1000, "no condition");
    expect(cluster.api.calls.filter((call) => call.includes("metal"))).toEqual([]);
  }));

test("no two Services get the same address, even if requests fail", async () => {
  for (let seed = 1; seed <= 20; seed++)
    await simulate(seed, async (sim) => {
      const cluster = testCluster(sim);
      const pool = AddressPool.parse(["192.0.2.100-192.0.2.104"]);
      const stopFaults = injectFaults(cluster, ({ resource }) => resource.plural === "events");
      cluster.run((context, signal) =>
        runLoadBalancerController({ ...context, loadBalancer: { pool, serverPorts: [] } }, signal),
      );
      const { client, clock, informers } = cluster;
      const services = informers.of(serviceKind);
      const assignedAddresses = () =>
        services.list().flatMap(({ status }) => (status.loadBalancer?.ingress ?? []).map(({ ip }) => ip ?? ""));
      for (let at = 0; at < 8; at++) {
        await client.create(serviceKind, service(`s${at}`)).catch(() => undefined);
        await clock.advance(sim.random.between(0, 200));
        expect(new Set(assignedAddresses()).size).toBe(assignedAddresses().length);
      }
      stopFaults();
      await clock.runUntil(
        () => assignedAddresses().length === Math.min(5, services.list().length),
        60_000,
        "all addresses to be assigned",
      );
      expect(new Set(assignedAddresses()).size).toBe(assignedAddresses().length);
    });
});

test("a Service cannot switch to a port that the host already uses", () =>
  simulate(1, async (sim) => {
    const cluster = testCluster(sim);
    cluster.run((context, signal) =>
      runLoadBalancerController({ ...context, loadBalancer: { serverPorts: [] } }, signal),
    );
    const { client, clock, informers } = cluster;
    const services = informers.of(serviceKind);
    // Sets the Service's port to `port`, and reports `hostPorts` as in use on the node. Returns the reason of the
    // Service's False condition if there is one, and otherwise the Service's address.
    const setPortsAndGetResult = async (port: number, hostPorts: string[]) => {
      const annotations = hostReportAnnotations({ ports: hostPorts, networks: [] });
      await client.patch(nodeKind, { name: "a" }, mergePatch, { metadata: { annotations } });
      await client.patch(serviceKind, { namespace: "default", name: "git" }, mergePatch, {
        spec: { ports: [{ port }] },
      });
      await clock.advance(1000);
      const { conditions, loadBalancer } = services.get("default", "git")?.status ?? {};
      return conditions?.find(({ status }) => status === "False")?.reason ?? loadBalancer?.ingress?.[0]?.ip;
    };
    await client.create(nodeKind, node("a", "192.0.2.11"));
    await client.create(serviceKind, service("git", { ports: [{ port: 2222 }] }));
    expect(await setPortsAndGetResult(2222, ["22/TCP"])).toBe("192.0.2.11");
    expect(await setPortsAndGetResult(2222, ["22/TCP", "2222/TCP"])).toBe("192.0.2.11");
    expect(await setPortsAndGetResult(22, ["22/TCP"])).toBe("PortTaken");
    expect(await setPortsAndGetResult(2223, ["22/TCP"])).toBe("192.0.2.11");
  }));
