import { expect, setDefaultTimeout, test } from "bun:test";
import { silentLog } from "../../api/registry/cluster.test_support.ts";
import type { Client } from "../../client/client.ts";
import { Informer } from "../../client/informer.ts";
import { describeError } from "../../env/log.ts";
import { configMapKind } from "../../kinds/core/config_map.ts";
import { nodeKind } from "../../kinds/core/node.ts";
import { persistentVolumeKind } from "../../kinds/core/persistent_volume.ts";
import { persistentVolumeClaimKind } from "../../kinds/core/persistent_volume_claim.ts";
import { type Pod, podKind } from "../../kinds/core/pod.ts";
import { secretKind } from "../../kinds/core/secret.ts";
import { StatusError } from "../../kinds/meta/status_error.ts";
import { ingressKind } from "../../kinds/networking/ingress.ts";
import { networkPolicyKind } from "../../kinds/networking/network_policy.ts";
import { replicaRecordOf } from "../../kinds/storage/replicated.ts";
import { ConfigError } from "../../server/config/settings.ts";
import { bootstrapTokenSecret, type JoinRole } from "../../wherry_api/cluster/bootstrap_token.ts";
import { createAgent, joinToken, startFirstServer, startThreeServers } from "../fleet.ts";
import { simulationTimeoutMs } from "../limits.test_support.ts";
import { SharedNetwork, SimulatedNode, type SimulatedNodeOptions } from "../node.ts";
import { SeededRandom } from "../random.ts";
import { type Simulation, simulate } from "../simulation.ts";

setDefaultTimeout(simulationTimeoutMs);

const namespace = "default";
const mergePatch = "application/merge-patch+json";

/**
 * Returns helpers for testing agents. An agent is a worker node that runs no API server and connects to the servers
 * through a tunnel.
 */
function agentTestHelpers(sim: Simulation, server: SimulatedNode) {
  const { clock } = sim;
  const complete = <T>(work: Promise<T>) => clock.complete(work, 60_000);
  const admin = (via = server): Client => via.server.client;
  const until = async (description: string, condition: () => boolean | Promise<boolean>, limitMs = 30_000) => {
    for (let waitedMs = 0; !(await condition()); waitedMs += 500) {
      if (waitedMs > limitMs) throw new Error(`not within ${limitMs} ms: ${description}`);
      await clock.advance(500);
    }
  };
  const peer = { address: "192.0.2.200" };
  return {
    complete,
    admin,
    until,
    async join(number: number, options?: SimulatedNodeOptions) {
      const agent = await createAgent(sim, server, number, options);
      await complete(agent.start());
      await complete(agent.server.ready);
      return agent;
    },
    /** Resolves to "ok", or to the status and the message if the request failed. */
    outcome: (work: Promise<unknown>) =>
      complete(
        work.then(
          () => "ok",
          (error) => (error instanceof StatusError ? `${error.code} ${error.message}` : describeError(error)),
        ),
      ),
    async runPod(name: string, nodeName: string, spec: Partial<NonNullable<Pod["spec"]>> = {}, via = server) {
      const containers = [
        { name: "main", image: "nginx:1", command: ["sim", "print", `I am ${name}`, "sleep", "99999999"] },
      ];
      const metadata = { namespace, name };
      const nodeSelector = { "kubernetes.io/hostname": nodeName };
      await complete(admin(via).create(podKind, { metadata, spec: { nodeSelector, containers, ...spec } }));
      await until(
        `${name} runs`,
        async () => (await complete(admin(via).get(podKind, metadata))).status.phase === "Running",
      );
    },
    async readiness(name: string, via = server) {
      const { status } = await complete(admin(via).get(nodeKind, { name }));
      return status.conditions?.find(({ type }) => type === "Ready")?.status;
    },
    /** Sends a request as the administrator. */
    async requestAsAdmin(path: string, init: RequestInit = {}, via = server) {
      const token = new TextDecoder().decode(await via.disk.readFile("/var/lib/wherry/pki/admin.token")).trim();
      const request = new Request(`https://n1:6443${path}`, { ...init, headers: { authorization: `Bearer ${token}` } });
      return complete(via.http.fetch(6443, request, peer));
    },
    /**
     * Sends a request directly to the API port instead of through the tunnel, authenticated with the agent's
     * certificate.
     */
    async requestAsAgent(agent: SimulatedNode, path: string, init: RequestInit = {}) {
      const certificate = JSON.parse(
        new TextDecoder().decode(await agent.disk.readFile("/var/lib/wherry/pki/node.crt")),
      );
      return complete(server.http.fetch(6443, new Request(`https://n1:6443${path}`, init), { ...peer, certificate }));
    },
  };
}

