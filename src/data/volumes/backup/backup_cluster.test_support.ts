/**
 * Runs the backup coordinator together with the nodes, over the real RPC layer, with fake restic and Docker.
 *
 * - Volumes that the same pods use form a "group".
 * - restic reads a group in two passes: while the pods run ("inconsistent"), and while they are paused ("frozen"). A
 *   volume that no pod uses needs only one pass ("unused").
 * - An item's `gap` is the reason why it has no good snapshot.
 * - The "archive" is the backup's file of API objects.
 */
import { test } from "bun:test";
import { Client } from "../../../client/client.ts";
import { FakeNodes } from "../../../cluster/rpc/nodes.test_support.ts";
import type { Clock } from "../../../env/clock.ts";
import { namespaceKind } from "../../../kinds/core/namespace.ts";
import { persistentVolumeKind } from "../../../kinds/core/persistent_volume.ts";
import { persistentVolumeClaimKind } from "../../../kinds/core/persistent_volume_claim.ts";
import { type Pod, podKind } from "../../../kinds/core/pod.ts";
import type { Observed } from "../../../kinds/kind.ts";
import { firstReplicaRecord, replicaAnnotation, replicatedDriver } from "../../../kinds/storage/replicated.ts";
import type { ObservedContainer, ObservedImage } from "../../../node/container/runtime.ts";
import { imagePolicy } from "../../../node/images/image_policy.ts";
import { normalizedName } from "../../../node/images/reference.ts";
import { SimulatedDisk } from "../../../sim/devices/disk.ts";
import { SimPodFiles } from "../../../sim/devices/host.ts";
import { FakeApi } from "../../../sim/fake_api.ts";
import { SeededRandom } from "../../../sim/random.ts";
import { composeProjectLabel, composeServiceLabel } from "../../../wherry_api/storage/image_volumes.ts";
import { backupStatusOf } from "../../../wherry_api/storage/volume_backup.ts";
import { directoryDestination } from "../../backup/directory.ts";
import { backupName } from "../../backup/names.ts";
import { findPassword } from "../repository/password.ts";
import { type BackupOptions, ResticError, type ResticRepository, type Snapshot } from "../repository/restic.ts";
import { parseSnapshotLabels } from "../repository/tags.ts";
import { listSnapshots } from "../restore/operations.ts";
import { readManifest } from "./manifest.ts";
import { NodeBackup, type NodeBackupEffects } from "./node_backup.ts";
import { forgetOperation, maintenanceOperation, preflightOperation, saveOperation } from "./operations.ts";
import type { BackupSettings } from "./plan.ts";
import { prepareVolumeBackup } from "./prepare_backup.ts";

export const { signal } = new AbortController();
const failIfCalled = () => {
  throw new Error("not used by a backup");
};

/**
 * A clock that tests advance by hand. The simulator's clock cannot be used, because encrypting the key file waits for
 * real threads.
 */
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

interface PodOptions {
  readonly namespace?: string;
  readonly node?: string;
  readonly isCompose?: boolean;
  readonly image?: string;
  readonly phase?: "Running" | "Pending";
}

export class TestCluster {
  readonly random = new SeededRandom(1);
  readonly disk = new SimulatedDisk({ random: this.random });
  readonly files = new SimPodFiles();
  readonly mountPoints = new Set(["/data", "/srv"]);
  readonly symlinks = new Map<string, string>();
  readonly clock = new ManualClock();
  readonly client = new Client(new FakeApi(this.clock, this.random));
  readonly nodes = new FakeNodes(this.clock);
  /** A log of the pod commands, freezes and restic passes, in order. */
  readonly steps: string[] = [];
  readonly containers: ObservedContainer[] = [];
  readonly pods: Observed<Pod>[] = [];
  snapshots: Snapshot[] = [];
  hasRestic = true;
  isDamaged = false;
  isMemoryShort = false;
  availableMemoryBytes = 0;
  nestedSubvolumes: string[] = [];
  onResticPass = async (_consistency: string) => {};
  /** The highest number of restic commands that have run at the same time. */
  maxConcurrentResticRuns = 0;
  activeResticRuns = 0;
  #nextId = 0;

