/**
 * Tests the first start of a cluster after it is restored from a backup. The cluster had a server (n1) and an agent
 * (the worker node a1).
 */
import { expect, setDefaultTimeout, test } from "bun:test";
import { parseBackupName } from "../../data/backup/names.ts";
import { sleep } from "../../env/clock.ts";
import { conversionsPath } from "../../wherry_api/deploy/failover.ts";
import { send } from "../api_requests.ts";
import { runWherry } from "../command_line.ts";
import { createAgent, startFirstServer } from "../fleet.ts";
import { loadLazyModules } from "../lazy_modules.test_support.ts";
import { simulationTimeoutMs } from "../limits.test_support.ts";
import { SharedNetwork, SimulatedNode } from "../node.ts";
import { type Simulation, simulate } from "../simulation.ts";

setDefaultTimeout(simulationTimeoutMs);
await loadLazyModules();

const dataDir = "/var/lib/wherry";
const onAgent = { nodeSelector: { "kubernetes.io/hostname": "a1" } };

const claim = (name: string) => ({
  apiVersion: "v1",
  kind: "PersistentVolumeClaim",
  metadata: { name, annotations: { "volume.kubernetes.io/selected-node": "a1" } },
  spec: { accessModes: ["ReadWriteOnce"], resources: { requests: { storage: "1Gi" } } },
});
/** Returns a pod spec whose container ignores SIGTERM, so the pod takes 30 s to stop. */
const podSpec = (name: string, extraSpec = {}) => ({
  containers: [
    {
      name,
      image: "nginx:1",
      command: ["sim", "ignore-sigterm", "sleep", "99999999"],
      volumeMounts: [{ name: "data", mountPath: "/data" }],
    },
  ],
  volumes: [{ name: "data", persistentVolumeClaim: { claimName: name } }],
  ...extraSpec,
});
const app = (name: string, extraSpec = {}, kind = "StatefulSet") => [
  claim(name),
  {
    apiVersion: "apps/v1",
    kind,
    metadata: { name },
    spec: {
      ...(kind === "StatefulSet" && { updateStrategy: { type: "RollingUpdate" } }),
      selector: { matchLabels: { name } },
      template: { metadata: { labels: { name } }, spec: podSpec(name, extraSpec) },
    },
  },
];
const pod = (name: string, extraSpec = {}, annotations = {}) => ({
  apiVersion: "v1",
  kind: "Pod",
  metadata: { name, annotations },
  spec: podSpec(name, extraSpec),
});

const dataFilesOf = ({ docker }: SimulatedNode) =>
  [...docker.containers.values()].flatMap(({ state, config: { name, mounts } }) => {
    const path = mounts.find(({ containerPath }) => containerPath === "/data")?.hostPath;
    return state === "running" && path !== undefined ? [{ name, file: `${path}/file` }] : [];
  });
/** The name of each running container, followed by the contents of the file in its volume. */
const containerData = (node: SimulatedNode) =>
  dataFilesOf(node)
    .map(({ name, file }) => `${name} ${node.files.text(file)}`)
    .sort();

/** Runs the objects on the agent, writes "saved" to their volumes, and takes a backup. */
async function startAndBackUp(sim: Simulation, items: readonly { kind: string }[], volumesFlag = "--volumes") {
  const { clock } = sim;
  const complete = <T>(work: Promise<T>) => clock.complete(work, 600_000);
  const { first: server } = await startFirstServer(sim, new SharedNetwork(sim));
  const agent = await createAgent(sim, server, 1, { backups: server.backups });
  await complete(agent.start());
  await complete(agent.server.ready);
  const run = async (line: string, input = "", node = server) => {
    // Keep a short timer pending while the command runs, so that the virtual clock advances in small steps. If no
    // server is running, there may be no other timers. The clock would then jump straight to the timeout while the
    // command is waiting for a module to load.
    const done = new AbortController();
    void (async () => {
      while (!done.signal.aborted) await sleep(clock, 100, done.signal);
    })();
    return complete(runWherry(sim, node, line.split(" "), { input })).finally(() => done.abort());
  };
  const wherry = async (line: string, input = "", node = server) => {
    const result = await run(line, input, node);
    expect(result).toMatchObject({ code: 0 });
    return result.stdout;
  };
  const writeToVolumes = async (node: SimulatedNode, text: string) => {
    for (const { file } of dataFilesOf(node)) await node.files.writeFile(file, Buffer.from(text), 0o644);
  };
  const restoreStore = async (flags = "") => {
    await complete(server.stop());
    for (const name of ["store", "pki", "cluster-uid"])
      await complete(server.disk.rename(`${dataDir}/${name}`, `${dataDir}/old-${name}`));
    await wherry(`restore /mnt/backups${flags}`);
    await complete(server.start());
  };
  await wherry("label node a1 disk=ssd");
  await wherry("apply -f -", JSON.stringify({ apiVersion: "v1", kind: "List", items }));
  await clock.advance(15_000);
  await writeToVolumes(agent, "saved");
  await wherry(`backup now --to /mnt/backups ${volumesFlag}`);
  return { server, agent, complete, run, wherry, writeToVolumes, restoreStore };
}

