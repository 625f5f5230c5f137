import { describe, expect, setDefaultTimeout, test } from "bun:test";
import { BaseJoinResponse } from "../../api/cluster_service.ts";
import { describeCredentials } from "../../cli/backup/restored_credentials.ts";
import { readArchive } from "../../data/backup/archive.ts";
import { bodyChunks } from "../../env/http.ts";
import { describeError } from "../../env/log.ts";
import { nodeKind } from "../../kinds/core/node.ts";
import { podKind } from "../../kinds/core/pod.ts";
import { ConfigError } from "../../server/config/settings.ts";
import { membershipOf } from "../../server/members/join.ts";
import type { AssignedMembership } from "../../store/cluster.ts";
import { markRejoinRequired } from "../../store/membership/members_file.ts";
import { startWitness } from "../../store/witness/witness.ts";
import { declaredTaintsAnnotation } from "../../wherry_api/node/declared_taints.ts";
import { bearer, type Credential, send } from "../api_requests.ts";
import { SimulatedDisk } from "../devices/disk.ts";
import { SimulatedPki } from "../devices/pki.ts";
import { createAgent, fetchMembers, startFirstServer, startThreeServers } from "../fleet.ts";
import { simulationTimeoutMs } from "../limits.test_support.ts";
import { SharedNetwork, SimulatedNode } from "../node.ts";
import { type Simulation, simulate } from "../simulation.ts";

setDefaultTimeout(simulationTimeoutMs);

const dataDir = "/var/lib/wherry";
const mergePatch = "application/merge-patch+json";

async function startCluster(sim: Simulation, size: 1 | 3) {
  const { clock } = sim;
  const singleServer = size === 1 ? await startFirstServer(sim, new SharedNetwork(sim)) : undefined;
  const servers = singleServer ? [singleServer.first] : await startThreeServers(sim);
  const [n1] = servers;
  if (n1 === undefined) throw new Error("expected a server");
  const { sharedNetwork } = n1;
  const joinToken = singleServer?.flags[3] ?? servers[1]?.config.token ?? "";
  const complete = <T>(work: Promise<T>) => clock.complete(work, 90_000);
  const startNode = async (node: SimulatedNode) => {
    await complete(node.start().then(() => node.server.ready));
    return node;
  };
  const http = (path: string, init: RequestInit = {}, token = n1.token, via = n1) => {
    const headers = { authorization: `Bearer ${token}`, "content-type": "application/json" };
    return complete(via.http.fetch(6443, new Request(`https://n1:6443${path}`, { ...init, headers })));
  };
  let lastHostNumber = 10;
  const createNode = (...flags: string[]) =>
    new SimulatedNode(sim, {
      name: `host${++lastHostNumber}`,
      address: `192.0.2.${lastHostNumber}`,
      sharedNetwork,
      flags,
    });
  const joinFlags = ["--server", "https://192.0.2.1:6443", "--token", joinToken];
  return {
    n1,
    servers,
    joinToken,
    joinFlags,
    network: sharedNetwork.network,
    complete,
    startNode,
    http,
    createNode,
    admin: n1.client,
    startAgent: async (number: number, ...flags: string[]) => startNode(await createAgent(sim, n1, number, { flags })),
    okOrErrorMessage: (work: Promise<unknown>) => complete(work.then(() => "ok", describeError)),
    /**
     * Creates another host with a copy of the agent's identity files. To the servers, the copy looks like the original
     * host with a new address.
     */
    async copyOf(agent: SimulatedNode) {
      const copy = createNode("--agent", "--node-name", agent.name);
      await complete(copy.disk.makeDirectory(`${dataDir}/pki`));
      for (const file of ["agent.json", "cluster-uid", "pki/ca.crt", "pki/node.crt", "pki/node.key"])
        await complete(
          copy.disk.writeFileAtomic(`${dataDir}/${file}`, await agent.disk.readFile(`${dataDir}/${file}`)),
        );
      return copy;
    },
    async runPodOn(agent: SimulatedNode) {
      const spec = { nodeName: agent.name, containers: [{ name: "main", image: "nginx:1" }] };
      await complete(n1.client.create(podKind, { metadata: { namespace: "default", name: "db" }, spec }));
      await clock.runUntil(() => agent.runningContainerIds().length === 1, 30_000, "the pod");
    },
    fetchAgents: async () => complete((await http("/wherry/v1/agents")).text()),
    async expectDistinctPodCidrs(count: number) {
      const { items } = await complete(n1.client.list(nodeKind));
      expect([items.length, new Set(items.flatMap(({ spec }) => spec.podCIDR ?? [])).size]).toEqual([count, count]);
    },
  };
}

