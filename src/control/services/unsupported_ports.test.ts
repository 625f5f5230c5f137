import { expect, test } from "bun:test";
import { eventKind } from "../../kinds/core/event.ts";
import { serviceKind } from "../../kinds/core/service.ts";
import { simulate } from "../../sim/simulation.ts";
import { testCluster } from "../cluster.test_support.ts";
import { runUnsupportedPortReporter } from "./unsupported_ports.ts";

test("a Service reports ports with an unsupported protocol until they are removed", () =>
  simulate(1, async (sim) => {
    const cluster = testCluster(sim);
    cluster.run(runUnsupportedPortReporter);
    const { client, clock, informers } = cluster;
    const services = informers.of(serviceKind);
    const ports = [
      { name: "sip", port: 5060, protocol: "SCTP" },
      { name: "web", port: 80, protocol: "TCP" },
    ];
    const create = (name: string, clusterIP: string) =>
      client.create(serviceKind, { metadata: { namespace: "default", name }, spec: { clusterIP, ports } });
    await create("headless", "None");
    await create("phone", "10.43.0.5");
    const condition = () => services.get("default", "phone")?.status.conditions?.[0];
    await clock.runUntil(() => condition() !== undefined, 5000, "the condition");
    expect(condition()).toMatchObject({ type: "PortsServed", status: "False", reason: "UnsupportedProtocol" });
    expect(condition()?.message).toStartWith("Port 5060/SCTP is not forwarded: Wherry supports only TCP and UDP.");
    await clock.advance(1000);
    const events = await client.listAll(eventKind);
    expect(events.items.map(({ reason, type }) => [reason, type])).toEqual([["UnsupportedProtocol", "Warning"]]);
    expect(services.get("default", "headless")?.status.conditions).toBeUndefined();
    await client.patch(serviceKind, { namespace: "default", name: "phone" }, "application/merge-patch+json", {
      spec: { ports: ports.slice(1) },
    });
    await clock.runUntil(() => condition() === undefined, 5000, "no condition");
  }));