const pinnedToAgent = [
  ...app("named", onAgent),
  ...app("labelled", { nodeSelector: { disk: "ssd" } }),
  claim("bare"),
  pod("bare", onAgent),
  pod(
    "path",
    { nodeName: "a1", volumes: [{ name: "data", hostPath: { path: "/srv/db", type: "DirectoryOrCreate" } }] },
    { "wherry.io/backup-mounts": "data" },
  ),
];
const allSaved = ["bare saved", "labelled saved", "named saved", "path saved"];

test("a new host runs the workloads that were tied to a replaced node", () =>
  simulate(1, async (sim) => {
    const { server, agent, complete, wherry } = await startAndBackUp(sim, pinnedToAgent);
    for (const node of [server, agent]) node.cutPower();
    const spare = new SimulatedNode(sim, { name: "spare", address: "198.51.100.9", backups: server.backups });
    await wherry("restore /mnt/backups", "", spare);
    await complete(spare.start());
    await sim.clock.advance(120_000);
    expect(containerData(spare)).toEqual(allSaved);
  }));

test("a pod with a backed-up host path does not start until the node named in --map-node has joined", () =>
  simulate(1, async (sim) => {
    const { server, agent, complete, wherry } = await startAndBackUp(sim, pinnedToAgent.slice(-1));
    for (const node of [server, agent]) node.cutPower();
    const spare = new SimulatedNode(sim, { name: "spare", address: "198.51.100.9", backups: server.backups });
    await wherry("restore /mnt/backups --map-node a1=later", "", spare);
    await complete(spare.start());
    await sim.clock.advance(30_000);
    expect(containerData(spare)).toEqual([]);
  }));

test.each([0, 90_000])(
  "the server takes over the agent's workloads if the agent's Node is deleted %d ms after the restore",
  (waitMs) =>
    simulate(1, async (sim) => {
      const { server, agent, wherry, restoreStore } = await startAndBackUp(sim, pinnedToAgent);
      agent.cutPower();
      await restoreStore();
      await sim.clock.advance(waitMs);
      await wherry("delete node a1");
      await sim.clock.advance(180_000);
      expect(containerData(server)).toEqual(allSaved);
    }),
);

test("a volume that was moved after the backup keeps its newer data", () =>
  simulate(1, async (sim) => {
    const { server, agent, wherry, writeToVolumes, restoreStore } = await startAndBackUp(sim, app("db"));
    await wherry("volume move db --to n1");
    await sim.clock.advance(10_000);
    await writeToVolumes(server, "newer");
    await restoreStore();
    await sim.clock.advance(180_000);
    expect([containerData(server), containerData(agent)]).toEqual([["db newer"], []]);
  }));