async function oneServer(sim: Simulation, options?: SimulatedNodeOptions) {
  const { first, flags } = await startFirstServer(sim, new SharedNetwork(sim), options);
  return { server: first, flags, ...agentTestHelpers(sim, first) };
}

test("agents can join concurrently and run pods", async () => {
  await simulate(1, async (sim) => {
    const { server, complete, admin, runPod, requestAsAdmin, until } = await oneServer(sim, {
      images: ["nginx:1", "built:1"],
    });
    const agents = await Promise.all([1, 2, 3].map((number) => createAgent(sim, server, number)));
    await complete(Promise.all(agents.map((agent) => agent.start().then(() => agent.server.ready))));
    const { items } = await complete(admin().list(nodeKind));
    expect(new Set(items.map(({ spec }) => spec.podCIDR)).size).toBe(4);
    expect(await agents[0]?.disk.list("/var/lib/wherry/pki")).toEqual(["ca.crt", "node.crt", "node.key"]);

    const claim = { namespace, name: "data" };
    const spec = { accessModes: ["ReadWriteOnce"], resources: { requests: { storage: "1Gi" } } };
    await complete(admin().create(persistentVolumeClaimKind, { metadata: claim, spec }));
    await runPod("db", "a1", { volumes: [{ name: "data", persistentVolumeClaim: { claimName: "data" } }] });
    expect(await complete((await requestAsAdmin("/api/v1/namespaces/default/pods/db/log")).text())).toBe("I am db\n");
    expect(await complete((await requestAsAdmin("/api/v1/nodes/a1/proxy/healthz")).text())).toBe("ok");
    const containers = [{ name: "main", image: "nginx:1", command: ["sim", "print", "no database", "exit", "3"] }];
    await complete(
      admin().create(podKind, {
        metadata: { namespace, name: "crash" },
        spec: { nodeName: "a3", restartPolicy: "Never", containers },
      }),
    );
    await until("the crash is in the history", async () =>
      (await complete((await requestAsAdmin("/wherry/v1/history?namespace=default")).text())).includes("no database"),
    );
    await runPod("built", "a2", { containers: [{ name: "main", image: "built:1" }] });

    await complete(admin().delete(podKind, { namespace, name: "db" }));
    await complete(admin().delete(persistentVolumeClaimKind, claim));
    await until(
      "the volume is gone",
      async () => (await complete(admin().list(persistentVolumeKind))).items.length === 0,
      60_000,
    );

    const revision = async () => (await complete(admin().list(nodeKind))).resourceVersion;
    // The findings are recorded within a minute.
    await sim.clock.advance(100_000);
    const before = await revision();
    await sim.clock.advance(60_000);
    expect(await revision()).toBe(before);
  });
});

