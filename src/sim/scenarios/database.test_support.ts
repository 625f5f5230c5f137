/**
 * A test fixture: a database pod whose data and log are on two replicated volumes, in a cluster of three simulated
 * servers.
 */
import { expect } from "bun:test";
import { sleep } from "../../env/clock.ts";
import { deploymentKind } from "../../kinds/apps/deployment.ts";
import { nodeKind } from "../../kinds/core/node.ts";
import { persistentVolumeKind } from "../../kinds/core/persistent_volume.ts";
import { persistentVolumeClaimKind } from "../../kinds/core/persistent_volume_claim.ts";
import { type ReplicaRecord, replicaRecordOf, replicatedDriver } from "../../kinds/storage/replicated.ts";
import { storageClassKind } from "../../kinds/storage/storage_class.ts";
import { runWherry } from "../command_line.ts";
import { startThreeServers } from "../fleet.ts";
import type { SimulatedNode } from "../node.ts";
import { type Simulation, simulate } from "../simulation.ts";

const namespace = "default";
const mergePatch = "application/merge-patch+json";
/** The StorageClass parameters that enable automatic failover. */
export const automaticFailover = { failoverAfter: "30s", maxLoss: "20s" };

/**
 * Deploys the database, and returns helpers for a scenario. The first node is the holder, which has the primary copy of
 * both volumes. The second node is the standby, which has the replicas. The pod writes the same counter to both
 * volumes.
 */
async function deployDatabase(sim: Simulation, nodes: SimulatedNode[], parameters: Record<string, string>) {
  const [holder, standby, third] = nodes as [SimulatedNode, SimulatedNode, SimulatedNode];
  const { clock } = sim;
  const { client } = third;
  const patchNode = ({ name }: SimulatedNode, spec: object) => client.patch(nodeKind, { name }, mergePatch, { spec });
  const volumes = async () => (await client.list(persistentVolumeKind)).items;
  const records = async () => (await volumes()).flatMap((volume) => replicaRecordOf(volume) ?? []);
  const until = async (description: string, condition: () => unknown) => {
    for (const deadlineMs = clock.monotonicMs() + 120_000; !(await condition()); await sleep(clock, 200))
      if (clock.monotonicMs() > deadlineMs) throw new Error(`not ${description}: ${JSON.stringify(await records())}`);
  };
  const untilBothVolumes = (description: string, condition: (record: ReplicaRecord) => unknown) =>
    until(description, async () => (await records().catch(() => [])).filter(condition).length === 2);
  const hasWritingPod = ({ docker, freezer }: SimulatedNode) =>
    [...docker.containers.values()].some(
      ({ id, state, config: { pod } }) =>
        pod.name.startsWith("db-") &&
        pod.namespace === namespace &&
        state === "running" &&
        !docker.frozenPods.has(pod.uid) &&
        !freezer.isPaused(id),
    );

  for (const node of [standby, third]) await patchNode(node, { unschedulable: true });
  const storageClass = { provisioner: replicatedDriver, volumeBindingMode: "WaitForFirstConsumer", parameters };
  await client.create(storageClassKind, { metadata: { name: "db" }, ...storageClass });
  const claims = ["data", "wal"];
  const spec = { storageClassName: "db", accessModes: ["ReadWriteOnce"], resources: { requests: { storage: "1Gi" } } };
  for (const name of claims) await client.create(persistentVolumeClaimKind, { metadata: { namespace, name }, spec });
  const labels = { app: "db" };
  const pod = {
    terminationGracePeriodSeconds: 1,
    containers: [
      { name: "db", image: "nginx:1", volumeMounts: claims.map((name) => ({ name, mountPath: `/${name}` })) },
    ],
    volumes: claims.map((name) => ({ name, persistentVolumeClaim: { claimName: name } })),
  };
  await client.create(deploymentKind, {
    metadata: { namespace, name: "db" },
    spec: { selector: { matchLabels: labels }, template: { metadata: { labels }, spec: pod } },
  });
  await until("running", () => hasWritingPod(holder));
  await untilBothVolumes("given a standby", (record) => record.standby !== undefined);
  for (const node of [standby, third]) await patchNode(node, { unschedulable: false });
  const volumeNames = (await volumes()).map(({ metadata }) => metadata.name).sort();
  const counters = ({ pool }: SimulatedNode, snapshot?: string) =>
    volumeNames.map((name) => Number(pool.read(name, snapshot)?.counter ?? 0));
  const state = { writesPaused: false };
  // Simulates the database until the simulation ends: increments the counter in both volumes on any node where the pod
  // runs.
  const runWriteLoop = async () => {
    for (; !sim.signal.aborted; await sleep(clock, 300, sim.signal))
      for (const node of nodes.filter(hasWritingPod)) {
        const [first = 0, second] = counters(node);
        expect(second).toBe(first);
        if (!state.writesPaused)
          for (const name of volumeNames) node.pool.write(name, "counter", `${first + 1}`, { sync: true });
      }
  };
  // Waits until both volumes have an up-to-date replica. If the StorageClass sets `failoverAfter`, also waits until
  // automatic failover is enabled (`armed`).
  const untilProtected = () =>
    untilBothVolumes(
      "protected",
      (record) => record.state === "Protected" && record.armed === "failoverAfter" in parameters,
    );
  return {
    sim,
    holder,
    standby,
    third,
    volumeNames,
    state,
    counters,
    volumes,
    records,
    patchNode,
    until,
    untilBothVolumes,
    untilProtected,
    runWriteLoop,
    wait: (ms: number) => sleep(clock, ms),
    untilRunningOn: (node: SimulatedNode) => until(`running on ${node.name}`, () => hasWritingPod(node)),
    wherry: (...argv: string[]) => runWherry(sim, third, argv),
    /** Lists the safety snapshots that a node took before its copy of the data was replaced. */
    retainedSnapshots: async ({ pool }: SimulatedNode) =>
      (await pool.snapshots(volumeNames[0] ?? "")).map(({ name }) => name).filter((name) => name.startsWith("kept-")),
  };
}

export function runDatabaseScenario(
  parameters: Record<string, string>,
  scenario: (fixture: Awaited<ReturnType<typeof deployDatabase>>) => Promise<void>,
) {
  return simulate(1, async (sim) => {
    const nodes = await startThreeServers(sim);
    const work = async () => {
      const fixture = await deployDatabase(sim, nodes, parameters);
      await Promise.race([fixture.untilProtected().then(() => scenario(fixture)), fixture.runWriteLoop()]);
    };
    await sim.clock.complete(work(), 3_600_000, "the scenario");
  });
}

export function powerOff(node: SimulatedNode): void {
  node.cutPower();
  node.docker.restart();
  node.guard.reboot();
}