test.each(["--volumes", "--no-volumes"])(
  "a pod restored from a %s backup does not start while a newer pod is still using its volume",
  (volumesFlag) =>
    simulate(1, async (sim) => {
      const { server, agent, wherry, writeToVolumes, restoreStore } = await startAndBackUp(
        sim,
        app("db", {}, "Deployment"),
        volumesFlag,
      );
      await wherry("scale deployment db --replicas 0");
      await sim.clock.advance(40_000);
      await wherry("scale deployment db --replicas 1");
      await sim.clock.advance(10_000);
      await writeToVolumes(agent, "newer");
      // Delay the kill, to simulate a process that outlives SIGKILL because it waits for a slow disk.
      const kill = agent.docker.kill.bind(agent.docker);
      agent.docker.kill = (id) => void sim.clock.schedule(60_000, () => kill(id));
      // Slow down the saving of the restore plan, so that the agent has time to reconnect in the meantime.
      const { writeFileAtomic } = server.disk;
      server.disk.writeFileAtomic = async (path, ...rest) => {
        if (path.endsWith("restore-plan.json")) await sleep(sim.clock, 40_000);
        return writeFileAtomic.call(server.disk, path, ...rest);
      };
      let maxRunning = 0;
      const recordRunningCount = () => {
        maxRunning = Math.max(maxRunning, containerData(agent).length);
        timer = sim.clock.schedule(250, recordRunningCount);
      };
      let timer = sim.clock.schedule(250, recordRunningCount);
      await restoreStore();
      await sim.clock.advance(360_000);
      timer.cancel();
      expect([maxRunning, containerData(agent)]).toEqual([1, ["db newer"]]);
    }),
);

test.each(["is deleted", "returns"])(
  "a volume without a backup is not replaced by an empty one after its node %s",
  (agentEvent) =>
    simulate(1, async (sim) => {
      const { server, agent, complete, wherry, restoreStore } = await startAndBackUp(
        sim,
        pinnedToAgent,
        "--no-volumes",
      );
      agent.cutPower();
      agent.docker.restart();
      await restoreStore();
      await (agentEvent === "returns" ? complete(agent.start()) : wherry("delete node a1"));
      await sim.clock.advance(180_000);
      expect([containerData(server), containerData(agent)]).toEqual([[], agentEvent === "returns" ? allSaved : []]);
      if (agentEvent !== "returns")
        expect(await wherry("describe pod path")).toContain("the host path /srv/db is held");
    }),
);

test.each([1, 2])(
  "a node that was down during the restore keeps a deleted claim's data in its trash (deletions: %i)",
  (deletions) =>
    simulate(1, async (sim) => {
      const { server, agent, complete, wherry, writeToVolumes, restoreStore } = await startAndBackUp(sim, app("db"));
      const objects = JSON.stringify({ apiVersion: "v1", kind: "List", items: app("db") });
      for (let count = 0; count < deletions; count++) {
        await wherry("apply -f -", objects);
        await sim.clock.advance(15_000);
        await writeToVolumes(agent, "newer");
        await wherry("delete -f -", objects);
        await sim.clock.advance(60_000);
      }
      agent.cutPower();
      await restoreStore();
      await wherry("delete node a1");
      await sim.clock.advance(180_000);
      expect(containerData(server)).toEqual(["db saved"]);
      await complete(agent.start());
      await sim.clock.advance(90_000);
      const listing = await wherry("undelete --list -o json");
      expect(listing.match(/"keptBecause"/g) ?? []).toHaveLength(deletions);
      await wherry(`undelete pvc db --replace --id ${/"id": "(\w+)"/.exec(listing)?.[1]}`);
      await sim.clock.advance(60_000);
      expect(containerData(agent)).toEqual(["db newer"]);
    }),
);

test("a node that was partitioned during the restore keeps the trashed data of a claim", () =>
  simulate(1, async (sim) => {
    const { server, agent, wherry, writeToVolumes, restoreStore } = await startAndBackUp(sim, app("db"));
    await writeToVolumes(agent, "newer");
    await wherry("delete statefulset/db pvc/db");
    await sim.clock.advance(180_000);
    server.sharedNetwork.network.partition([agent.name], [server.name]);
    await restoreStore();
    await wherry("delete node a1");
    await sim.clock.advance(180_000);
    server.sharedNetwork.network.heal();
    await sim.clock.advance(180_000);
    expect(await wherry("undelete --list -o json")).toContain('"keptBecause"');
    await wherry("undelete pvc db --replace");
    await sim.clock.advance(60_000);
    expect(containerData(agent)).toEqual(["db newer"]);
  }));

