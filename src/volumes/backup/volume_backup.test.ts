/** The coordinator and the nodes together, over the real operations layer, with restic and Docker replaced. */
import { expect, test } from "bun:test";
import { directoryDestination } from "../../backup/directory.ts";
import { backupName } from "../../backup/names.ts";
import { Client } from "../../client/client.ts";
import type { Clock } from "../../env/clock.ts";
import { namespaceKind } from "../../kinds/core/namespace.ts";
import { persistentVolumeKind } from "../../kinds/core/persistent_volume.ts";
import { type Pod, podKind } from "../../kinds/core/pod.ts";
import type { Observed } from "../../kinds/kind.ts";
import { firstReplicaRecord, replicaAnnotation, replicatedDriver } from "../../kinds/storage/replicated.ts";
import { backupStatusOf } from "../../kinds/storage/volume_backup.ts";
import type { ObservedContainer } from "../../node/container/runtime.ts";
import { SimulatedDisk } from "../../sim/devices/disk.ts";
import { FakeApi } from "../../sim/fake_api.ts";
import { SeededRandom } from "../../sim/random.ts";
import { FakeNodes } from "../operations/nodes.test_support.ts";
import { type CheckState, maintainRepository } from "./maintenance.ts";
import { NodeBackup, type NodeBackupEffects } from "./node_backup.ts";
import { backupNamesOperation, backupOperation, maintenanceOperation, surveyOperation } from "./operations.ts";
import { describeProgress } from "./report.ts";
import { type BackupOptions, ResticError, type ResticRepository, type Snapshot } from "./restic.ts";
import { labelSnapshots } from "./tags.ts";
import { prepareVolumeBackup } from "./volume_backup.ts";

const { signal } = new AbortController();
const unused = () => {
  throw new Error("not used by a backup");
};

/** The simulator cannot be used, because encrypting the key file waits for real threads. */
class ManualClock implements Clock {
  readonly #timers = new Set<{ readonly atMs: number; readonly callback: () => void }>();
  #nowMs = Date.parse("2026-11-23T12:00:00Z");
  now = () => this.#nowMs;
  monotonicMs = () => this.#nowMs;