describe("a cloned agent", () => {
  test("is rejected while the original is connected or restarting", () =>
    simulate(1, async (sim) => {
      const { startAgent, copyOf, runPodOn, fetchAgents, startNode } = await startCluster(sim, 1);
      const original = await startAgent(1);
      await runPodOn(original);
      const clone = await copyOf(original);
      const startCloneAndGetError = async (ms: number) => {
        const starting = clone.start().catch((error: Error) => error);
        await sim.clock.advance(ms);
        return (await starting) ?? clone.failure;
      };
      const rejection = await startCloneAndGetError(10_000);
      expect(rejection).toBeInstanceOf(ConfigError);
      expect(rejection?.message).toContain('the agent "a1" is already connected from another host (192.0.2.101)');
      expect(await fetchAgents()).toContain(`"clone":{"address":"${clone.address}"`);

      original.kill();
      expect(await startCloneAndGetError(20_000)).toBeUndefined();
      await startNode(original);
      await sim.clock.runUntil(() => clone.failure !== undefined, 15_000, "the second refusal");
      expect([original.runningContainerIds().length, clone.runningContainerIds().length]).toEqual([1, 0]);

      original.cutPower();
      await startCloneAndGetError(330_000);
      expect(await fetchAgents()).toContain('"servers":["n1"]');
    }));

  test("is rejected even by a server that the original cannot reach", () =>
    simulate(2, async (sim) => {
      const { servers, startAgent, copyOf, runPodOn, network, complete, startNode } = await startCluster(sim, 3);
      const original = await startAgent(1);
      await runPodOn(original);
      const clone = await copyOf(original);
      network.partition(["a1"], ["n3"]);
      network.partition([clone.name], ["n1", "n2"]);
      await sim.clock.advance(15_000);
      await complete(clone.start());
      await sim.clock.advance(20_000);
      for (const server of servers.slice(2)) {
        server.kill();
        await startNode(server);
      }
      await sim.clock.advance(20_000);
      expect([original.runningContainerIds().length, clone.runningContainerIds().length]).toEqual([1, 0]);
      network.heal();
      await sim.clock.runUntil(() => clone.failure !== undefined, 15_000, "the refusal");
      expect(original.failure).toBeUndefined();
    }));

  test("replaces an unresponsive original before the Node is marked as lost", () =>
    simulate(3, async (sim) => {
      const { servers, startAgent, copyOf, fetchAgents, network, startNode, complete, admin } = await startCluster(
        sim,
        3,
      );
      const original = await startAgent(1);
      await sim.clock.advance(10_000);
      const replacement = await copyOf(original);
      const names = servers.map(({ name }) => name);
      network.partition(["a1"], names);
      const startedMs = sim.clock.monotonicMs();
      await startNode(replacement);
      expect(sim.clock.monotonicMs() - startedMs).toBeLessThan(18_000);
      await sim.clock.advance(5000);
      expect(await fetchAgents()).toContain('"servers":["n1","n2","n3"]');
      expect(await fetchAgents()).not.toContain("clone");
      expect((await complete(admin.get(nodeKind, { name: "a1" }))).spec.taints ?? []).toEqual([]);

      // A restarted agent process is accepted immediately, even though the servers still hold its old tunnels.
      network.partition([replacement.name], names);
      replacement.kill();
      network.heal();
      const killedMs = sim.clock.monotonicMs();
      await startNode(replacement);
      expect(sim.clock.monotonicMs() - killedMs).toBeLessThan(3000);

      // The original agent kept running during the partition. When it reconnects, the servers treat it as a clone of
      // the replacement and reject it.
      await sim.clock.runUntil(() => original.failure !== undefined, 15_000, "the refusal");
      expect(replacement.failure).toBeUndefined();
    }));
});

