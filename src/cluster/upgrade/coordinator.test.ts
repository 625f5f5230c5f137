import { expect, test } from "bun:test";
import { Client } from "../../client/client.ts";
import { sleep } from "../../env/clock.ts";
import { StatusError } from "../../kinds/meta/status_error.ts";
import { FakeApi } from "../../sim/fake_api.ts";
import { type Simulation, simulate } from "../../sim/simulation.ts";
import type { UpgradeCluster, UpgradeNode } from "./cluster.ts";
import { runUpgrade } from "./coordinator.ts";
import type { NodeRequest, NodeStatus } from "./node_protocol.ts";
import { upgradeService } from "./service.ts";
import { isUpgradeRunning, type Upgrade, UpgradeRequest } from "./status.ts";

const oldVersion = "8.2.0";
const newVersion = "8.3.0";
const archive = { sha256: "a".repeat(64), size: 10, node: "s1" };
const armArchive = { ...archive, sha256: "b".repeat(64) };
const laterReleaseArchive = { ...archive, sha256: "c".repeat(64) };
const skippingArchive = { ...archive, sha256: "d".repeat(64) };
const ancientArchive = { ...archive, sha256: "e".repeat(64) };
const archiveContents: Record<string, { version: string; architecture: string; oldestPeer?: string }> = {
  [archive.sha256]: { version: newVersion, architecture: "amd64" },
  [armArchive.sha256]: { version: newVersion, architecture: "arm64" },
  [laterReleaseArchive.sha256]: { version: "8.4.0", architecture: "amd64" },
  [skippingArchive.sha256]: { version: "8.5.0", architecture: "amd64", oldestPeer: "8.4.0" },
  [ancientArchive.sha256]: { version: "0.5.0", architecture: "amd64" },
};

interface FakeNode extends UpgradeNode {
  status: NodeStatus;
  isDown: boolean;
  fault?: "crashes" | "crashes after 15 s" | "shares its executable" | "vanishes" | "full disk" | undefined;
}

/**
 * A cluster of fake nodes that implement the upgrade protocol. A node's name gives its role: s1 is a server, w1 a
 * witness (a vote-only Raft member) and a1 an agent (a worker node).
 *
 * A "stage" request unpacks the new version, and "try" restarts the node with it. The node must then stay ready for the
 * soak time, after which "confirm" installs the version permanently. Each restart takes two seconds.
 */
class FakeCluster {
  readonly restartedNodes: string[] = [];
  /** When each node last received each type of request, keyed by "TYPE NODE". */
  readonly requestTimesMs: Record<string, number> = {};
  readonly nodes: FakeNode[];
  upgrade: Upgrade | undefined;
  maxNodesDown = 0;
  backupCount = 0;
  onBackup = (): unknown => undefined;
  #leader = "s1";
  #revision = 0;
  #leadershipAbort = new AbortController();
  readonly #sim: Simulation;
  readonly #client: Client;

  constructor(sim: Simulation, names: readonly string[]) {
    this.#sim = sim;
    this.#client = new Client(new FakeApi(sim.clock, sim.random));
    this.nodes = names.map((name) => ({
      name,
      role: name.startsWith("s") ? "server" : name.startsWith("w") ? "witness" : "agent",
      status: { version: oldVersion, isReady: true, architecture: "amd64" },
      isDown: false,
    }));
  }

  node = (name: string) => this.nodes.find((node) => node.name === name) ?? expect.unreachable();
  versions = () => this.nodes.map(({ status }) => status.version);