test("an agent reads only what its pods and its proxy need, and writes only its own objects", async () => {
  await simulate(2, async (sim) => {
    const { server, complete, admin, runPod, join, outcome, requestAsAgent, until } = await oneServer(sim);
    const ingressAgent = await join(1);
    const agentWithoutIngress = await join(2, { flags: ["--disable", "ingress"] });
    for (const name of ["own", "other", "tls"])
      await complete(admin().create(secretKind, { metadata: { namespace, name }, stringData: { key: name } }));
    await runPod("own", "a1", { volumes: [{ name: "s", secret: { secretName: "own" } }] });
    await runPod("other", "n1", {
      containers: [{ name: "main", image: "nginx:1", env: [{ name: "PASSWORD", value: "hunter2" }] }],
    });
    const defaultBackend = { service: { name: "web", port: { number: 80 } } };
    const tls = [{ hosts: ["shop.example"], secretName: "tls" }];
    await complete(
      admin().create(ingressKind, { metadata: { namespace, name: "shop" }, spec: { defaultBackend, tls } }),
    );
    await complete(
      admin().create(networkPolicyKind, { metadata: { namespace, name: "deny" }, spec: { podSelector: {} } }),
    );
    await sim.clock.advance(2000);

    const secretReadStatus = async (agent: SimulatedNode, name: string, inNamespace = namespace) =>
      (await outcome(agent.server.client.get(secretKind, { namespace: inNamespace, name }))).slice(0, 3);
    expect([
      await secretReadStatus(ingressAgent, "own"),
      await secretReadStatus(ingressAgent, "tls"),
      await secretReadStatus(ingressAgent, "other"),
    ]).toEqual(["ok", "ok", "403"]);
    expect([
      await secretReadStatus(agentWithoutIngress, "own"),
      await secretReadStatus(agentWithoutIngress, "tls"),
    ]).toEqual(["403", "403"]);
    expect(await secretReadStatus(ingressAgent, `bootstrap-token-${joinToken.id}`, "kube-system")).toBe("403");
    const { client } = ingressAgent.server;
    for (const list of [() => client.list(secretKind), () => client.list(configMapKind), () => client.list(podKind)])
      expect(await outcome(list())).toStartWith("403");
    for (const path of ["/wherry/v1/backup", "/wherry/v1/members", "/wherry/v1/image?name=nginx:2"])
      expect([path, (await requestAsAgent(ingressAgent, path)).status]).toEqual([path, 403]);
    const pods = await complete((await requestAsAgent(ingressAgent, "/wherry/v1/agent/pods")).text());
    expect([pods.includes('"other"'), pods.includes("hunter2")]).toEqual([true, false]);
    const namedAmong = async (...images: string[]) => {
      const init = { method: "POST", body: JSON.stringify({ images }) };
      return complete((await requestAsAgent(ingressAgent, "/wherry/v1/agent/images", init)).json());
    };
    expect(await namedAmong("unused:1")).toEqual({ images: [] });
    expect(await namedAmong("unused:1", "docker.io/library/nginx:1")).toEqual({
      images: ["docker.io/library/nginx:1"],
    });
    expect((await requestAsAgent(ingressAgent, "/wherry/v1/agent/images")).status).toBe(403);
    // To enforce the NetworkPolicy above, an agent must be able to watch the pods of all nodes. The next pod starts
    // only if that watch works.
    await runPod("policed", "a2");

    const relabel = { metadata: { labels: { "kubernetes.io/hostname": "n1" } } };
    expect(await outcome(client.patch(nodeKind, { name: "a1" }, mergePatch, relabel))).toContain("to its own name");
    expect(await outcome(client.patch(nodeKind, { name: "a2" }, mergePatch, relabel))).toContain(
      "not allowed to modify",
    );
    const storage = { storage: "1Gi" };
    const accessModes = ["ReadWriteOnce"];
    const claim = await complete(
      admin().create(persistentVolumeClaimKind, {
        metadata: { namespace, name: "db" },
        spec: { accessModes, resources: { requests: storage } },
      }),
    );
    const volumeOn = (node: string) => ({
      metadata: { name: `on-${node}` },
      spec: {
        accessModes,
        capacity: storage,
        claimRef: { namespace, name: "db", uid: claim.metadata.uid },
        local: { path: "/srv/db" },
        nodeAffinity: {
          required: {
            nodeSelectorTerms: [
              { matchExpressions: [{ key: "kubernetes.io/hostname", operator: "In", values: [node] }] },
            ],
          },
        },
      },
    });
    expect(await outcome(client.create(persistentVolumeKind, volumeOn("a1")))).toContain(
      "claims that were scheduled to it",
    );
    expect(await outcome(client.create(persistentVolumeKind, volumeOn("n1")))).toContain("on its own disk");
    await complete(admin().create(persistentVolumeKind, volumeOn("n1")));
    expect(await outcome(client.delete(persistentVolumeKind, { name: "on-n1" }))).toContain("on its own disk");
    expect(await outcome(client.delete(persistentVolumeClaimKind, claim.metadata))).toStartWith("403");

    // An agent that restarts with Ingress disabled loses its permission to read the Secrets of Ingresses. Enabling
    // Ingress again restores that permission only if the agent presents a join token.
    const restart = async (disabledComponents: readonly string[]) => {
      ingressAgent.kill();
      Object.assign(ingressAgent.config, { token: undefined, disable: disabledComponents });
      await complete(ingressAgent.start());
      await sim.clock.advance(3000);
    };
    await restart(["ingress"]);
    await restart([]);
    expect(await secretReadStatus(ingressAgent, "tls")).toBe("403");
    ingressAgent.kill();
    Object.assign(ingressAgent.config, { token: (await createAgent(sim, server, 3)).config.token });
    await complete(ingressAgent.start());
    await until("the permission is restored", async () => (await secretReadStatus(ingressAgent, "tls")) === "ok");
  });
});