describe("pod CIDRs", () => {
  test("a node keeps its pod CIDR until it leaves the cluster, even if its Node is deleted", () =>
    simulate(4, async (sim) => {
      const { servers, startAgent, createNode, joinFlags, startNode, complete, admin, http, expectDistinctPodCidrs } =
        await startCluster(sim, 3);
      const absentNodes = [await startAgent(1), ...servers.slice(2)];
      const cidrOf = async (name: string) => (await complete(admin.get(nodeKind, { name }))).spec.podCIDR;
      const originalCidrs = [await cidrOf("a1"), await cidrOf("n3")];
      for (const node of absentNodes) {
        node.kill();
        await complete(admin.delete(nodeKind, { name: node.name }));
      }
      await complete(admin.create(nodeKind, { metadata: { name: "manual" } }));
      await startAgent(2);
      await startNode(createNode(...joinFlags));
      for (const node of absentNodes) await startNode(node);
      await sim.clock.advance(12_000);
      await expectDistinctPodCidrs(7);
      expect([await cidrOf("a1"), await cidrOf("n3")]).toEqual(originalCidrs);

      for (const { name } of absentNodes)
        expect((await http(`/wherry/v1/members/${name}`, { method: "DELETE" })).ok).toBe(true);
      for (const node of absentNodes) {
        node.kill();
        await complete(admin.delete(nodeKind, { name: node.name }));
      }
      await startAgent(3);
      await startAgent(4);
      expect([await cidrOf("a4"), await cidrOf("a3")]).toEqual(originalCidrs);
    }));

  test("nodes that join at once through different servers get different pod CIDRs", () =>
    simulate(5, async (sim) => {
      const { servers, createNode, joinToken, complete, expectDistinctPodCidrs } = await startCluster(sim, 3);
      const via = ({ address }: SimulatedNode) => ["--server", `https://${address}:6443`, "--token", joinToken];
      const nodes = servers.flatMap((server, index) => [
        createNode("--agent", ...via(server)),
        ...(index === 0 ? [] : [createNode(...via(server))]),
      ]);
      await complete(Promise.all(nodes.map((node) => node.start().then(() => node.server.ready))));
      await expectDistinctPodCidrs(8);
    }));
});