test("the server gets the workloads of a deleted node that had no data", () =>
  simulate(1, async (sim) => {
    const stateless = app("web", { ...onAgent, volumes: [{ name: "data", emptyDir: {} }] }).slice(1);
    const { server, agent, wherry, restoreStore } = await startAndBackUp(sim, stateless, "--no-volumes");
    agent.cutPower();
    await restoreStore();
    await sim.clock.advance(30_000);
    await wherry("delete node a1");
    await sim.clock.advance(180_000);
    expect(dataFilesOf(server)).toMatchObject([{ name: "web" }]);
  }));

test.each(["newer", "saved"])(
  "if a PVC was re-created after the backup, its pod waits until the user chooses the %s data",
  (choice) =>
    simulate(1, async (sim) => {
      const { agent, run, wherry, writeToVolumes, restoreStore } = await startAndBackUp(sim, app("db"));
      const objects = JSON.stringify({ apiVersion: "v1", kind: "List", items: app("db") });
      await wherry("delete -f -", objects);
      await sim.clock.advance(60_000);
      await wherry("apply -f -", objects);
      await sim.clock.advance(15_000);
      await writeToVolumes(agent, "newer");
      await restoreStore();
      await sim.clock.advance(180_000);
      expect(containerData(agent)).toEqual([]);
      const whyOutput = (await run("why pod/db-0")).stdout.replace(/\s+/g, " ");
      const [, newerDirectory = "", volumeDirectory = ""] =
        /newer data in (\S+) on a1.*? directory to (\S+) on node a1/.exec(whyOutput) ?? [];
      // Act as the user would. To choose the newer data, move it into the volume's directory. To choose the backup,
      // rename the newer data's directory.
      await agent.files.writeFile(
        `${choice === "newer" ? volumeDirectory : `${newerDirectory}.old`}/file`,
        Buffer.from("newer"),
        0o644,
      );
      await agent.files.removeTree(newerDirectory);
      await sim.clock.advance(180_000);
      expect(containerData(agent)).toEqual([`db ${choice}`]);
    }),
);