test("a join is rejected if the token, name or data directory is wrong", async () => {
  await simulate(3, async (sim) => {
    const { server, flags, complete, admin, join, outcome } = await oneServer(sim);
    const { sharedNetwork } = server;
    const createTokenFlags = async (id: string, role: JoinRole | undefined, expiresAt = "2027-01-01T00:00:00Z") => {
      await complete(admin().create(secretKind, bootstrapTokenSecret(id, joinToken.secret, expiresAt, "", role)));
      return ["--token", flags[3]?.replace(`.${joinToken.id}.`, `.${id}.`) ?? ""];
    };
    let hostNumber = 10;
    const start = (name: string, ...extraFlags: string[]) => {
      const address = `192.0.2.${++hostNumber}`;
      const node = new SimulatedNode(sim, {
        name: `host${hostNumber}`,
        address,
        sharedNetwork,
        flags: [...flags, "--node-name", name, ...extraFlags],
      });
      return outcome(node.start());
    };
    const witnessTokenFlags = await createTokenFlags("witnes", "witness");
    const agentTokenFlags = await createTokenFlags("agent1", "agent");
    expect(await start("x", ...witnessTokenFlags)).toContain("the token is for the role witness, not server");
    expect(await start("x", ...agentTokenFlags)).toContain("the token is for the role agent, not server");
    expect(await start("x", "--agent", ...witnessTokenFlags)).toContain("the token is for the role witness, not agent");
    expect(
      await start("x", "--agent", ...(await createTokenFlags("expire", "agent", "2025-01-01T00:00:00Z"))),
    ).toContain("has expired");
    expect(await start("x", "--agent", "--token", `${flags[3]?.slice(0, -1)}x`)).toContain("the token is unknown");
    const agent = await join(1, { flags: agentTokenFlags });
    expect(await start("n1", "--agent")).toContain('a member named "n1"');
    expect(await start("a1", "--agent")).toContain('an agent named "a1" with a different key');
    expect(await start("a1")).toContain('an agent named "a1"');
    await complete(admin().create(nodeKind, { metadata: { name: "old" } }));
    expect(await start("old", "--agent")).toContain("wherry delete node old");

    for (const [node, text] of [
      [agent, "belongs to an agent"],
      [server, "belongs to a server"],
    ] as const) {
      node.kill();
      Object.assign(node.config, { agent: !node.config.agent });
      expect(await outcome(node.start())).toContain(text);
    }
  });
});

