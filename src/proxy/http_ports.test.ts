import { expect, test } from "bun:test";
import { EventRecorder } from "../client/events.ts";
import { testCluster } from "../control/cluster.test_support.ts";
import { unavailablePorts } from "../ingress/node_condition.ts";
import { eventKind } from "../kinds/core/event.ts";
import { nodeKind } from "../kinds/core/node.ts";
import { simulate } from "../sim/simulation.ts";
import { excludingProxyHttpPorts, withHttpPortStatus } from "./http_ports.ts";
import { proxyState } from "./state.test_support.ts";
import type { HostListeningPort, ProxyLink } from "./state.ts";

const stateWithHttpPorts = (...ports: number[]) =>
  proxyState({
    http: { listeners: ports.map((port) => ({ port, tls: port === 443, hosts: [] })), certificates: [] },
  });

test("the node's IngressReady condition reports which HTTP ports are in use by another process", () =>
  simulate(1, async (sim) => {
    const cluster = testCluster(sim);
    const { client, clock, log, informers } = cluster;
    const problemsByPort = new Map([[80, "nginx (process 812) has it"]]);
    let requestedPorts: readonly number[] = [];
    const link: ProxyLink = {
      async apply({ http }) {
        requestedPorts = http?.listeners.map(({ port }) => port) ?? [];
      },
      async status() {
        const listeners = requestedPorts.map((port) => ({
          port,
          ...(problemsByPort.has(port) && { problem: problemsByPort.get(port) ?? "" }),
        }));
        return { http: { listeners } };
      },
    };
    const events = new EventRecorder({ client, clock, log, component: "kube-proxy" });
    const recordedEvents = informers.of(eventKind);
    const nodes = informers.of(nodeKind);
    cluster.run();
    await client.create(nodeKind, { metadata: { name: "a" } });
    const condition = () => {
      const found = nodes.get(undefined, "a")?.status.conditions?.find(({ type }) => type === "IngressReady");
      return found && `${found.status} ${found.reason}`;
    };
    const reportingLink = withHttpPortStatus(link, { client, events, clock, log, nodeName: "a" }, sim.signal);

    await reportingLink.apply(stateWithHttpPorts());
    await clock.advance(60_000);
    expect(condition()).toBeUndefined();
    await reportingLink.apply(stateWithHttpPorts(80));
    await clock.runUntil(() => condition() === "False PortTaken", 1000, "no port is served");
    await clock.runUntil(() => recordedEvents.list().length === 1, 1000, "the event");
    expect(recordedEvents.list()[0]?.message).toStartWith("nginx (process 812) has it: stop that process, or");
    await reportingLink.apply(stateWithHttpPorts(80, 443));
    await clock.runUntil(() => condition() === "True PortTaken", 1000, "one port is served");
    expect(nodes.list().map(unavailablePorts)).toEqual([problemsByPort]);
    await reportingLink.apply(stateWithHttpPorts());
    await clock.runUntil(() => condition() === undefined, 1000, "no route needs the taken port");
    await reportingLink.apply(stateWithHttpPorts(80, 443));
    await clock.runUntil(() => condition() === "True PortTaken", 1000, "a route needs it again");
    problemsByPort.clear();
    await clock.runUntil(() => condition() === "True PortsOpen", 60_000, "both are served");
    const overwrite = { status: { conditions: [] } };
    await client.patch(nodeKind, { name: "a" }, "application/merge-patch+json", overwrite, { subresource: "status" });
    await clock.runUntil(() => condition() === undefined, 1000, "another writer drops the condition");
    await clock.runUntil(() => condition() === "True PortsOpen", 60_000, "it is restored");
    await reportingLink.apply(stateWithHttpPorts());
    await clock.runUntil(() => condition() === undefined, 1000, "the ports are closed");
  }));

test("the proxy's own HTTP ports do not count as host process ports", async () => {
  const listeners = [{ port: 80 }, { port: 443, problem: "port 443 is in use by apache2" }];
  const link: ProxyLink = { apply: async () => {}, status: async () => ({ http: { listeners } }) };
  const portOf = (port: number): HostListeningPort => ({ protocol: "TCP", address: "0.0.0.0", port });
  const listOtherPorts = excludingProxyHttpPorts(async () => [22, 80, 443].map(portOf), link);
  expect((await listOtherPorts()).map(({ port }) => port)).toEqual([22, 443]);
});