describe("node names", () => {
  test("a single server with the same name as an agent fails to start, and the error suggests --node-name", () =>
    simulate(34, async (sim) => {
      const { n1, startAgent, okOrErrorMessage } = await startCluster(sim, 1);
      await startAgent(1);
      n1.kill();
      Object.assign(n1.config, { nodeName: "a1" });
      expect(await okOrErrorMessage(n1.start())).toContain("start this server with another --node-name first");
    }));

  test("a server can be renamed only to an unused name", () =>
    simulate(6, async (sim) => {
      const { n1, servers, startAgent, okOrErrorMessage, startNode } = await startCluster(sim, 3);
      await startAgent(1);
      const names = async () => (await fetchMembers(n1, sim)).members.map(({ name }) => name).sort();
      for (const server of servers.slice(2)) {
        server.kill();
        for (const nodeName of ["a1", "n2"]) {
          Object.assign(server.config, { nodeName });
          expect(await okOrErrorMessage(server.start())).toContain('Cannot rename the server "n3"');
          expect(await names()).toEqual(["n1", "n2", "n3"]);
        }
        Object.assign(server.config, { nodeName: "n9" });
        await startNode(server);
      }
      expect(await names()).toEqual(["n1", "n2", "n9"]);
    }));

  test("if a server and an agent request the same name at once, only one gets it", () =>
    simulate(7, async (sim) => {
      const { createNode, joinToken, complete } = await startCluster(sim, 3);
      const via = (server: number) => ["--server", `https://192.0.2.${server}:6443`, "--token", joinToken];
      const rivals = [createNode("--node-name", "x", ...via(2)), createNode("--agent", "--node-name", "x", ...via(3))];
      const results = await complete(Promise.allSettled(rivals.map((node) => node.start())));
      expect(results.map(({ status }) => status).sort()).toEqual(["fulfilled", "rejected"]);
    }));

  // A witness is a Raft member that only votes. It serves no API and runs no pods.
  test("a witness cannot join with an API URL or with a name that is in use", () =>
    simulate(8, async (sim) => {
      const { startAgent, http, joinToken, complete, admin } = await startCluster(sim, 3);
      await startAgent(1);
      await complete(admin.create(nodeKind, { metadata: { name: "retired" } }));
      const join = async (nodeName: string, clientUrls: string[] = []) => {
        const identity = { publicKey: `${"A".repeat(43)}=`, peerAddresses: ["192.0.2.66:2380"], version: "9.0.0" };
        const body = JSON.stringify({ ...identity, role: "witness", nodeName, clientUrls });
        return (await http("/wherry/v1/join", { method: "POST", body }, joinToken)).status;
      };
      expect(await join("w", ["https://192.0.2.66:6443"])).toBe(400);
      for (const name of ["a1", "n2", "retired", "../x"]) expect([name, await join(name)]).toEqual([name, 409]);
      expect(await join("w")).toBe(200);
      expect(await join("a1")).toBe(409);
    }));

  test("a restarted witness cannot add an API URL or rename itself to a name that is in use", () =>
    simulate(13, async (sim) => {
      const { n1, startAgent, http, joinToken, complete, network } = await startCluster(sim, 3);
      const { clock, log } = sim;
      await startAgent(1);
      const witnessHost = network.addHost("witness", "192.0.2.66");
      const disk = new SimulatedDisk({ random: sim.random.fork(), clock });
      const identity = await complete(new SimulatedPki(clock, "witness").createPeerIdentity("w"));
      const publicKey = identity.publicKeySha256;
      const peerAddresses = ["192.0.2.66:2380"];
      const listen = { address: "0.0.0.0", port: 2380 };
      const memberNameAfterStartAs = async (name: string, membership?: AssignedMembership) => {
        const self = { name, peerAddresses, clientUrls: ["https://192.0.2.66:6443"] };
        const options = { link: witnessHost.link, listen, identity, publicKey, self };
        const witness = await complete(
          startWitness({
            disk,
            clock,
            log,
            directory: "/w",
            cluster: options,
            ...(membership && { slot: membership }),
          }),
        );
        await clock.advance(5000);
        const record = (await fetchMembers(n1, sim)).members.find(({ role }) => role === "witness");
        expect([record?.connected, witness.members().find(({ role }) => role === "witness")?.clientUrls]).toEqual([
          true,
          [],
        ]);
        await complete(witness.close());
        return record?.name;
      };
      const joinRequest = {
        role: "witness",
        nodeName: "w",
        publicKey,
        peerAddresses,
        clientUrls: [],
        version: "9.0.0",
      };
      const response = await http("/wherry/v1/join", { method: "POST", body: JSON.stringify(joinRequest) }, joinToken);
      expect(
        await memberNameAfterStartAs("w", membershipOf(BaseJoinResponse.parse(await complete(response.json())))),
      ).toBe("w");
      for (const name of ["a1", "n2"]) expect(await memberNameAfterStartAs(name)).toBe("w");
      await complete(markRejoinRequired(disk, "/w"));
      expect(await memberNameAfterStartAs("a1")).toBe("w");
      expect(await memberNameAfterStartAs("free")).toBe("free");
      expect((await http("/wherry/v1/members/free", { method: "DELETE" })).status).toBe(200);
    }));
});