test.each(["agent", "server"])("a new %s is refused on a LAN in the cluster's ranges, but a member starts", (role) =>
  simulate(1, async (sim) => {
    const { server, flags, complete, outcome, admin } = await oneServer(sim);
    const options = { name: "n2", address: "192.0.2.2", sharedNetwork: server.sharedNetwork, flags };
    const node = role === "agent" ? await createAgent(sim, server, 1) : new SimulatedNode(sim, options);
    const startWithRoute = async (cidr: string) => {
      node.routes = [{ cidr, hasGateway: false }];
      const result = await outcome(node.start());
      if (result === "ok") await complete(node.server.ready.then(() => node.stop()));
      return result;
    };
    expect(await startWithRoute("10.42.0.0/24")).toContain("inside the cluster's address range for pods");
    expect(await startWithRoute("10.43.0.0/16")).toContain("inside the cluster's address range for Services");
    expect((await complete(admin().list(nodeKind))).items).toHaveLength(1);
    expect(await startWithRoute("10.0.0.0/8")).toBe("ok");
    expect(await startWithRoute("10.42.0.0/24")).toBe("ok");
  }),
);

test.each([
  [[], ["10.43.0.10", "127.0.0.53"]],
  [
    ["--disable", "dns"],
    ["192.0.2.53", "192.0.2.53"],
  ],
])("with the flags %j, pods that inherit systemd-resolved from their node ask %j", (flags, servers) =>
  simulate(1, async (sim) => {
    const { server, runPod, complete } = await oneServer(sim, { flags });
    await runPod("default", "n1", { dnsPolicy: "Default" });
    await runPod("host", "n1", { hostNetwork: true });
    const paths = [...server.docker.containers.values()]
      .flatMap(({ config }) => config.mounts)
      .flatMap(({ containerPath, hostPath }) => (containerPath === "/etc/resolv.conf" ? hostPath : []));
    const texts = await complete(Promise.all(paths.map((path) => server.files.readFile(path, 4096))));
    expect(texts.map((text) => /nameserver (.*)/.exec(new TextDecoder().decode(text))?.[1])).toEqual(servers);
  }),
);

test("a partitioned agent keeps restarting crashed containers", async () => {
  await simulate(4, async (sim) => {
    const { server, complete, admin, runPod, join, until, readiness } = await oneServer(sim);
    const agent = await join(1);
    await complete(
      admin().create(secretKind, { metadata: { namespace, name: "login" }, stringData: { key: "value" } }),
    );
    const spec = { accessModes: ["ReadWriteOnce"], resources: { requests: { storage: "1Gi" } } };
    await complete(admin().create(persistentVolumeClaimKind, { metadata: { namespace, name: "data" }, spec }));
    await runPod("db", "a1", {
      volumes: [{ name: "data", persistentVolumeClaim: { claimName: "data" } }],
      containers: [
        {
          name: "main",
          image: "nginx:1",
          envFrom: [{ secretRef: { name: "login" } }],
          volumeMounts: [{ name: "data", mountPath: "/data" }],
        },
      ],
    });
    await runPod("doomed", "a1");
    const crashAll = async () => {
      const before = agent.runningContainerIds();
      for (const id of before) agent.docker.kill(id);
      await until(
        "the containers run again",
        () => agent.runningContainerIds().filter((id) => !before.includes(id)).length === 2,
        60_000,
      );
    };

    server.sharedNetwork.network.partition(["a1"], ["n1"]);
    await until("the node is lost", async () => (await readiness("a1")) === "Unknown", 40_000);
    await crashAll();
    const running = agent.runningContainerIds();
    agent.kill();
    await complete(agent.start());
    await sim.clock.advance(10_000);
    expect(agent.runningContainerIds()).toEqual(running);
    await crashAll();

    await complete(admin().delete(podKind, { namespace, name: "doomed" }, { gracePeriodSeconds: 0 }));
    server.sharedNetwork.network.heal();
    await until("the node is back", async () => (await readiness("a1")) === "True", 20_000);
    await until("the deleted pod has stopped", () => agent.runningContainerIds().length === 1, 40_000);
    const restarts = async () =>
      (await complete(admin().get(podKind, { namespace, name: "db" }))).status.containerStatuses?.[0]?.restartCount;
    await until("the restarts are reported", async () => (await restarts()) === 2, 40_000);
  });
});

