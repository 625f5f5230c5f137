import { expect, setDefaultTimeout, test } from "bun:test";
import { eventKind } from "../../kinds/core/event.ts";
import { namespaceKind } from "../../kinds/core/namespace.ts";
import { secretKind } from "../../kinds/core/secret.ts";
import { serviceKind } from "../../kinds/core/service.ts";
import { ingressKind } from "../../kinds/networking/ingress.ts";
import { shareHostsAnnotation } from "../../wherry_api/networking/host_record.ts";
import { tlsAnnotation } from "../../wherry_api/networking/tls_annotation.ts";
import { createAgent, fetchMembers, startThreeServers } from "../fleet.ts";
import { simulationTimeoutMs } from "../limits.test_support.ts";
import type { SimulatedNode } from "../node.ts";
import { simulate } from "../simulation.ts";

setDefaultTimeout(simulationTimeoutMs);

const mergePatch = "application/merge-patch+json";
const backend = { service: { name: "web", port: { number: 80 } } };
const rules = (host: string, path = "/") => ({
  rules: [{ host, http: { paths: [{ path, pathType: "Prefix", backend }] } }],
});
const loadBalancerSpec = (...ports: number[]) => ({
  type: "LoadBalancer",
  ports: ports.map((port) => ({ name: `p${port}`, port })),
});
const webRefIn = (namespace: string) => ({ namespace, name: "web" });

/**
 * Returns the namespaces that receive traffic from a node's proxy. There is one list each for the hostname shop.test,
 * port 7102 and the API port.
 */
function routedNamespaces({ proxy: { state } }: SimulatedNode) {
  const routes = state?.http?.listeners[0]?.hosts.find(({ name }) => name === "shop.test")?.routes ?? [];
  const namespacesOnPort = (port: number) => [
    ...new Set(
      state?.listeners.flatMap(({ key, frontend }) =>
        frontend.port === port && key.includes("/at/") ? key.split("/")[0] : [],
      ),
    ),
  ];
  return {
    host: routes.map(({ key }) => key.split("/")[1]),
    port: namespacesOnPort(7102),
    api: namespacesOnPort(6443),
  };
}

test("another namespace cannot take over a hostname or a port, even during a failover", () =>
  simulate(1, async (sim) => {
    const { clock } = sim;
    const servers = await startThreeServers(sim);
    const [first] = servers;
    if (first === undefined) throw new Error("expected three nodes");
    const agent = await createAgent(sim, first, 1);
    await clock.complete(agent.start(), 60_000, "the agent");
    const { members } = await fetchMembers(first, sim);
    const leader = servers.find(({ name }) =>
      members.some((candidate) => candidate.name === name && candidate.isLeader),
    );
    const follower = servers.find((candidate) => candidate !== leader);
    if (leader === undefined || follower === undefined) throw new Error("expected a leader");
    const { client } = follower.server;
    const run = <T>(work: Promise<T>) => clock.complete(work, 20_000);
    for (const [name, host, port] of [
      ["thief", "thief.test", 7101],
      ["shop", "shop.test", 7102],
    ] as const) {
      await run(client.create(namespaceKind, { metadata: { name } }));
      await run(client.create(serviceKind, { metadata: webRefIn(name), spec: loadBalancerSpec(port) }));
      await run(client.create(ingressKind, { metadata: webRefIn(name), spec: rules(host) }));
      await clock.advance(2000);
    }
    const expectOwnerServes = async (nodes: readonly SimulatedNode[], forMs: number) => {
      for (let ms = 0; ms < forMs; ms += 50) {
        for (const node of nodes) expect(routedNamespaces(node)).toEqual({ host: ["shop"], port: ["shop"], api: [] });
        await clock.advance(50);
      }
    };
    await expectOwnerServes([...servers, agent], 10);

    const thiefPatches = Promise.all([
      client.patch(serviceKind, webRefIn("thief"), mergePatch, {
        spec: { ...loadBalancerSpec(7101, 7102, 6443), externalIPs: ["192.0.2.1"] },
      }),
      client.patch(ingressKind, webRefIn("thief"), mergePatch, {
        metadata: { annotations: { [tlsAnnotation]: "internal" } },
        spec: rules("shop.test", "/login"),
      }),
    ]);
    await run(thiefPatches);
    leader.kill();
    await expectOwnerServes([...servers, agent], 8000);
    await run(leader.start());
    await clock.advance(20_000);
    await expectOwnerServes([...servers, agent], 10);
    const { items: events } = await run(client.list(eventKind, { namespace: "thief" }));
    for (const reason of ["HostTaken", "AllocationFailed"])
      expect(events.flatMap((event) => (event.reason === reason ? event.message : [])).join()).toContain(
        'namespace "shop"',
      );
    // The event of a port conflict is sent once, and can die with the leader. Its condition cannot.
    const { status } = await run(client.get(serviceKind, webRefIn("thief")));
    expect(status.conditions).toContainEqual(
      expect.objectContaining({ reason: "PortTaken", message: expect.stringContaining('namespace "shop"') }),
    );
    expect((await run(client.list(secretKind, { namespace: "thief" }))).items).toEqual([]);

    await run(
      client.patch(ingressKind, webRefIn("shop"), mergePatch, {
        metadata: { annotations: { [shareHostsAnnotation]: "thief" } },
      }),
    );
    await clock.runUntil(
      () => routedNamespaces(agent).host.join() === "thief,shop",
      5000,
      "both namespaces to share the hostname",
    );
    await run(client.delete(namespaceKind, { name: "shop" }));
    await clock.runUntil(
      () => `${routedNamespaces(agent).host} ${routedNamespaces(agent).port}` === "thief thief",
      60_000,
      "the hostname and port to change owner",
    );
    expect(routedNamespaces(agent).api).toEqual([]);
  }));
