import { expect, test } from "bun:test";
import { clusterChecks, emptySnapshot } from "../../health/diagnosis/findings/cluster_findings.ts";
import { configMapKind } from "../../kinds/core/config_map.ts";
import { endpointsKind } from "../../kinds/core/endpoints.ts";
import { eventKind } from "../../kinds/core/event.ts";
import { nodeKind } from "../../kinds/core/node.ts";
import { podKind } from "../../kinds/core/pod.ts";
import { fetchMembers, startThreeServers } from "../../sim/fleet.ts";
import { type Simulation, simulate } from "../../sim/simulation.ts";

const inDefaultNamespace = (name: string) => ({ namespace: "default", name });
const podOnSecondServer = (name: string) => ({
  metadata: inDefaultNamespace(name),
  spec: { nodeName: "n2", restartPolicy: "Never", containers: [{ name: "c", image: "nginx:1" }] },
});

/**
 * Starts three servers and a pod "web" on the second. Then fills that server's disk, so that its store falls behind.
 */
async function startWithFullDisk(sim: Simulation) {
  const { clock } = sim;
  const [first, second, third] = await startThreeServers(sim);
  if (!first || !second || !third) throw new Error("expected three servers");
  const run = <T>(work: Promise<T>) => clock.complete(work, 20_000);
  const until = async (description: string, condition: () => Promise<boolean>, limitMs = 10_000) => {
    for (const endMs = clock.monotonicMs() + limitMs; !(await condition()); await clock.advance(250))
      if (clock.monotonicMs() > endMs) throw new Error(`not within ${limitMs} ms: ${description}`);
  };
  const { client } = third;
  const statusOf = async (name: string) => (await run(client.get(podKind, inDefaultNamespace(name)))).status;
  const isReady = async (name: string) =>
    (await statusOf(name)).conditions?.some(({ type, status }) => type === "Ready" && status === "True") === true;
  const nodeStatus = async () =>
    (await run(client.get(nodeKind, { name: "n2" }))).status.conditions?.find(({ type }) => type === "Ready")?.status;
  await run(client.create(podKind, podOnSecondServer("web")));
  await until("the pod is ready", () => isReady("web"));

  second.disk.capacityBytes = second.disk.usedBytes() + 100_000;
  for (let count = 0; count < 12; count++) {
    await run(
      client.create(configMapKind, {
        metadata: inDefaultNamespace(`large-${count}`),
        data: { v: "x".repeat(900_000) },
      }),
    );
    await clock.advance(100);
  }
  await clock.advance(3000);
  const writeError = await run(
    second.client.create(configMapKind, { metadata: inDefaultNamespace("refused") }).catch(String),
  );
  expect(writeError).toContain("is full");
  return { first, second, third, client, run, until, statusOf, isReady, nodeStatus };
}

test("a node with a full disk keeps running its pods and reporting their status", async () => {
  await simulate(1, async (sim) => {
    const { first, second, client, run, until, statusOf, isReady, nodeStatus } = await startWithFullDisk(sim);
    const servers = await fetchMembers(first, sim);
    // `tolerates` is the number of further server failures that the cluster can survive.
    expect(servers).toMatchObject({ tolerates: 0, hasQuorum: true });
    expect(Object.values(clusterChecks({ ...emptySnapshot, nowMs: 0, servers })).flat()).toMatchObject([
      { id: "MemberDiskFull", about: "n2" },
    ]);
    const apiAddresses = async () =>
      (await run(client.get(endpointsKind, inDefaultNamespace("kubernetes")))).subsets?.[0]?.addresses?.map(
        ({ ip }) => ip,
      );
    expect(await apiAddresses()).toEqual(["192.0.2.1", "192.0.2.3"]);

    for (const id of second.runningContainerIds()) second.docker.kill(id, 1);
    await until("the dead pod is reported", async () => (await statusOf("web")).phase === "Failed");
    await run(client.create(podKind, podOnSecondServer("new")));
    await until("a new pod is started", () => isReady("new"));
    await sim.clock.advance(70_000);
    expect(await nodeStatus()).toBe("True");
    const { items: events } = await run(client.list(eventKind));
    expect(events.some(({ reason, involvedObject }) => reason === "Started" && involvedObject?.name === "new")).toBe(
      true,
    );
    expect(events.filter(({ reason }) => reason === "NodeNotReady")).toEqual([]);

    second.disk.capacityBytes = Number.POSITIVE_INFINITY;
    await until("all three can write", async () => (await fetchMembers(first, sim)).tolerates === 1);
    await until("the API has three endpoints", async () => (await apiAddresses())?.length === 3);
    first.kill();
    await run(client.delete(podKind, inDefaultNamespace("new")));
    await until("the deleted pod is stopped", async () => second.runningContainerIds().length === 0, 60_000);
  });
});

test("the pods of a server become unready if it restarts with a full disk", async () => {
  await simulate(2, async (sim) => {
    const { second, until, isReady, nodeStatus } = await startWithFullDisk(sim);
    second.kill();
    const starting = second.start();
    await until("the pod is not ready", async () => !(await isReady("web")), 70_000);
    await sim.clock.advance(10_000);
    expect(await nodeStatus()).toBe("Unknown");
    second.disk.capacityBytes = Number.POSITIVE_INFINITY;
    await sim.clock.complete(starting, 60_000, "the start");
    await until("the pod is ready again", () => isReady("web"), 30_000);
  });
});