test("a volume that became replicated after the backup does not start on the backup's older data", () =>
  simulate(1, async (sim) => {
    const { server, agent, complete, run, wherry, writeToVolumes, restoreStore } = await startAndBackUp(sim, app("db"));
    const claims = [{ claim: "db", className: "replicated" }];
    const body = { namespace: "default", claims, needsFailover: false, isDryRun: false };
    const admin = { headers: { authorization: `Bearer ${server.token}` } };
    await complete(send(sim.clock, server, admin, { method: "POST", path: conversionsPath, body }));
    await sim.clock.advance(120_000);
    expect(await wherry("get pvc db")).toContain("replicated");
    await writeToVolumes(agent, "newer");
    await restoreStore();
    await sim.clock.advance(180_000);
    expect(containerData(agent)).toEqual([]);
    expect((await run("why pod/db-0")).stdout.replace(/\s+/g, " ")).toMatch(/newer data in the pool's \S+ on a1/);
  }));

test("a volume that moved to the agent after the backup stays there, if --map-node says that the agent will return", () =>
  simulate(1, async (sim) => {
    const { server, agent, complete, wherry, writeToVolumes, restoreStore } = await startAndBackUp(sim, app("db"));
    await wherry(`volume move db --to ${server.name}`);
    await sim.clock.advance(60_000);
    await wherry("backup now --to /mnt/backups --volumes");
    await wherry("volume move db --to a1");
    await sim.clock.advance(60_000);
    await writeToVolumes(agent, "newer");
    await complete(agent.stop());
    await complete(server.files.removeTree(`${dataDir}/kubelet`));
    await restoreStore(" --map-node a1=a1");
    await sim.clock.advance(30_000);
    expect(containerData(server)).toEqual([]);
    await complete(agent.start());
    await sim.clock.advance(240_000);
    expect([containerData(server), containerData(agent)]).toEqual([[], ["db newer"]]);
  }));

test("status reports the backup that was restored", () =>
  simulate(1, async (sim) => {
    const { agent, run, wherry, restoreStore } = await startAndBackUp(sim, pinnedToAgent, "--no-volumes");
    await wherry("backup schedule @daily --to /mnt/backups");
    await sim.clock.advance(60_000);
    const { data } = JSON.parse(await wherry("get configmap wherry-backup -n kube-system -o json"));
    agent.cutPower();
    await restoreStore();
    const { stdout } = await run("status");
    // The expected time comes from the backup's file name. `data.last` would not work, because it records when the
    // backup run started, and simulated time may pass while the run loads its modules.
    expect(stdout).toContain(`PAUSED, the last backup was at ${parseBackupName(data.file)?.created}`);
    expect(stdout).toMatch(/^Volumes: +3 backed up \(the oldest \S+ ago\)/m);
    expect(stdout).toMatch(/^Other data: +host path \/srv\/db .*, backed up \S+ ago/m);
  }));

test("moving a replicated volume to an agent fails with an explanation", () =>
  simulate(1, async (sim) => {
    const { spec, ...localClaim } = claim("db");
    const replicated = { ...localClaim, metadata: { name: "db" }, spec: { ...spec, storageClassName: "pool" } };
    const pool = {
      apiVersion: "storage.k8s.io/v1",
      kind: "StorageClass",
      metadata: { name: "pool" },
      provisioner: "replicated.wherry.io",
      volumeBindingMode: "WaitForFirstConsumer",
    };
    const onServer = app("db", { nodeSelector: { "kubernetes.io/hostname": "n1" } }).slice(1);
    const { run } = await startAndBackUp(sim, [pool, replicated, ...onServer]);
    const removeSelectorPatch = '[{"op":"remove","path":"/spec/template/spec/nodeSelector"}]';
    await run(`patch statefulset db --type json -p ${removeSelectorPatch}`);
    await sim.clock.advance(60_000);
    expect((await run("volume move db --to a1")).stderr).toContain("node a1 is an agent");
  }));

test("a restore rejects a --map-node target on which the pod cannot run, unless no other node fits either", () =>
  simulate(1, async (sim) => {
    const { server, run, wherry } = await startAndBackUp(sim, app("db", { nodeSelector: { disk: "ssd" } }));
    await wherry("delete statefulset/db pvc/db");
    await sim.clock.advance(60_000);
    const command = "restore /mnt/backups -n default --map-node a1=n1";
    expect(await run(command)).toMatchObject({ code: 1, stderr: expect.stringContaining("--map-node a1=a1") });
    expect(await wherry("get pv,pvc -o name")).toBe("");
    await wherry("label node a1 disk-");
    expect(await run(command)).toMatchObject({ code: 0, stderr: expect.stringContaining("No other node fits") });
    await wherry("label node n1 disk=ssd");
    await sim.clock.advance(30_000);
    expect(containerData(server)).toEqual(["db saved"]);
  }));

test.each([false, true])("a cluster restore puts no data on a node where the pod cannot run (mapped: %p)", (isMapped) =>
  simulate(1, async (sim) => {
    const { server, agent, complete, run, wherry, restoreStore } = await startAndBackUp(sim, app("db"));
    const other = await createAgent(sim, server, 2, { backups: server.backups });
    await complete(other.start());
    await complete(other.server.ready);
    await wherry("cordon n1");
    await sim.clock.advance(2000);
    await wherry("backup now --to /mnt/backups --volumes");
    agent.cutPower();
    await restoreStore(isMapped ? " --map-node a1=n1" : "");
    await sim.clock.advance(90_000);
    if (!isMapped) await wherry("delete node a1");
    await sim.clock.advance(180_000);
    if (isMapped) {
      const whyOutput = (await run("why pod/db-0")).stdout.replace(/\s+/g, " ");
      await wherry(/fits: wherry (restore .*? --map-node a1=a2)/.exec(whyOutput)?.[1] ?? whyOutput);
      await sim.clock.advance(60_000);
    }
    expect([containerData(server), containerData(other)]).toEqual([[], ["db saved"]]);
  }),
);

test("status does not suggest adopting a volume that is waiting to be restored", () =>
  simulate(1, async (sim) => {
    const { agent, run, restoreStore } = await startAndBackUp(sim, app("db"));
    agent.cutPower();
    await restoreStore(" --map-node a1=later");
    await sim.clock.advance(30_000);
    const { stdout } = await run("status");
    expect(stdout).toContain("--volume db --in-place");
    expect(stdout).not.toContain("adopt");
  }));
