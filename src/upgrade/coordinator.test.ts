import { expect, test } from "bun:test";
import { Client } from "../client/client.ts";
import { sleep } from "../env/clock.ts";
import { StatusError } from "../kinds/meta/status_error.ts";
import { FakeApi } from "../sim/fake_api.ts";
import { type Simulation, simulate } from "../sim/simulation.ts";
import type { UpgradeCluster, UpgradeNode } from "./cluster.ts";
import { runUpgrade } from "./coordinator.ts";
import type { NodeRequest, NodeStatus } from "./node_protocol.ts";
import { upgradeService } from "./service.ts";
import { isRunning, type Upgrade, UpgradeRequest } from "./status.ts";

const [old, next] = ["0.2.0", "0.3.0"];
const archive = { sha256: "a".repeat(64), size: 10, node: "s1" };

interface FakeNode extends UpgradeNode {
  status: NodeStatus;
  isDown: boolean;
  fault?: "crashes" | "vanishes" | "full disk" | undefined;
}

/** Nodes that follow the protocol, and take two seconds for each start. */
class FakeCluster {
  readonly restarts: string[] = [];
  readonly nodes: FakeNode[];
  upgrade: Upgrade | undefined;
  mostDown = 0;
  backups = 0;
  #leader = "s1";
  #revision = 0;
  #term = new AbortController();
  readonly #sim: Simulation;
  readonly #client: Client;

  constructor(sim: Simulation, names: readonly string[]) {
    this.#sim = sim;
    this.#client = new Client(new FakeApi(sim.clock, sim.random));
    this.nodes = names.map((name) => ({
      name,
      role: name.startsWith("s") ? "server" : name.startsWith("w") ? "witness" : "agent",
      status: { version: old, isReady: true },
      isDown: false,
    }));
  }

  node = (name: string) => this.nodes.find((node) => node.name === name) ?? expect.unreachable();
  versions = () => this.nodes.map(({ status }) => status.version);

  /** Interrupts the coordinator, as an election does. */
  elect(leader = this.#leader): void {
    this.#leader = leader;
    this.#term.abort();
  }

  async run(request: object): Promise<Upgrade> {
    this.upgrade = await upgradeService(this.#view(), this.#sim.random).start(UpgradeRequest.parse(request), "admin");
    while (isRunning(this.upgrade)) {
      this.#term = new AbortController();
      await runUpgrade(this.#view(), this.#sim.log, this.#term.signal);
    }
    return this.upgrade;
  }

  #view(): UpgradeCluster {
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
      backUp: async () => ({ node: this.#leader, path: `/backup-${++this.backups}`, passphraseFile: "/passphrase" }),
      moveLeader: async (name) => this.elect(name),
    };
  }

  #handle(node: FakeNode, request: NodeRequest): NodeStatus {
    if (node.isDown) throw new StatusError(503, "ServiceUnavailable", "connection refused");
    const { status } = node;
    if (request.type === "write" && node.fault === "full disk") throw new StatusError(422, "", "no space");
    if (request.type === "stage") status.staged = request.archive === undefined ? status.previous : next;
    if (request.type === "confirm") this.#restart(node, { attempt: { id: request.id, phase: "installed" } });
    if (request.type === "try") {
      const { id, version } = request;
      this.restarts.push(node.name);
      if (node.fault === "crashes") this.#restart(node, { attempt: { id, phase: "failed", error: "it exited" } });
      else this.#restart(node, { version, previous: status.version, attempt: { id, phase: "trying" } });
    }
    return status;
  }

  #restart(node: FakeNode, change: Partial<NodeStatus>): void {
    node.isDown = true;
    this.mostDown = Math.max(this.mostDown, this.nodes.filter(({ isDown }) => isDown).length);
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
const failureOf = (work: Promise<unknown>) => work.then(() => "no failure", String);

scenario("nodes restart one at a time, and the leader last", ["a1", "s1", "s2", "w1"], async (cluster) => {
  expect((await cluster.run({ archive })).phase).toBe("succeeded");
  expect([cluster.restarts, cluster.mostDown, cluster.backups]).toEqual([["s2", "w1", "a1", "s1"], 1, 1]);
  expect(cluster.versions()).toEqual([next, next, next, next]);
});

scenario("a single server upgrades itself", ["s1"], async (cluster) => {
  expect((await cluster.run({ archive })).phase).toBe("succeeded");
  expect(cluster.versions()).toEqual([next]);
});

scenario("each new leader continues, and no node restarts twice", ["s1", "s2", "s3"], async (cluster, sim) => {
  for (let at = 1; at <= 8; at++) sim.clock.schedule(at * 3100, () => cluster.elect(`s${(at % 3) + 1}`));
  expect((await cluster.run({ archive })).phase).toBe("succeeded");
  expect([cluster.restarts.sort(), cluster.mostDown]).toEqual([["s1", "s2", "s3"], 1]);
});

scenario("a failed upgrade stops, and can be continued", ["s1", "s2", "s3"], async (cluster) => {
  cluster.node("s3").fault = "crashes";
  expect((await cluster.run({ archive })).error).toBe('node "s3": rolled back to 0.2.0: it exited');
  expect(cluster.versions()).toEqual([old, next, old]);
  cluster.node("s3").fault = undefined;
  expect((await cluster.run({ archive })).phase).toBe("succeeded");
  expect(cluster.restarts).toEqual(["s2", "s3", "s3", "s1"]);
});

scenario("a rollback restarts only the nodes that were upgraded", ["s1", "s2", "s3"], async (cluster) => {
  cluster.node("s3").fault = "crashes";
  await cluster.run({ archive });
  expect((await cluster.run({ rollback: true })).phase).toBe("succeeded");
  expect([cluster.restarts, cluster.versions()]).toEqual([["s2", "s3", "s2"], Array(3).fill(old)]);
});

scenario("no other node restarts if one never returns", ["s1", "s2", "s3"], async (cluster) => {
  cluster.node("s2").fault = "vanishes";
  expect((await cluster.run({ archive })).error).toContain('node "s2": it did not come back');
  expect(cluster.restarts).toEqual(["s2"]);
});

scenario("no node restarts while another member is not ready", ["s1", "s2", "s3"], async (cluster) => {
  cluster.node("s3").status.isReady = false;
  expect((await cluster.run({ archive })).error).toContain('member "s3" is not ready');
  expect(cluster.restarts).toEqual([]);
});

scenario("no node restarts if one has a full disk", ["s1", "s2", "s3"], async (cluster) => {
  cluster.node("s3").fault = "full disk";
  expect((await cluster.run({ archive })).error).toBe('node "s3": no space');
  expect(cluster.restarts).toEqual([]);
});

scenario("an upgrade does not start if a node is down or forbids it", ["s1", "s2", "s3"], async (cluster) => {
  cluster.node("s2").isDown = true;
  cluster.node("s3").status.blocker = "upgrades are turned off";
  expect(await failureOf(cluster.run({ archive }))).toMatch(/s2: connection refused.*\n.*s3: upgrades are turned off/);
  expect(cluster.upgrade).toBeUndefined();
});