describe("--token", () => {
  test("a join token is never used as the admin token, and cannot be used to start a new cluster", () =>
    simulate(9, async (sim) => {
      const { createNode, joinFlags, joinToken, startNode, http, okOrErrorMessage, complete } = await startCluster(
        sim,
        1,
      );
      const second = await startNode(createNode(...joinFlags));
      const statusWith = async (token: string) => (await http("/api/v1/secrets", {}, token, second)).status;
      for (const token of [joinToken, joinToken.slice(0, -1), `"${joinToken}"`]) {
        second.kill();
        Object.assign(second.config, { server: undefined, token });
        await startNode(second);
        expect(await statusWith(token)).toBe(401);
      }
      second.kill();
      await complete(second.disk.writeFileAtomic(`${dataDir}/pki/admin.token`, new TextEncoder().encode(joinToken)));
      await startNode(second);
      expect(await statusWith(joinToken)).toBe(401);
      expect(await okOrErrorMessage(createNode("--token", joinToken).start())).toContain("--server is missing");
    }));

  test("a --token that is not a join token becomes the admin token, unless --server is set", () =>
    simulate(10, async (sim) => {
      const token = "0123456789abcdef";
      const node = new SimulatedNode(sim, { flags: ["--token", token] });
      for (let start = 0; start < 2; start++) {
        await sim.clock.complete(node.start(), 60_000);
        expect(node.token).toBe(token);
        node.kill();
      }
      Object.assign(node.config, { server: "https://192.0.2.1:6443" });
      await sim.clock.complete(node.start(), 60_000);
      expect(node.token).not.toBe(token);
    }));

  test("a node that has already joined still starts with a wrong --token, and records a warning", () =>
    simulate(31, async (sim) => {
      const { startAgent, createNode, joinFlags, joinToken, startNode, http, complete } = await startCluster(sim, 1);
      const worker = await startAgent(1);
      const second = await startNode(createNode(...joinFlags));
      const foreignToken = joinToken.replace(/^w1\.\w+/, `w1.${"0".repeat(64)}`);
      for (const node of [worker, second])
        for (const token of ["0123456789abcdef", foreignToken, undefined]) {
          node.kill();
          Object.assign(node.config, { server: joinFlags[1], token });
          await startNode(node);
          expect(await complete(node.disk.exists(`${dataDir}/pki/token-warning`))).toBe(token !== undefined);
          expect((await http("/api/v1/secrets", {}, token ?? "none", second)).status).toBe(401);
        }
    }));

  test("an agent fails to start if --server points to a different cluster", () =>
    simulate(11, async (sim) => {
      const { startAgent, createNode, joinToken, startNode, okOrErrorMessage } = await startCluster(sim, 1);
      const worker = await startAgent(1);
      const other = await startNode(createNode());
      const server = `https://${other.address}:6443`;
      const foreignToken = joinToken.replace(/^w1\.\w+/, `w1.${"0".repeat(64)}`);
      for (const [node, token] of [
        [worker, foreignToken],
        [worker, joinToken],
        [worker, undefined],
      ] as const) {
        node.kill();
        Object.assign(node.config, { server, token });
        expect(await okOrErrorMessage(node.start())).toContain("a different cluster than the one");
      }
    }));
});

test("an agent cannot publish an address that is already in use", () =>
  simulate(32, async (sim) => {
    const { n1, startAgent, admin, complete, okOrErrorMessage } = await startCluster(sim, 1);
    const worker = await startAgent(1);
    const other = await startAgent(2);
    const publishAddress = (address: string, type = "InternalIP", client = worker.server.client, name = "a1") =>
      okOrErrorMessage(
        client.patch(
          nodeKind,
          { name },
          mergePatch,
          { status: { addresses: [{ type, address }] } },
          { subresource: "status" },
        ),
      );
    for (const type of ["InternalIP", "ExternalIP", "Hostname"])
      for (const address of [n1.address, other.address, `::ffff:${n1.address}`, "10.42.0.7", "10.43.0.10", "127.0.0.1"])
        expect(await publishAddress(address, type)).toContain("cannot use the address");
    expect(await publishAddress("192.0.2.200")).toBe("ok");
    // Agents behind different NAT gateways may have the same private address. An agent may therefore reuse another
    // Node's private address if that Node has the roaming annotation.
    const annotate = { metadata: { annotations: { "wherry.io/wireguard-roaming": "true" } } };
    other.kill();
    expect(await publishAddress("192.168.1.10", "InternalIP", admin, "a2")).toBe("ok");
    expect(await publishAddress("192.168.1.10")).toContain('node "a2" has it');
    await complete(admin.patch(nodeKind, { name: "a2" }, mergePatch, annotate));
    expect(await publishAddress("192.168.1.10")).toBe("ok");
    expect(await publishAddress(other.address, "InternalIP", admin, "a2")).toBe("ok");
    expect(await publishAddress(other.address)).toContain('node "a2" has it');
    // Simulate DHCP giving a2's former address to a1 while a2 is powered off. The Node a2 still lists the address.
    // Agent a1 may publish it anyway, because a1's connection really comes from that address.
    expect(await publishAddress(worker.address, "InternalIP", admin, "a2")).toBe("ok");
    expect(await publishAddress(worker.address)).toBe("ok");
    expect((await complete(admin.get(nodeKind, { name: "a1" }))).status.addresses?.[0]?.address).toBe(worker.address);
  }));