  startNode(nodeName: string, disk: NodeBackupEffects["disk"] = this.disk): void {
    const { client, clock, steps, files } = this;
    const node = new NodeBackup({
      nodeName,
      client,
      clock,
      disk,
      dataDir: "/srv/wherry",
      isMemoryShort: () => this.isMemoryShort,
      availableMemoryBytes: () => this.availableMemoryBytes,
      pods: () => this.pods.filter(({ spec }) => spec.nodeName === nodeName),
      files: {
        resolve: async (path) => this.symlinks.get(path) ?? path,
        kindOf: async (path) => (path.endsWith("socket") ? "socket" : files.kindOf(path)),
        list: (path) => files.list(path),
        isMounted: async (path) => this.mountPoints.has(path),
        readFile: (path, limit) => files.readFile(path, limit),
      },
      restic: {
        version: async () => (this.hasRestic ? "0.14.0" : Promise.reject(new Error("restic is not installed"))),
        open: () => this.#repository,
      },
      imageOrigins: {
        policy: async (image, name) =>
          imagePolicy([{ id: image.id, name: normalizedName(name ?? ""), isPublic: true }], image, name),
        policyWithSourceLookup: failIfCalled,
        digestOf: async () => undefined,
        imageIdForName: failIfCalled,
      },
      runtime: {
        list: async () => ({ sandboxes: [], containers: [...this.containers] }),
        version: async () => ({ dataDir: "/srv/docker" }) as never,
        imageStatus: async (name) =>
          name.length > 255 ? Promise.reject(new Error("invalid reference format")) : this.images.get(name),
        tagImage: failIfCalled,
        saveImage: async (name) => {
          steps.push(`export ${name}`);
          await this.onExport();
          if (name.startsWith("broken")) throw new Error("Docker did not respond");
          return new Blob([name]).stream();
        },
        // The command's text selects its behaviour: "silent" prints nothing, "large" prints 2 MiB, "hang" never
        // finishes, and "false" exits with 1.
        exec: async (_, { command }) => {
          steps.push(`run ${command.at(-1)}`);
          const closed = Promise.withResolvers<void>();
          const output = (async function* () {
            const bytes = new Uint8Array(command.at(-1)?.startsWith("large") ? 2 ** 21 : 3);
            if (command.at(-1) !== "silent") yield { stream: "stdout", bytes } as const;
            if (command.at(-1)?.endsWith("hang")) await closed.promise;
          })();
          const exitCode = Promise.resolve(command.at(-1) === "false" ? 1 : 0);
          return {
            output,
            exitCode,
            close: closed.resolve,
            endStdin: failIfCalled,
            writeStdin: failIfCalled,
            resize: failIfCalled,
          };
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
        nestedSubvolumes: async () => this.nestedSubvolumes,
        snapshot: async (volume, name) => ({ name, id: "", createdAtMs: steps.push(`snapshot ${volume}`) }),
        deleteSnapshot: async () => {},
      },
    });
    const handlers = this.nodes.node(nodeName);
    handlers.handle(preflightOperation, ({ images, file, exactImages }) => node.preflight(images, file, exactImages));
    handlers.handle(listSnapshots, async () => this.snapshots);
    handlers.handle(saveOperation, (request, context) => node.save(request, context));
    handlers.handle(forgetOperation, (request) => node.forget(request, signal));
    handlers.handle(maintenanceOperation, (request) => node.maintain(request, signal));
  }

  unchangedDirectories: string[] = [];
  onResticStart = async () => {};
  onListing = async () => {};
  onExport = async () => {};
  totalBytes = 10;
  readonly images = new Map<string, ObservedImage>();

  pull(tag: string, id: string): void {
    this.images.set(tag, { id, tags: [tag], sizeBytes: 1, user: "" });
  }

  readonly #repository: ResticRepository = {
    restore: failIfCalled,
    ls: failIfCalled,
    dump: failIfCalled,
    sizeBytes: failIfCalled,
    init: failIfCalled,
    unlock: async () => {},
    looksUnchanged: async (directory) => this.unchangedDirectories.includes(directory),
    prune: async () => void this.steps.push("prune"),
    snapshots: () => this.onListing().then(() => this.snapshots),
    forget: async (ids) => {
      if (this.activeResticRuns > 0) throw new ResticError("Locked", "another process has locked the repository");
      this.snapshots = this.snapshots.filter(({ id }) => !ids.includes(id));
    },
    check: async ({ part }) => {
      this.steps.push(`check ${part}`);
      if (this.isDamaged) throw new ResticError("Damaged", "the repository is damaged");
    },
    backUpDirectory: async (directory, options) => {
      const consistency = options.tags.find((tag) => tag.startsWith("consistency="))?.split("=")[1] ?? "";
      await this.#countAsResticRun(async () => {
        await this.onResticStart();
        await options.beforeReading?.();
        this.steps.push(`${consistency} ${directory}`);
        await this.onResticPass(consistency);
      });
      options.signal?.throwIfAborted();
      return this.#store(options);
    },
    backUpStream: async (_, content, options) => {
      await this.#countAsResticRun(() => Array.fromAsync(content));
      return this.#store(options);
    },
  };

  async #countAsResticRun(work: () => Promise<unknown>): Promise<void> {
    this.maxConcurrentResticRuns = Math.max(this.maxConcurrentResticRuns, ++this.activeResticRuns);
    await work().finally(() => this.activeResticRuns--);
  }

  #store({ tags }: BackupOptions) {
    const id = String(this.#nextId++);
    this.snapshots.push({ id, time: "", tags, root: "root" });
    return { snapshotId: id, totalBytes: this.totalBytes, addedBytes: 1 };
  }

  async addVolume(
    name: string,
    { node = "n1", annotations = {}, isReplicated = false, namespace = "shop" } = {},
  ): Promise<void> {
    await this.files.makeDirectory(`/data/${name}/files`, 0o755);
    const claim = await this.client.create(persistentVolumeClaimKind, { metadata: { namespace, name }, spec: {} });
    const nodeRequirement = { key: "kubernetes.io/hostname", operator: "In", values: [node] };
    const record = isReplicated ? { [replicaAnnotation]: JSON.stringify(firstReplicaRecord(node, 0)) } : {};
    await this.client.create(persistentVolumeKind, {
      metadata: { name, annotations: { ...annotations, ...record } },
      spec: {
        accessModes: ["ReadWriteOnce"],
        capacity: { storage: "1Gi" },
        claimRef: { namespace, name, uid: claim.metadata.uid },
        nodeAffinity: { required: { nodeSelectorTerms: [{ matchExpressions: [nodeRequirement] }] } },
        ...(isReplicated
          ? { csi: { driver: replicatedDriver, volumeHandle: name } }
          : { local: { path: `/data/${name}` } }),
      },
    });
  }

  /**
   * Adds a running pod that mounts each of `sources` at /mnt/INDEX. A source is a host path if it starts with "/", and
   * a PVC name otherwise. `settings` become `wherry.io/backup-*` annotations.
   */
  async addPod(sources: readonly string[], settings: Record<string, string> = {}, options: PodOptions = {}) {
    const { namespace = "shop", node = "n1", isCompose = false, image = "db", phase = "Running" } = options;
    const annotations = Object.fromEntries(
      Object.entries(settings).map(([key, text]) => [`wherry.io/backup-${key}`, text]),
    );
    const volumes = sources.map((source, index) => ({
      name: `v${index}`,
      ...(source.startsWith("/") ? { hostPath: { path: source } } : { persistentVolumeClaim: { claimName: source } }),
    }));
    const volumeMounts = volumes.map(({ name }, index) => ({ name, mountPath: `/mnt/${index}` }));
    const id = `db-${this.pods.length}`;
    const labels = { [composeProjectLabel]: "shop", [composeServiceLabel]: id };
    const pod = await this.client.create(podKind, {
      metadata: { namespace, name: id, annotations, labels: isCompose ? labels : {} },
      spec: { nodeName: node, containers: [{ name: "db", image, volumeMounts }], volumes },
      status: { phase },
    });
    this.pods.push(pod);
    const owner = { namespace, name: id, uid: pod.metadata.uid };
    const containerFields = { sandboxId: "", attempt: 0, image: "db", imageId: "", createdAtMs: 0, labels: {} };
    this.containers.push({ id, pod: owner, name: "db", state: "running", ...containerFields });
  }

  async backUp(
    settings: BackupSettings = { bindMounts: true },
    nodeWaitMs = 0,
    forApp?: { name: string; only: Set<string> },
  ) {
    const { client, clock, random, disk } = this;
    clock.advance(1000);
    const { save } = await prepareVolumeBackup({
      client,
      clock,
      random,
      signal,
      nodeWaitMs,
      settings,
      only: forApp?.only,
      nodeRpc: this.nodes.adminRpc,
      target: { to: "/backups" },
      destination: directoryDestination(disk, "/backups"),
      encryption: { recipients: ["age1ql3z7hjy54pw3hyww5ayyfg7zqgvc7w3j2elw8zmrj2kg5sfn9aqmcac8p"] },
    });
    const backup = forApp?.name ?? backupName(clock.now());
    await disk.writeFileAtomic(`/backups/${backup}`, new Uint8Array());
    return { backup, ...(await save(backup)) };
  }

  async manifest(backup: string) {
    const password = (await findPassword(this.client, "/backups")) ?? "";
    return (await readManifest(directoryDestination(this.disk, "/backups"), backup, password))?.items ?? failIfCalled();
  }

  /**
   * Polls until `condition` is true. Once the backup has logged its first step, each poll also advances the clock by
   * one second.
   */
  async advanceUntil(condition: () => boolean | Promise<boolean>): Promise<void> {
    for (; !(await condition()); await Bun.sleep(1)) if (this.steps.length > 0) this.clock.advance(1000);
  }

  async status(name: string) {
    return backupStatusOf(await this.client.get(persistentVolumeKind, { name }));
  }

  /** Describes the snapshots that remain in the repository. */
  remainingSnapshots(): string[] {
    return parseSnapshotLabels(this.snapshots).map(({ label }) =>
      label.kind === "volume" ? `${label.volume} ${label.consistency}` : label.kind,
    );
  }
}

export const scenario = (name: string, run: (cluster: TestCluster) => Promise<void>) =>
  test(name, async () => {
    const cluster = new TestCluster();
    for (const name of ["kube-system", "shop", "tenant"])
      await cluster.client.create(namespaceKind, { metadata: { name } });
    await cluster.disk.makeDirectory("/backups");
    cluster.startNode("n1");
    await run(cluster);
  });