  overview = async () => (await upgradeService(this.#asUpgradeCluster(), this.#sim.random).overview()).upgrade;
  secondsBetween = (from: string, to: string) =>
    ((this.requestTimesMs[to] ?? 0) - (this.requestTimesMs[from] ?? 0)) / 1000;

  /** Interrupts the coordinator, as an election does. */
  elect(leader = this.#leader): void {
    this.#leader = leader;
    this.#leadershipAbort.abort();
  }

  async run(request: object): Promise<Upgrade> {
    this.upgrade = await upgradeService(this.#asUpgradeCluster(), this.#sim.random).start(
      UpgradeRequest.parse(request),
      "admin",
    );
    while (isUpgradeRunning(this.upgrade)) {
      this.#leadershipAbort = new AbortController();
      await runUpgrade(this.#asUpgradeCluster(), this.#sim.log, this.#leadershipAbort.signal);
    }
    return this.upgrade;
  }

  #asUpgradeCluster(): UpgradeCluster {
    return {
      nodeName: this.#leader,
      client: this.#client,
      clock: this.#sim.clock,
      clusterId: () => "1",
      nodes: async () => this.nodes.map(({ name, role }) => ({ name, role })),
      call: async ({ name }, request) => this.#handle(this.node(name), request),
      isConnected: ({ name }) => !this.node(name).isDown,
      load: async () => ({ upgrade: this.upgrade, revision: this.#revision }),
      save: async (upgrade, revision) => {
        if (revision !== this.#revision) return false;
        [this.upgrade, this.#revision] = [upgrade, revision + 1];
        return true;
      },
      backUp: async () => {
        this.onBackup();
        return { node: this.#leader, path: `/backup-${++this.backupCount}`, passphraseFile: "/passphrase" };
      },
      moveLeader: async (name) => this.elect(name),
    };
  }

  #handle(node: FakeNode, request: NodeRequest): NodeStatus {
    if (node.isDown) throw new StatusError(503, "ServiceUnavailable", "connection refused");
    const { status } = node;
    if (request.type === "write" && node.fault === "full disk") throw new StatusError(422, "", "no space");
    this.requestTimesMs[`${request.type} ${node.name}`] = this.#sim.clock.monotonicMs();
    if (request.type === "inspect") return { ...status, data: archiveContents[request.sha256]?.architecture };
    if (request.type === "stage") {
      const content = request.archive && archiveContents[request.archive.sha256];
      if (content !== undefined && content.architecture !== status.architecture)
        throw new StatusError(422, "", "wrong architecture");
      status.staged = content?.version ?? status.previous;
      if (content?.oldestPeer !== undefined) return { ...status, data: content.oldestPeer };
    }
    if (request.type === "confirm") this.#restart(node, { attempt: { id: request.id, phase: "installed" } });
    if (request.type === "try") {
      const { id, version } = request;
      this.restartedNodes.push(node.name);
      if (node.fault === "crashes") this.#restart(node, { attempt: { id, phase: "failed", error: "it exited" } });
      // Another node on the same host has already installed the executable. This node therefore skips the "trying"
      // phase, and reports `isUntried`.
      else if (node.fault === "shares its executable")
        this.#restart(node, { version, attempt: { id, phase: "installed", isUntried: true } });
      else this.#restart(node, { version, previous: status.version, crashes: 0, attempt: { id, phase: "trying" } });
      if (node.fault === "crashes after 15 s")
        this.#sim.clock.schedule(17_000, () => {
          if (node.status.attempt?.phase === "trying")
            this.#restart(node, { version: oldVersion, attempt: { id, phase: "failed", error: "it was killed" } });
        });
    }
    return status;
  }

  #restart(node: FakeNode, change: Partial<NodeStatus>): void {
    node.isDown = true;
    this.maxNodesDown = Math.max(this.maxNodesDown, this.nodes.filter(({ isDown }) => isDown).length);
    if (node.fault === "vanishes") return;
    void sleep(this.#sim.clock, 2000).then(() => {
      node.status = { ...node.status, ...change };
      node.isDown = false;
    });
  }
}

const scenario = (name: string, names: string[], body: (cluster: FakeCluster, sim: Simulation) => Promise<void>) =>
  test(
    name,
    async () =>
      void (await simulate(1, (sim) => sim.clock.complete(body(new FakeCluster(sim, names), sim), 3_600_000))),
  );
const errorMessageOf = (work: Promise<unknown>) => work.then(() => "no failure", String);

scenario("nodes restart one at a time, and the leader last", ["a1", "s1", "s2", "w1"], async (cluster) => {
  expect((await cluster.run({ archive })).phase).toBe("succeeded");
  expect([cluster.restartedNodes, cluster.maxNodesDown, cluster.backupCount]).toEqual([["s2", "w1", "a1", "s1"], 1, 1]);
  expect(cluster.versions()).toEqual([newVersion, newVersion, newVersion, newVersion]);
});

scenario("a single server upgrades itself", ["s1"], async (cluster) => {
  expect((await cluster.run({ archive })).phase).toBe("succeeded");
  expect(cluster.versions()).toEqual([newVersion]);
});

scenario(
  "an upgrade continues across leader changes without restarting a node twice",
  ["s1", "s2", "s3"],
  async (cluster, sim) => {
    for (let election = 1; election <= 8; election++)
      sim.clock.schedule(election * 3100, () => cluster.elect(`s${(election % 3) + 1}`));
    expect((await cluster.run({ archive })).phase).toBe("succeeded");
    expect([cluster.restartedNodes.sort(), cluster.maxNodesDown]).toEqual([["s1", "s2", "s3"], 1]);
  },
);

scenario("a failed upgrade stops, and can be continued", ["s1", "s2", "s3"], async (cluster) => {
  cluster.node("s3").fault = "crashes";
  expect((await cluster.run({ archive })).error).toBe('node "s3": rolled back to 8.2.0: it exited');
  expect(cluster.versions()).toEqual([oldVersion, newVersion, oldVersion]);
  cluster.node("s3").fault = undefined;
  expect((await cluster.run({ archive })).phase).toBe("succeeded");
  expect(cluster.restartedNodes).toEqual(["s2", "s3", "s3", "s1"]);
});

scenario("a rollback restarts only the nodes that were upgraded", ["s1", "s2", "s3"], async (cluster) => {
  cluster.node("s3").fault = "crashes";
  await cluster.run({ archive });
  expect((await cluster.run({ rollback: true })).phase).toBe("succeeded");
  expect([cluster.restartedNodes, cluster.versions()]).toEqual([["s2", "s3", "s2"], Array(3).fill(oldVersion)]);
});

scenario("no other node restarts if a restarted node never comes back", ["s1", "s2", "s3"], async (cluster) => {
  cluster.node("s2").fault = "vanishes";
  expect((await cluster.run({ archive })).error).toContain('node "s2": it did not come back');
  expect(cluster.restartedNodes).toEqual(["s2"]);
});

scenario("no node restarts while another member is not ready", ["s1", "s2", "s3"], async (cluster) => {
  cluster.node("s3").status.isReady = false;
  expect((await cluster.run({ archive })).error).toContain('member "s3" is not ready');
  expect(cluster.restartedNodes).toEqual([]);
});

scenario("no node restarts if any node has a full disk", ["s1", "s2", "s3"], async (cluster) => {
  cluster.node("s3").fault = "full disk";
  expect((await cluster.run({ archive })).error).toBe('node "s3": no space');
  expect(cluster.restartedNodes).toEqual([]);
});

scenario(
  "an upgrade does not start if a node is down or has upgrades turned off",
  ["s1", "s2", "s3"],
  async (cluster) => {
    cluster.node("s2").isDown = true;
    cluster.node("s3").status.blocker = "upgrades are turned off";
    expect(await errorMessageOf(cluster.run({ archive }))).toMatch(
      /s2: connection refused.*\n.*s3: upgrades are turned off/,
    );
    expect(cluster.upgrade).toBeUndefined();
  },
);

for (const names of [["s1"], ["s1", "s2"], ["a1", "s1"]])
  scenario(
    `if a release crashes after 15 s, it is tried on only one of the nodes ${names.join(", ")}`,
    names,
    async (cluster) => {
      for (const node of cluster.nodes) node.fault = "crashes after 15 s";
      expect((await cluster.run({ archive })).error).toContain("rolled back to 8.2.0: it was killed");
      expect([cluster.restartedNodes.length, cluster.versions()]).toEqual([1, names.map(() => oldVersion)]);
    },
  );

scenario("every node but the last must stay ready for the full soak time", ["s1", "s2", "s3"], async (cluster) => {
  await cluster.run({ archive, soakSeconds: 600, timeoutSeconds: 10 });
  const soaked = ["s1", "s2", "s3"].map((name) => cluster.secondsBetween(`try ${name}`, `confirm ${name}`) >= 600);
  expect([cluster.upgrade?.phase, soaked]).toEqual(["succeeded", [false, true, true]]);
});

scenario(
  "the soak time also applies to a node that shares its executable with another node",
  ["a1", "s1", "w1"],
  async (cluster) => {
    cluster.node("a1").fault = "shares its executable";
    expect((await cluster.run({ archive })).phase).toBe("succeeded");
    expect(cluster.secondsBetween("try a1", "try s1")).toBeGreaterThan(20);
  },
);

scenario("the upgrade stops if a node crashes after its soak time", ["s1", "s2", "s3"], async (cluster, sim) => {
  sim.clock.schedule(35_000, () => Object.assign(cluster.node("s2").status, { crashes: 1 }));
  expect((await cluster.run({ archive })).error).toContain('node "s2": version 8.3.0 crashed after it was installed');
  expect(cluster.restartedNodes).toEqual(["s2", "s3"]);
});

scenario("the overview reports a node that rolled itself back after the upgrade", ["s1", "s2"], async (cluster) => {
  const { id } = await cluster.run({ archive });
  Object.assign(cluster.node("s2").status, {
    version: oldVersion,
    attempt: { id, phase: "failed", error: "it crashed" },
  });
  expect(await cluster.overview()).toMatchObject({
    phase: "failed",
    error: 'node "s2": rolled back to 8.2.0: it crashed',
  });
});

for (const downNode of ["a1", "s3", "w1"])
  scenario(
    `a rollback reports the unreachable node ${downNode} as skipped, and a second rollback reverts it`,
    ["a1", "s1", "s2", "s3", "w1"],
    async (cluster) => {
      await cluster.run({ archive });
      cluster.node(downNode).isDown = true;
      const { phase, nodes } = await cluster.run({ rollback: true });
      expect([phase, nodes.filter(({ skipped }) => skipped).map(({ name }) => name)]).toEqual([
        "succeeded",
        [downNode],
      ]);
      expect(cluster.versions()).toEqual(
        cluster.nodes.map(({ name }) => (name === downNode ? newVersion : oldVersion)),
      );
      expect(await errorMessageOf(cluster.run({ rollback: true }))).toContain(`${downNode}: it is unreachable`);
      cluster.node(downNode).isDown = false;
      await cluster.run({ rollback: true });
      expect(cluster.versions()).toEqual(Array(5).fill(oldVersion));
      expect(await errorMessageOf(cluster.run({ rollback: true }))).toContain("there is nothing to roll back");
    },
  );

scenario("a rollback skips a node that goes down before its executable is staged", ["a1", "s1"], async (cluster) => {
  await cluster.run({ archive });
  cluster.onBackup = () => Object.assign(cluster.node("a1"), { isDown: true });
  const { nodes } = await cluster.run({ rollback: true });
  expect([nodes[0]?.skipped, cluster.versions()]).toEqual([
    expect.stringContaining("cannot stage"),
    [newVersion, oldVersion],
  ]);
});

scenario("a rollback does not change a node that was upgraded manually", ["s1", "s2"], async (cluster) => {
  await cluster.run({ archive });
  cluster.node("s2").status.version = "8.4.0";
  await cluster.run({ archive: laterReleaseArchive });
  await cluster.run({ rollback: true });
  expect(cluster.versions()).toEqual([newVersion, "8.4.0"]);
});

scenario(
  "if an upgrade took several runs, a rollback reverts the nodes that any of those runs upgraded",
  ["s1", "s2", "s3"],
  async (cluster) => {
    cluster.node("s3").fault = "crashes";
    await cluster.run({ archive });
    cluster.node("s3").fault = undefined;
    for (const _ of ["continued", "repeated"]) await cluster.run({ archive });
    await cluster.run({ rollback: true });
    expect(cluster.versions()).toEqual([oldVersion, oldVersion, oldVersion]);
  },
);

scenario(
  "a repeated upgrade names the backup from before it, and another upgrade does not",
  ["s1"],
  async (cluster) => {
    for (const skipBackup of [false, false, true])
      expect((await cluster.run({ archive, skipBackup })).backup?.path).toBe("/backup-1");
    expect((await cluster.run({ archive: laterReleaseArchive, skipBackup: true })).backup).toBeUndefined();
  },
);

scenario(
  "nothing changes if a node is older than the archive's oldest permitted peer",
  ["s1", "w1", "a1"],
  async (cluster) => {
    cluster.node("s1").status.version = "8.4.0";
    const message = await errorMessageOf(cluster.run({ archive: skippingArchive }));
    expect(message).toContain("needs 8.4.0 or later on the other nodes: w1 runs 8.2.0, a1 runs 8.2.0");
    expect(message).toContain("restart them together");
    expect(await errorMessageOf(cluster.run({ archive: ancientArchive }))).toContain("refuse a peer before");
    expect(cluster.upgrade).toBeUndefined();
  },
);

scenario("a single server may skip releases in either direction", ["s1"], async (cluster) => {
  await cluster.run({ archive: skippingArchive });
  expect(cluster.versions()).toEqual(["8.5.0"]);
  await cluster.run({ archive: ancientArchive });
  expect(cluster.versions()).toEqual(["0.5.0"]);
});

for (const armNode of ["s1", "s2", "a1"])
  scenario(
    `each node gets the archive for its architecture (${armNode} is arm64)`,
    ["a1", "s1", "s2"],
    async (cluster) => {
      for (const { name, status } of cluster.nodes) status.architecture = name === armNode ? "arm64" : "amd64";
      expect(await errorMessageOf(cluster.run({ archive }))).toContain(
        `${armNode}: it needs an archive for arm64, but got only amd64`,
      );
      expect(await errorMessageOf(cluster.run({ archive: armArchive }))).toContain("it needs an archive for amd64");
      expect(await errorMessageOf(cluster.run({ archive, otherArchives: [laterReleaseArchive] }))).toContain(
        "two of the archives",
      );
      expect([cluster.upgrade, cluster.backupCount]).toEqual([undefined, 0]);
      expect((await cluster.run({ archive: laterReleaseArchive, otherArchives: [armArchive] })).error).toContain(
        "of one release",
      );
      expect(cluster.restartedNodes).toEqual([]);
      await cluster.run({ archive, otherArchives: [armArchive] });
      expect(cluster.versions()).toEqual([newVersion, newVersion, newVersion]);
    },
  );