test("an agent stays Ready as long as it reaches one server", async () => {
  await simulate(5, async (sim) => {
    const [n1, n2, n3] = await startThreeServers(sim);
    if (n1 === undefined || n2 === undefined || n3 === undefined) throw new Error("expected three nodes");
    const { complete, runPod, join, requestAsAdmin, readiness } = agentTestHelpers(sim, n1);
    const { network } = n1.sharedNetwork;
    await join(1);
    await sim.clock.advance(2000);
    expect(await complete((await requestAsAdmin("/wherry/v1/agents")).json())).toMatchObject({
      agents: [{ name: "a1", servers: ["n1", "n2", "n3"] }],
    });

    // Cut n1 off from the other two servers. The agent joined through n1, and can still reach all three servers.
    network.partition(["n1"], ["n2", "n3"]);
    await sim.clock.advance(30_000);
    await runPod("one", "a1", {}, n2);
    network.heal();

    network.partition(["a1"], ["n2", "n3"]);
    await sim.clock.advance(90_000);
    expect(await readiness("a1", n2)).toBe("True");
    expect(await complete((await requestAsAdmin("/api/v1/namespaces/default/pods/one/log", {}, n3)).text())).toBe(
      "I am one\n",
    );
    network.heal();
    await sim.clock.advance(5000);

    n1.cutPower();
    await sim.clock.advance(15_000);
    await runPod("two", "a1", {}, n2);
    expect(await readiness("a1", n2)).toBe("True");
  });
});

test("a removed agent immediately loses access and exits", async () => {
  await simulate(6, async (sim) => {
    const { complete, admin, join, requestAsAdmin, requestAsAgent, until, outcome } = await oneServer(sim);
    const agent = await join(1);
    const watch = (await requestAsAgent(agent, "/api/v1/services?watch=true")).text();
    expect((await requestAsAdmin("/wherry/v1/members/a1", { method: "DELETE" })).status).toBe(200);
    expect(await sim.clock.complete(watch, 100)).toContain('"kubernetes"');
    expect((await requestAsAgent(agent, "/api/v1/services")).status).toBe(401);
    await until("the agent exits", () => agent.failure !== undefined, 2000);
    expect(agent.failure).toBeInstanceOf(ConfigError);
    expect(await outcome(agent.start())).toContain("This agent was removed from its cluster");

    await complete(admin().delete(nodeKind, { name: "a1" }));
    await join(2, { flags: ["--node-name", "a1"] });
    expect((await requestAsAgent(agent, "/api/v1/services")).status).toBe(401);
  });
});

test("an agent renews its certificate without a join token, but cannot start once the certificate has expired", async () => {
  await simulate(7, async (sim) => {
    const { complete, join, until, outcome } = await oneServer(sim);
    const agent = await join(1);
    const certificate = async () => new TextDecoder().decode(await agent.disk.readFile("/var/lib/wherry/pki/node.crt"));
    const first = await certificate();
    sim.clock.jumpWallClock(200 * 86_400_000);
    await until("the renewal", async () => (await certificate()) !== first);
    agent.kill();
    Object.assign(agent.config, { token: undefined, server: undefined });
    sim.clock.jumpWallClock(200 * 86_400_000);
    await complete(agent.start().then(() => agent.server.ready));
    await sim.clock.advance(3000);
    await sim.clock.complete(agent.stop(), 1000);
    sim.clock.jumpWallClock(400 * 86_400_000);
    expect(await outcome(agent.start())).toContain("has expired");
  });
});

