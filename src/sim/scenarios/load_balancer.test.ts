import { expect, setDefaultTimeout, test } from "bun:test";
import { serviceKind } from "../../kinds/core/service.ts";
import { startThreeServers } from "../fleet.ts";
import { simulationTimeoutMs } from "../limits.test_support.ts";
import type { SimulatedNode } from "../node.ts";
import { simulate } from "../simulation.ts";

setDefaultTimeout(simulationTimeoutMs);

const address = "192.0.2.100";
const joinedHolderNames = (nodes: readonly SimulatedNode[]) =>
  nodes
    .filter(({ addresses }) => addresses.held.includes(address))
    .map(({ name }) => name)
    .join();

test("a load balancer address moves to one other node within two seconds of a node failure", async () => {
  for (let seed = 1; seed <= 3; seed++)
    await simulate(seed, async (sim) => {
      const nodes = await startThreeServers(sim, { flags: ["--load-balancer-pool", address] });
      const { clock } = sim;
      const [first] = nodes;
      if (first === undefined) throw new Error("expected three nodes");
      const metadata = { namespace: "default", name: "web" };
      const service = { metadata, spec: { type: "LoadBalancer", ports: [{ port: 80 }] } };
      await clock.complete(first.server.client.create(serviceKind, service), 5000);
      await clock.runUntil(() => joinedHolderNames(nodes) !== "", 1500, "a node to claim the address");
      // Wait until all nodes have seen which node holds the address.
      await clock.advance(1000);
      const faultBySeed = { 1: "cutPower", 2: "kill", 3: "stop" } as const;
      const fault = faultBySeed[seed as keyof typeof faultBySeed];
      for (let round = 0; round < 2; round++) {
        const holder = nodes.find(({ name }) => name === joinedHolderNames(nodes)) ?? first;
        if (fault === "stop") await clock.complete(holder.stop(), 10_000, "a graceful shutdown");
        else holder[fault]();
        const otherNodes = nodes.filter((node) => node !== holder);
        await clock.runUntil(
          () => joinedHolderNames(otherNodes) !== "",
          2000,
          `a node to take over from ${holder.name}`,
        );
        const successor = joinedHolderNames(nodes);
        // This fails if several nodes hold the address, because `successor` is then a comma-separated list.
        expect(nodes.map(({ name }) => name)).toContain(successor);
        await clock.advance(15_000);
        await clock.complete(holder.start(), 20_000, "the node's restart");
        // Check that the address does not move back to the restarted node.
        for (let at = 0; at < 50; at++) {
          await clock.advance(200);
          expect(joinedHolderNames(nodes)).toBe(successor);
        }
      }
    });
});

test("a partitioned node releases the address, and another node takes it over", () =>
  simulate(4, async (sim) => {
    const nodes = await startThreeServers(sim, { flags: ["--load-balancer-pool", address] });
    const { clock } = sim;
    const [first] = nodes;
    if (first === undefined) throw new Error("expected three nodes");
    const service = {
      metadata: { namespace: "default", name: "web" },
      spec: { type: "LoadBalancer", ports: [{ port: 80 }] },
    };
    await clock.complete(first.server.client.create(serviceKind, service), 5000);
    await clock.runUntil(() => joinedHolderNames(nodes) !== "", 1500, "a node to claim the address");
    // Wait until all nodes have seen which node holds the address.
    await clock.advance(1000);
    const partitionedNodeName = joinedHolderNames(nodes);
    const otherNodes = nodes.filter(({ name }) => name !== partitionedNodeName);
    first.sharedNetwork.network.partition(
      [partitionedNodeName],
      otherNodes.map(({ name }) => name),
    );
    await clock.advance(2000);
    expect(otherNodes.map(({ name }) => name)).toContain(joinedHolderNames(nodes));
    const successor = joinedHolderNames(nodes);
    await clock.advance(20_000);
    first.sharedNetwork.network.heal();
    await clock.advance(10_000);
    expect(joinedHolderNames(nodes)).toBe(successor);
  }));
