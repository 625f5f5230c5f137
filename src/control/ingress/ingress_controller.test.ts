import { expect, test } from "bun:test";
import { eventKind } from "../../kinds/core/event.ts";
import { namespaceKind } from "../../kinds/core/namespace.ts";
import { nodeKind } from "../../kinds/core/node.ts";
import { serviceKind } from "../../kinds/core/service.ts";
import { ingressKind } from "../../kinds/networking/ingress.ts";
import { ingressClassKind } from "../../kinds/networking/ingress_class.ts";
import { simulate } from "../../sim/simulation.ts";
import { ownedHostsAnnotation } from "../../wherry_api/networking/host_record.ts";
import { testCluster } from "../cluster.test_support.ts";
import { runIngressController } from "./ingress_controller.ts";

const mergePatch = "application/merge-patch+json";

function nodeOf(name: string, address: string, isReady: boolean) {
  return {
    metadata: { name },
    status: {
      addresses: [{ type: "InternalIP", address }],
      conditions: [
        { type: "Ready", status: isReady ? "True" : "False" },
        { type: "IngressReady", status: "True" },
      ],
    },
  };
}

test("an Ingress lists the ready nodes' addresses until another controller takes over its class", () =>
  simulate(1, async (sim) => {
    const cluster = testCluster(sim);
    const { client, clock, informers } = cluster;
    await client.create(namespaceKind, { metadata: { name: "kube-system" } });
    cluster.run(runIngressController);
    const ingresses = informers.of(ingressKind);
    const classes = informers.of(ingressClassKind);
    const events = informers.of(eventKind);
    const addresses = () =>
      (ingresses.get("default", "web")?.status.loadBalancer?.ingress ?? []).map(({ ip }) => ip).join();

    await clock.runUntil(() => classes.get(undefined, "wherry") !== undefined, 1000, "the class");
    await client.create(nodeKind, nodeOf("a", "192.0.2.1", true));
    await client.create(nodeKind, nodeOf("b", "192.0.2.2", false));
    const backend = { service: { name: "web", port: { number: 80 } } };
    const spec = {
      ingressClassName: "nginx",
      rules: [{ http: { paths: [{ path: "/", pathType: "Prefix", backend }] } }],
    };
    await client.create(ingressKind, { metadata: { namespace: "default", name: "web" }, spec });
    await clock.runUntil(() => addresses() === "192.0.2.1", 1000, "the ready node's address");
    const addressesAfterSettingReady = async (name: string, address: string, isReady: boolean) => {
      const { status } = nodeOf(name, address, isReady);
      await client.patch(nodeKind, { name }, mergePatch, { status }, { subresource: "status" });
      await clock.advance(1000);
      return addresses();
    };
    const setAddressesAnnotation = (value: string) =>
      client.patch(ingressKind, { namespace: "default", name: "web" }, mergePatch, {
        metadata: { annotations: { "wherry.io/addresses": value } },
      });
    const both = "192.0.2.1,192.0.2.2";
    expect(await addressesAfterSettingReady("b", "192.0.2.2", true)).toBe(both);
    expect(await addressesAfterSettingReady("a", "192.0.2.1", false)).toBe("192.0.2.2");
    await setAddressesAnnotation("one");
    expect(await addressesAfterSettingReady("a", "192.0.2.1", true)).toBe("192.0.2.2");
    await setAddressesAnnotation("all");
    await clock.runUntil(() => addresses() === both, 1000, "every node's address");
    await setAddressesAnnotation("one");
    await clock.runUntil(() => addresses() === "192.0.2.1", 1000, "one address");
    // An invalid value falls back to the default, "all".
    await setAddressesAnnotation("every");
    await clock.runUntil(() => addresses() === both, 1000, "the default");

    const reasons = () => events.list().map(({ reason, count }) => `${reason} ${count}`);
    await clock.runUntil(() => events.list().length === 3, 10_000, "the events");
    await client.create(serviceKind, {
      metadata: { namespace: "default", name: "web" },
      spec: { ports: [{ port: 80 }] },
    });
    await clock.advance(20_000);
    expect(reasons().sort()).toEqual(["AnnotationIgnored 1", "BackendMissing 1", "ServedByWherry 1"]);

    await client.create(ingressClassKind, {
      metadata: { name: "nginx" },
      spec: { controller: "k8s.io/ingress-nginx" },
    });
    await clock.runUntil(() => addresses() === "", 1000, "the addresses to be removed");
  }));

test("the built-in class neither overrides an existing default nor is re-created after deletion", () =>
  simulate(1, async (sim) => {
    const cluster = testCluster(sim);
    const { client, clock, informers } = cluster;
    await client.create(namespaceKind, { metadata: { name: "kube-system" } });
    const defaultClassAnnotation = "ingressclass.kubernetes.io/is-default-class";
    const other = {
      metadata: { name: "other", annotations: { [defaultClassAnnotation]: "true" } },
      spec: { controller: "x.example/y" },
    };
    await client.create(ingressClassKind, other);
    const firstRun = new AbortController();
    cluster.run((context) => runIngressController(context, firstRun.signal));
    const classes = informers.of(ingressClassKind);
    await clock.runUntil(() => classes.get(undefined, "wherry") !== undefined, 1000, "the class");
    expect(classes.get(undefined, "wherry")?.metadata.annotations?.[defaultClassAnnotation]).toBeUndefined();
    await clock.advance(1000);
    firstRun.abort();
    await client.delete(ingressClassKind, { name: "wherry" });
    runIngressController(cluster, sim.signal);
    await clock.advance(5000);
    expect(classes.get(undefined, "wherry")).toBeUndefined();
  }));

test("reports an event when an Ingress's backend Service becomes invalid", () =>
  simulate(1, async (sim) => {
    const cluster = testCluster(sim);
    const { client, clock, informers } = cluster;
    await client.create(namespaceKind, { metadata: { name: "kube-system" } });
    cluster.run(runIngressController);
    const events = informers.of(eventKind);
    const metadata = { namespace: "default", name: "far" };
    await client.create(serviceKind, { metadata, spec: { type: "ExternalName", externalName: "example.com" } });
    const defaultBackend = { service: { name: "far", port: { number: 80 } } };
    await client.create(ingressKind, { metadata, spec: { defaultBackend } });
    await clock.advance(20_000);
    expect(events.list()).toEqual([]);
    await client.patch(serviceKind, metadata, mergePatch, { spec: { externalName: "localhost" } });
    await clock.runUntil(() => events.list().some(({ message }) => message?.includes("loopback")), 10_000, "the event");
  }));

test("a namespace loses ownership of a host two minutes after its last Ingress for the host is deleted", () =>
  simulate(1, async (sim) => {
    const cluster = testCluster(sim);
    const { client, clock } = cluster;
    for (const name of ["kube-system", "shop"]) await client.create(namespaceKind, { metadata: { name } });
    cluster.run(runIngressController);
    const ownedHostsAfter = async (ms: number) => {
      await clock.advance(ms);
      return (await client.get(namespaceKind, { name: "shop" })).metadata.annotations?.[ownedHostsAnnotation];
    };
    const metadata = { namespace: "shop", name: "web" };
    await client.create(ingressKind, { metadata, spec: { rules: [{ host: "shop.test" }] } });
    expect(await ownedHostsAfter(1000)).toContain("shop.test");
    await client.delete(ingressKind, metadata);
    expect(await ownedHostsAfter(115_000)).toContain("shop.test");
    expect(await ownedHostsAfter(10_000)).toBeUndefined();
  }));