test("a node's labels and taints follow its flags across restarts", async () => {
  await simulate(11, async (sim) => {
    const { server, complete, admin, join, outcome } = await oneServer(sim, {
      flags: ["--node-taint", "busy:NoSchedule"],
    });
    const get = (name: string) => complete(admin().get(nodeKind, { name }));
    const taintKeysOf = async (name: string) => (await get(name)).spec.taints?.map(({ key }) => key) ?? [];
    const role = "node-role.kubernetes.io/control-plane";
    expect((await get(server.name)).metadata.labels?.[role]).toBe("");
    expect(await taintKeysOf(server.name)).toEqual(["busy"]);

    const agent = await join(1, { flags: ["--node-label", "disk=ssd", "--node-taint", "gpu=yes:NoSchedule"] });
    const { metadata, spec } = await get("a1");
    expect([metadata.labels?.disk, metadata.labels?.[role]]).toEqual(["ssd", undefined]);
    expect(await taintKeysOf("a1")).toEqual(["gpu"]);
    const taints = [...(spec.taints ?? []), { key: "quarantine", effect: "NoSchedule" }];
    await complete(admin().patch(nodeKind, { name: "a1" }, mergePatch, { spec: { taints } }));
    const change = (body: object) => outcome(agent.server.client.patch(nodeKind, { name: "a1" }, mergePatch, body));
    expect(await change({ metadata: { labels: { [role]: "" } } })).toStartWith("403");
    expect(await change({ spec: { taints: [] } })).toStartWith("403");

    await complete(agent.stop());
    Object.assign(agent.config.node, { labels: {}, taints: [{ key: "edge", effect: "NoSchedule" }] });
    await complete(agent.start().then(() => agent.server.ready));
    expect(await taintKeysOf("a1")).toEqual(["quarantine", "edge"]);
    expect((await get("a1")).metadata.labels?.disk).toBeUndefined();
  });
});

test("an agent can host a replicated volume, but cannot access a volume on another node", async () => {
  await simulate(8, async (sim) => {
    const { complete, admin, runPod, join, until, requestAsAgent, outcome } = await oneServer(sim);
    // `holder` is the node with the volume's primary copy. `standby` is the node with the replica.
    const holder = await join(1);
    const otherAgent = await join(2);
    const resources = { requests: { storage: "1Gi" } };
    const spec = { storageClassName: "replicated", accessModes: ["ReadWriteOnce"], resources };
    const claim = await complete(
      admin().create(persistentVolumeClaimKind, { metadata: { namespace, name: "data" }, spec }),
    );
    await runPod("db", "a1", { volumes: [{ name: "data", persistentVolumeClaim: { claimName: "data" } }] });
    const name = `pvc-${claim.metadata.uid}`;
    const record = async () => replicaRecordOf(await complete(admin().get(persistentVolumeKind, { name })));
    await until("the server has a copy", async () => (await record())?.state === "Protected", 90_000);
    expect(await record()).toMatchObject({ holder: "a1", standby: "n1" });

    for (const [operation, body] of [
      ["replica-stream", { volume: name, snapshot: "any" }],
      ["move-read", { volumeName: name, id: "x", part: "all" }],
    ] as const) {
      const init = { method: "POST", body: JSON.stringify({ nodeName: "a1", operation, body }) };
      expect((await requestAsAgent(otherAgent, "/wherry/v1/agent/volumes", init)).status).toBe(403);
    }
    const change = async (agent: SimulatedNode, fields: object) => {
      const annotations = { "wherry.io/replica": JSON.stringify({ ...(await record()), ...fields }) };
      return outcome(
        agent.server.client.patch(persistentVolumeKind, { name }, mergePatch, { metadata: { annotations } }),
      );
    };
    expect(await change(otherAgent, { holder: "a2" })).toContain("on its own disk");
    expect(await change(holder, { standby: "a2" })).toContain("cannot choose the nodes");

    await complete(admin().patch(nodeKind, { name: "a1" }, mergePatch, { spec: { unschedulable: true } }));
    await complete(admin().delete(podKind, { namespace, name: "db" }));
    await until("the server holds the volume", async () => (await record())?.holder === "n1", 120_000);
  });
});

