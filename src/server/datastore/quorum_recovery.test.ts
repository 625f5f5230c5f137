import { expect, test } from "bun:test";
import { configMapKind } from "../../kinds/core/config_map.ts";
import { fetchMembers, joinToken, startThreeServers } from "../../sim/fleet.ts";
import { SimulatedNode } from "../../sim/node.ts";
import { simulate } from "../../sim/simulation.ts";
import { caHash, formatJoinToken } from "../../wherry_api/cluster/bootstrap_token.ts";

const configMap = { metadata: { namespace: "default", name: "boat" }, data: { oars: "4" } };
const enableRecoverMajority = (node: SimulatedNode) =>
  Object.assign(node, { config: { ...node.config, recover: "majority" as const } });

test("with --recover majority, the last of three servers continues as a single-server cluster", async () => {
  await simulate(1, async (sim) => {
    const { clock } = sim;
    const [first, second, third] = await startThreeServers(sim);
    if (!first || !second || !third) throw new Error("expected three servers");
    await clock.complete(first.server.client.create(configMapKind, configMap), 1000);
    await clock.advance(1000);
    for (const node of [first, second, third]) node.kill();
    enableRecoverMajority(third);
    await clock.complete(third.start(), 60_000, "the start of the last server");
    expect((await clock.complete(third.client.get(configMapKind, configMap.metadata), 1000)).data).toEqual(
      configMap.data,
    );
    expect(await fetchMembers(third, sim)).toMatchObject({ hasQuorum: true, members: [{ name: "n3" }] });
    // If the flag is left in place, the next start does not recover again.
    const { clusterId } = await fetchMembers(third, sim);
    third.kill();
    await clock.complete(third.start(), 60_000, "the next start");
    expect((await fetchMembers(third, sim)).clusterId).toBe(clusterId);
    const caPem = new TextDecoder().decode(await third.disk.readFile("/var/lib/wherry/pki/ca.crt"));
    const token = formatJoinToken({ ...joinToken, caSha256: caHash(caPem) });
    const flags = ["--server", `https://${third.address}:6443`, "--token", token];
    const fourth = new SimulatedNode(sim, {
      name: "n4",
      address: "192.0.2.4",
      sharedNetwork: third.sharedNetwork,
      flags,
    });
    await clock.complete(fourth.start(), 60_000, "a server that joins");
    expect((await clock.complete(fourth.client.get(configMapKind, configMap.metadata), 1000)).data).toEqual(
      configMap.data,
    );
  });
});

test("--recover majority has no effect if the other servers start a few seconds later", async () => {
  await simulate(2, async (sim) => {
    const { clock } = sim;
    const nodes = await startThreeServers(sim);
    for (const node of nodes) enableRecoverMajority(node).kill();
    const starting = nodes.map(
      (node, at) =>
        new Promise<void>((resolve, reject) =>
          clock.schedule(at * 8000, () => void node.start().then(resolve, reject)),
        ),
    );
    await clock.complete(Promise.all(starting), 120_000, "all servers to start");
    const [node] = nodes;
    if (!node) throw new Error("expected three servers");
    expect((await fetchMembers(node, sim)).members).toHaveLength(3);
  });
});