  schedule(delayMs: number, callback: () => void) {
    const timer = { atMs: this.#nowMs + delayMs, callback };
    this.#timers.add(timer);
    return { cancel: () => void this.#timers.delete(timer) };
  }

  advance(ms: number): void {
    this.#nowMs += ms;
    for (const timer of [...this.#timers])
      if (timer.atMs <= this.#nowMs && this.#timers.delete(timer)) timer.callback();
  }
}

class Site {
  readonly random = new SeededRandom(1);
  readonly disk = new SimulatedDisk({ random: this.random });
  readonly clock = new ManualClock();
  readonly client = new Client(new FakeApi(this.clock, this.random));
  readonly nodes = new FakeNodes(this.clock);
  /** Commands, freezes and restic's passes, in order. */
  readonly steps: string[] = [];
  readonly containers: ObservedContainer[] = [];
  readonly pods: Observed<Pod>[] = [];
  snapshots: Snapshot[] = [];
  hasRestic = true;
  isDamaged = false;
  nested: string[] = [];
  duringPass = async (_consistency: string) => {};
  #nextId = 0;

  startNode(nodeName: string, disk: NodeBackupEffects["disk"] = this.disk): void {
    const { client, clock, steps } = this;
    const node = new NodeBackup({
      ...{ nodeName, client, clock, disk, pods: () => this.pods },
      restic: {
        version: async () => (this.hasRestic ? "0.14.0" : Promise.reject(new Error("restic is not installed"))),
        open: () => this.#repository,
      },
      runtime: {
        list: async () => ({ sandboxes: [], containers: [...this.containers] }),
        imageStatus: async () => undefined,
        saveImage: unused,
        exec: async (_, { command }) => {
          steps.push(`run ${command.at(-1)}`);
          const output = (async function* () {
            yield { stream: "stdout", bytes: new Uint8Array(3) } as const;
          })();
          const exitCode = Promise.resolve(command.at(-1) === "false" ? 1 : 0);
          return { output, exitCode, close() {}, endStdin: unused, writeStdin: unused, resize: unused };
        },
      },
      freezer: {
        whileFrozen(_ids, _limitMs, work) {
          steps.push("freeze");
          return work().finally(() => steps.push("thaw"));
        },
      },
      pool: {
        hasData: async () => true,
        dataPath: (volume) => `/pool/${volume}`,
        snapshotPath: (volume) => `/pool/${volume}@`,
        nestedSubvolumes: async () => this.nested,
        snapshot: async (volume, name) => ({ name, id: "", createdAtMs: steps.push(`snapshot ${volume}`) }),
        deleteSnapshot: async () => {},
      },
    });
    const handlers = this.nodes.node(nodeName);
    handlers.handle(surveyOperation, ({ images, file }) => node.survey(images, file));
    handlers.handle(backupOperation, (request, context) => node.backUp(request, context));
    handlers.handle(backupNamesOperation, ({ repository }) => node.backupNames(repository, signal));
    handlers.handle(maintenanceOperation, (request) => node.maintain(request, signal));
  }

  readonly #repository: ResticRepository = {
    ...{ restore: unused, ls: unused, dump: unused, sizeBytes: unused, init: unused },
    unlock: async () => {},
    prune: async () => void this.steps.push("prune"),
    snapshots: async () => this.snapshots,
    forget: async (ids) => {
      this.snapshots = this.snapshots.filter(({ id }) => !ids.includes(id));
    },
    check: async ({ part }) => {
      this.steps.push(`check ${part}`);
      if (this.isDamaged) throw new ResticError("Damaged", "the repository is damaged");
    },
    backUpDirectory: async (directory, options) => {
      const consistency = options.tags.find((tag) => tag.startsWith("consistency="))?.split("=")[1] ?? "";
      this.steps.push(`${consistency} ${directory}`);
      await this.duringPass(consistency);
      options.signal?.throwIfAborted();
      return this.#store(options);
    },
    backUpStream: async (_, content, options) => {
      await Array.fromAsync(content);
      return this.#store(options);
    },
  };

  #store({ tags }: BackupOptions) {
    const id = String(this.#nextId++);
    this.snapshots.push({ id, time: "", tags, root: "" });
    return { snapshotId: id, totalBytes: 10, addedBytes: 1 };
  }

  async addVolume(name: string, { node = "n1", annotations = {}, isReplicated = false } = {}): Promise<void> {
    await this.disk.makeDirectory(`/data/${name}/files`);
    const onNode = { key: "kubernetes.io/hostname", operator: "In", values: [node] };
    const record = isReplicated ? { [replicaAnnotation]: JSON.stringify(firstReplicaRecord(node, 0)) } : {};
    await this.client.create(persistentVolumeKind, {
      metadata: { name, annotations: { ...annotations, ...record } },
      spec: {
        accessModes: ["ReadWriteOnce"],
        capacity: { storage: "1Gi" },
        claimRef: { namespace: "shop", name },
        nodeAffinity: { required: { nodeSelectorTerms: [{ matchExpressions: [onNode] }] } },
        ...(isReplicated
          ? { csi: { driver: replicatedDriver, volumeHandle: name } }
          : { local: { path: `/data/${name}` } }),
      },
    });
  }

  async addPod(claims: readonly string[], settings: Record<string, string> = {}): Promise<void> {
    const annotations = Object.fromEntries(
      Object.entries(settings).map(([key, text]) => [`wherry.io/backup-${key}`, text]),
    );
    const volumes = claims.map((name) => ({ name, persistentVolumeClaim: { claimName: name } }));
    const id = `db-${this.pods.length}`;
    const pod = await this.client.create(podKind, {
      metadata: { namespace: "shop", name: id, annotations },
      spec: { nodeName: "n1", containers: [{ name: "db", image: "db" }], volumes },
    });
    this.pods.push({ ...pod, status: { phase: "Running" } });
    const owner = { namespace: "shop", name: id, uid: pod.metadata.uid };
    const rest = { sandboxId: "", attempt: 0, image: "db", imageId: "", createdAtMs: 0, labels: {} };
    this.containers.push({ id, pod: owner, name: "db", state: "running", ...rest });
  }

  async backUp(nodeWaitMs = 0) {
    const { client, clock, random, disk } = this;
    clock.advance(1000);
    const { save } = await prepareVolumeBackup({
      ...{ client, clock, random, signal, nodeWaitMs, caller: this.nodes.adminCaller },
      target: { to: "/backups" },
      destination: directoryDestination(disk, "/backups"),
      encryption: { recipients: ["age1ql3z7hjy54pw3hyww5ayyfg7zqgvc7w3j2elw8zmrj2kg5sfn9aqmcac8p"] },
    });
    const backup = backupName(clock.now());
    await disk.writeFileAtomic(`/backups/${backup}`, new Uint8Array());
    return { backup, ...(await save(backup)) };
  }

  async status(name: string) {
    return backupStatusOf(await this.client.get(persistentVolumeKind, { name }));
  }

  kept(): string[] {
    return labelSnapshots(this.snapshots).map(({ label }) =>
      label.kind === "volume" ? `${label.volume} ${label.consistency}` : label.kind,
    );
  }
}

const scenario = (name: string, run: (site: Site) => Promise<void>) =>
  test(name, async () => {
    const site = new Site();
    for (const name of ["kube-system", "shop"]) await site.client.create(namespaceKind, { metadata: { name } });
    await site.disk.makeDirectory("/backups");
    site.startNode("n1");
    await run(site);
  });

scenario("the volumes of one pod are captured in one freeze, between its commands", async (site) => {
  await site.addVolume("data");
  await site.addVolume("wal", { isReplicated: true });
  await site.addPod(["data", "wal"], { "pre-command": "pre", "post-command": '["post"]', "dump-command": "dump" });
  const { backup } = await site.backUp();
  expect(site.steps.join(", ")).toBe(
    "run dump, inconsistent /data/data, run pre, freeze, frozen /data/data, snapshot wal, thaw, run post, snapshot /pool/wal@",
  );
  expect(site.kept()).toEqual(["dump", "data frozen", "wal snapshot"]);
  expect((await site.status("data"))?.lastGood).toMatchObject({ backup, to: "/backups", bytes: 10 });
});

scenario("a replicated volume is not frozen, unless a snapshot would miss a nested subvolume", async (site) => {
  await site.addVolume("data", { isReplicated: true });
  await site.addPod(["data"]);
  await site.backUp();
  expect(site.steps.splice(0)).toEqual(["snapshot data", "snapshot /pool/data@"]);
  site.nested = ["inner"];
  await site.backUp();
  expect(site.steps).toEqual(["inconsistent /pool/data", "freeze", "frozen /pool/data", "thaw"]);
});

scenario("at the time limit the pods are thawed, and the last good backup stays the earlier one", async (site) => {
  await site.addVolume("data");
  await site.addPod(["data"], { "freeze-limit": "5s" });
  const good = await site.backUp();
  site.duringPass = async (consistency) => (consistency === "frozen" ? site.clock.advance(5000) : undefined);
  const { items } = await site.backUp();
  expect(items).toMatchObject([{ frozenMs: 5000, problem: expect.stringContaining("within 5s") }]);
  expect(site.kept()).toEqual(["data frozen", "data inconsistent"]);
  expect(await site.status("data")).toMatchObject({
    lastGood: { backup: good.backup },
    lastAttempt: { result: "inconsistent" },
  });
});

scenario("a pass during which a container starts is discarded", async (site) => {
  await site.addVolume("data");
  site.duringPass = async (consistency) => (consistency === "inconsistent" ? undefined : site.addPod(["data"]));
  const { items } = await site.backUp();
  expect(site.steps).toEqual(["unused /data/data", "inconsistent /data/data", "freeze", "frozen /data/data", "thaw"]);
  expect(site.kept()).toEqual(["data inconsistent"]);
  expect(items[0]?.problem).toContain("a container started");
});

scenario(
  "a failed dump saves nothing, and a failed pre command is still followed by the post command",
  async (site) => {
    await site.addVolume("data");
    await site.addPod(["data"], { "dump-command": "false", "pre-command": "false", "post-command": "post" });
    const { items } = await site.backUp();
    expect(site.steps).toEqual(["run false", "inconsistent /data/data", "run false", "run post"]);
    expect(site.kept()).toEqual(["data inconsistent"]);
    expect(items.map(({ problem }) => problem)).toEqual([
      "the dump command of pod shop/db-0 failed with exit code 1",
      "the pre command of pod shop/db-0 failed with exit code 1",
    ]);
  },
);

scenario("each volume that cannot be saved fails with its reason, and the others are saved", async (site) => {
  site.startNode("elsewhere", { exists: async () => false, list: unused });
  await site.addVolume("good");
  await site.addVolume("excluded", { annotations: { "wherry.io/backup": "false" } });
  await site.addVolume("held", { annotations: { "wherry.io/hold": "yes" } });
  await site.addVolume("pattern", { annotations: { "wherry.io/backup-exclude": "/*" } });
  await site.addVolume("down", { node: "n2" });
  await site.addVolume("unshared", { node: "elsewhere" });
  await site.addVolume("missing");
  await site.disk.rename("/data/missing", "/data/moved");
  await site.backUp();
  expect(site.kept()).toEqual(["good unused"]);
  expect((await site.status("excluded"))?.lastAttempt.result).toBe("excluded");
  const reasons = {
    held: "is held",
    pattern: "matches everything",
    down: "unreachable",
    unshared: "does not see the directory /backups",
    missing: "does not exist on node n1",
  };
  for (const [name, reason] of Object.entries(reasons))
    expect((await site.status(name))?.lastAttempt).toMatchObject({
      result: "failed",
      problem: expect.stringContaining(reason),
    });
  await site.disk.rename("/data/good/files", "/data/unmounted");
  await site.backUp();
  expect((await site.status("good"))?.lastAttempt.problem).toContain("is empty, but had data");
});

scenario("without restic, nothing but the archive is written", async (site) => {
  await site.addVolume("data");
  site.hasRestic = false;
  const { backup, items } = await site.backUp();
  expect(items).toMatchObject([{ needsSetup: true, problem: "on node n1, restic is not installed" }]);
  expect(await site.disk.list("/backups")).toEqual([backup]);
});

scenario("a schedule waits for a node that is still starting", async (site) => {
  await site.addVolume("data", { node: "n2" });
  const finished = site.backUp(120_000);
  while (site.nodes.calls.length === 0) await Bun.sleep(1);
  site.startNode("n2");
  for (; site.nodes.calls.length === 1; await Bun.sleep(1)) site.clock.advance(1000);
  await finished;
  expect(site.kept()).toEqual(["data unused"]);
});

scenario("retention spares the last good snapshot, foreign snapshots and a damaged repository", async (site) => {
  await site.addVolume("data");
  site.snapshots.push({ id: "foreign", time: "", tags: [], root: "" });
  await site.backUp();
  await site.backUp();
  await site.addPod(["data"], { "freeze-limit": "0" });
  const { repository = unused() } = await site.backUp();
  const cluster = { client: site.client, clock: site.clock, caller: site.nodes.caller };
  const maintain = (before: CheckState) =>
    maintainRepository(cluster, { ...repository, before, isExpired: () => true }, signal);
  site.steps.length = 0;
  site.isDamaged = true;
  const failed = await maintain({ checkedPart: "7" });
  expect(failed.checkProblem).toContain("damaged");
  expect(site.snapshots).toHaveLength(4);
  site.isDamaged = false;
  expect(await maintain(await maintain(failed))).toMatchObject({ checkedPart: "1" });
  expect(site.steps).toEqual(["check 1", "check 1", "prune"]);
  expect(site.snapshots.map(({ id }) => id)).toEqual(["foreign", "1"]);
});

test("progress has the rate and the time left", () => {
  const progress = { subject: "volume shop/data", doneBytes: 120e6, totalBytes: 1200e6, elapsedSeconds: 3 };
  expect(describeProgress(progress)).toBe("volume shop/data: 120 MB of 1.2 GB, 40 MB/s, 27s left");
});