test("a fourth server logs that it adds no fault tolerance, and the first three do not", async () => {
  const { lines } = await simulate(9, async (sim) => {
    const [first, second] = await startThreeServers(sim);
    if (first === undefined || second === undefined) throw new Error("expected three nodes");
    const flags = ["--server", "https://192.0.2.1:6443", "--token", second.config.token ?? ""];
    const fourth = new SimulatedNode(sim, {
      name: "n4",
      address: "192.0.2.4",
      sharedNetwork: first.sharedNetwork,
      flags,
    });
    await sim.clock.complete(fourth.start(), 60_000);
  });
  expect(lines.filter((line) => line.includes("adds no fault tolerance"))).toEqual([
    expect.stringContaining("4 voting members tolerate the loss of 1, as 3 do"),
  ]);
});

test("an agent receives only the Secret data that its Ingress routes use", async () => {
  await simulate(2, async (sim) => {
    const { complete, admin, join, runPod } = await oneServer(sim);
    const { client } = (await join(1)).server;
    const login = { namespace, name: "login" };
    const token = { namespace: "kube-system", name: `bootstrap-token-${joinToken.id}` };
    const stringData = { auth: "ada:{PLAIN}one\ndatabase:hunter2", bob: "{PLAIN}two", other: "hunter2" };
    await complete(
      admin().create(secretKind, { metadata: { ...login, annotations: { copy: "hunter2" } }, stringData }),
    );
    const prefix = "nginx.ingress.kubernetes.io/";
    const defaultBackend = { service: { name: "web", port: { number: 80 } } };
    for (const [name, secret] of Object.entries({ own: "login", foreign: `${token.namespace}/${token.name}` })) {
      const annotations = { [`${prefix}auth-type`]: "basic", [`${prefix}auth-secret`]: secret };
      const rules = [
        { host: `${name}.example`, http: { paths: [{ path: "/", pathType: "Prefix", backend: defaultBackend }] } },
      ];
      await complete(admin().create(ingressKind, { metadata: { namespace, name, annotations }, spec: { rules } }));
    }
    await sim.clock.advance(2000);
    expect((await complete(client.get(secretKind, token))).data ?? {}).toEqual({});
    expect(JSON.stringify(await complete(client.get(secretKind, login)))).not.toContain("hunter2");

    const stop = new AbortController();
    const select = { namespace, fieldSelector: "metadata.name=login" };
    const informer = new Informer(secretKind, {
      client,
      clock: sim.clock,
      random: new SeededRandom(1),
      log: silentLog,
      select,
    });
    void informer.run(stop.signal);
    const watchedData = async () => {
      await sim.clock.advance(2000);
      return Object.entries(informer.get(namespace, "login")?.data ?? {}).map(
        ([key, value]) => `${key}=${atob(value)}`,
      );
    };
    expect(await watchedData()).toEqual(["auth=ada:{PLAIN}one\n"]);
    const authMapPatch = { metadata: { annotations: { [`${prefix}auth-secret-type`]: "auth-map" } } };
    await complete(admin().patch(ingressKind, { namespace, name: "own" }, mergePatch, authMapPatch));
    expect(await watchedData()).toEqual(["bob={PLAIN}two"]);
    await complete(admin().patch(secretKind, login, mergePatch, { stringData: { bob: "{PLAIN}three" } }));
    expect(await watchedData()).toEqual(["bob={PLAIN}three"]);

    await runPod("reader", "a1", { volumes: [{ name: "s", secret: { secretName: "login" } }] });
    expect(Object.keys((await complete(client.get(secretKind, login))).data ?? {})).toHaveLength(3);
    await complete(admin().delete(secretKind, login));
    expect(await watchedData()).toEqual([]);
    stop.abort();
  });
});