test("a restore lists the credentials in the backup: agents, unexpired join tokens and the admin token", () =>
  simulate(35, async (sim) => {
    const { startAgent, http, joinToken, complete } = await startCluster(sim, 1);
    await startAgent(1);
    const backup = await complete(readArchive("backup", bodyChunks((await http("/wherry/v1/backup")).body)));
    const [tokens, agents, admin] = describeCredentials(backup, undefined, sim);
    expect(tokens).toContain(joinToken.split(".")[2] ?? "its ID");
    expect(agents).toContain("these agents: a1.");
    expect(admin).toContain("The admin token");
    const later = { random: sim.random, clock: { now: () => sim.clock.now() + 30 * 86_400_000 } };
    expect(describeCredentials(backup, undefined, later)).toEqual([agents ?? "", admin ?? ""]);
  }));

test("an agent's kubelet port admits the same clients as a server's, and both nodes serve the proxy's health", () =>
  simulate(33, async (sim) => {
    const { n1, startAgent, complete } = await startCluster(sim, 1);
    const worker = await startAgent(1);
    const pem = Buffer.from(await complete(worker.disk.readFile(`${dataDir}/pki/node.crt`))).toString();
    const certificate = await complete(new SimulatedPki(sim.clock).inspect(pem));
    const get = (node: SimulatedNode, credential: Credential, path: string, port = 10250) =>
      complete(send(sim.clock, node, credential, { method: "GET", path, port }));
    expect((await get(n1, { certificate }, "/api/v1/nodes/a1", 6443)).status).toBe(200);
    const userIn = (group: string) => ({ certificate: { ...certificate, commonName: "ann", organizations: [group] } });
    const expectations: [Credential, number][] = [
      [bearer(n1.token), 200],
      [userIn("system:masters"), 200],
      [userIn("guests"), 403],
      [bearer("wrong"), 401],
      [{}, 401],
      [{ certificate }, 401],
    ];
    for (const node of [n1, worker]) {
      for (const path of ["/pods", "/runningpods/", "/metrics", "/healthz"])
        for (const [credential, status] of expectations)
          expect((await get(node, credential, path)).status).toBe(status);
      expect((await get(node, {}, "/healthz", 10256)).status).toBe(200);
    }
    await complete(n1.server.stop());
    expect((await get(worker, bearer(n1.token), "/pods")).status).toBe(503);
    expect((await get(worker, {}, "/healthz", 10256)).status).toBe(200);
  }));

// An agent "declares" the taints from its --node-taint flag in an annotation, and may later remove those taints.
test("an agent cannot remove an administrator's taint by declaring the same taint", () =>
  simulate(12, async (sim) => {
    const { startAgent, admin, complete, okOrErrorMessage } = await startCluster(sim, 1);
    const { client } = (await startAgent(1)).server;
    const node = { name: "a1" };
    const taints = [{ key: "quarantine", effect: "NoSchedule" }];
    const metadata = { annotations: { [declaredTaintsAnnotation]: "quarantine:NoSchedule" } };
    for (const remover of [client, admin]) {
      await complete(client.patch(nodeKind, node, mergePatch, { metadata, spec: { taints } }));
      await complete(remover.patch(nodeKind, node, mergePatch, { spec: { taints: [] } }));
      await okOrErrorMessage(client.patch(nodeKind, node, mergePatch, { metadata }));
      await complete(admin.patch(nodeKind, node, mergePatch, { spec: { taints } }));
      for (const subresource of [undefined, "status"])
        await okOrErrorMessage(
          client.patch(nodeKind, node, mergePatch, { metadata }, subresource ? { subresource } : {}),
        );
      expect(await okOrErrorMessage(client.patch(nodeKind, node, mergePatch, { spec: { taints: [] } }))).toContain(
        "taints",
      );
      expect(await okOrErrorMessage(client.delete(nodeKind, node))).toContain("forbidden");
      await complete(admin.patch(nodeKind, node, mergePatch, { spec: { taints: [] } }));
    }
  }));
