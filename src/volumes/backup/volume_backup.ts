/** Coordinates the volume half of one backup. The CLI and the leader's schedule both use it. */
import type { Destination } from "../../backup/destination.ts";
import type { Encryption } from "../../backup/encryption.ts";
import type { Client } from "../../client/client.ts";
import { abortAfter, rfc3339, sleep } from "../../env/clock.ts";
import { describeError } from "../../env/log.ts";
import type { Random } from "../../env/random.ts";
import { daemonSetKind } from "../../kinds/apps/daemon_set.ts";
import { deploymentKind } from "../../kinds/apps/deployment.ts";
import { statefulSetKind } from "../../kinds/apps/stateful_set.ts";
import { cronJobKind } from "../../kinds/batch/cron_job.ts";
import { nodeKind } from "../../kinds/core/node.ts";
import { persistentVolumeKind } from "../../kinds/core/persistent_volume.ts";
import { persistentVolumeClaimKind } from "../../kinds/core/persistent_volume_claim.ts";
import { type Pod, podKind } from "../../kinds/core/pod.ts";
import type { Observed } from "../../kinds/kind.ts";
import { isNotFound, StatusError } from "../../kinds/meta/status_error.ts";
import { backupStatusAnnotation, backupStatusOf, type VolumeBackupStatus } from "../../kinds/storage/volume_backup.ts";
import type { VolumeCluster } from "../operations/cluster.ts";
import {
  type BackupProgress,
  backupOperation,
  type ItemResult,
  type LocalImage,
  type Survey,
  surveyOperation,
  type VolumeJob,
} from "./operations.ts";
import { ensurePassword } from "./password.ts";
import { planVolumes, type VolumePlan } from "./plan.ts";
import { hasDumpCommand, podName } from "./pod_settings.ts";
import { type Repository, writeKeyFile } from "./repository.ts";

export interface VolumeBackupOptions extends VolumeCluster {
  readonly random: Random;
  readonly target: Omit<Repository, "password">;
  readonly destination: Destination;
  readonly encryption: Encryption;
  readonly signal: AbortSignal;
  /** How long to wait for a node that is unreachable or still starting (default: 0). */
  readonly nodeWaitMs?: number;
  readonly onProgress?: (progress: BackupProgress) => void;
}

export interface ItemOutcome extends ItemResult {
  /** The node cannot take part in any backup to this destination until its setup is changed. */
  readonly needsSetup?: boolean;
}

export interface VolumeBackupReport {
  readonly items: readonly ItemOutcome[];
  /** The claims, or names, of the volumes whose kind of storage cannot be saved. */
  readonly unsupported: readonly string[];
  /** Absent if no node has written to it. `node` is one that has. */
  readonly repository?: { readonly access: Repository; readonly node: string } | undefined;
}

interface NodeWork {
  readonly name: string;
  readonly volumes: readonly VolumeJob[];
  readonly dumps: readonly string[];
  readonly images: LocalImage[];
  obstacle?: Obstacle | undefined;
}

interface Obstacle {
  readonly problem: string;
  readonly needsSetup: boolean;
}

/** A directory on a hung file system would otherwise block the backup of the objects too. */
const surveyTimeoutMs = 60_000;

/**
 * Call this before the archive is taken, so that the archive contains the repository's password. Call the returned
 * function with the archive's name when it is stored. A failure of a node or a volume is reported, not thrown.
 */
export async function prepareVolumeBackup(
  options: VolumeBackupOptions,
): Promise<{ readonly hasVolumeData: boolean; save(backup: string): Promise<VolumeBackupReport> }> {
  const { client, random } = options;
  const { items: pods } = await client.listAll(podKind);
  const { items: volumes } = await client.listAll(persistentVolumeKind);
  const plans = planVolumes(volumes, (await client.listAll(persistentVolumeClaimKind)).items, pods);
  const nodes = await assignWork(options, plans, pods);
  const isNeeded = nodes.some((node) => node.obstacle === undefined && itemsOf(node).length > 0);
  const password = isNeeded ? await ensurePassword(client, random) : "";
  return {
    hasVolumeData: isNeeded,
    save: (backup) => new VolumeBackup(options, plans, backup, { ...options.target, password }).run(nodes),
  };
}

async function assignWork(options: VolumeBackupOptions, plans: readonly VolumePlan[], pods: readonly Observed<Pod>[]) {
  const { client } = options;
  const images = await imagesInUse(client, pods);
  const names = new Set([
    ...(images.length === 0 ? [] : (await client.listAll(nodeKind)).items.map(({ metadata }) => metadata.name)),
    ...plans.flatMap((plan) => (plan.action === "save" ? [plan.node] : [])),
  ]);
  const surveys = await Promise.all(
    [...names].map(async (name) => ({ name, ...(await surveyWhenUp(options, name, images)) })),
  );
  const assigned = new Set<string>();
  // Nodes that can run restic come first, so that they get the images that several nodes have.
  surveys.sort((a, b) => Number(a.obstacle !== undefined) - Number(b.obstacle !== undefined));
  return surveys.map(({ name, found, obstacle }): NodeWork => {
    const isNew = ({ image, imageId }: LocalImage) => assigned.size < assigned.add(`${image}@${imageId}`).size;
    return {
      name,
      obstacle,
      volumes: plans.flatMap((plan) => (plan.action === "save" && plan.node === name ? [plan.job] : [])),
      dumps: pods.filter((pod) => pod.spec.nodeName === name && hasDumpCommand(pod)).map(podName),
      images: (found?.localImages ?? []).filter(isNew),
    };
  });
}

/** Includes the images of workloads that have no pod at the moment. */
async function imagesInUse(client: Client, pods: readonly Observed<Pod>[]): Promise<string[]> {
  const specs = [
    ...pods.map(({ spec }) => spec),
    ...(await client.listAll(deploymentKind)).items.map(({ spec }) => spec.template?.spec),
    ...(await client.listAll(statefulSetKind)).items.map(({ spec }) => spec.template?.spec),
    ...(await client.listAll(daemonSetKind)).items.map(({ spec }) => spec.template?.spec),
    ...(await client.listAll(cronJobKind)).items.map(({ spec }) => spec.jobTemplate?.spec?.template?.spec),
  ];
  const containers = specs.flatMap((spec) => [...(spec?.containers ?? []), ...(spec?.initContainers ?? [])]);
  return [...new Set(containers.flatMap(({ image }) => image ?? []))];
}

async function surveyWhenUp(options: VolumeBackupOptions, node: string, images: string[]) {
  const { clock, signal, nodeWaitMs = 0 } = options;
  for (const deadlineMs = clock.monotonicMs() + nodeWaitMs; ; await sleep(clock, 5000, signal)) {
    const result = await survey(options, node, images);
    if (result.obstacle?.needsSetup !== false || clock.monotonicMs() >= deadlineMs) return result;
  }
}

async function survey(
  { caller, clock, signal }: VolumeBackupOptions,
  node: string,
  images: string[],
  file?: string,
): Promise<{ readonly found?: Survey; readonly obstacle?: Obstacle }> {
  const timeout = abortAfter(clock, surveyTimeoutMs);
  try {
    const limits = { signal: AbortSignal.any([signal, timeout.signal]) };
    const found = await caller.call(node, surveyOperation, { images, file }, limits);
    if (found.resticProblem === undefined) return { found };
    return { found, obstacle: { problem: `on node ${node}, ${found.resticProblem}`, needsSetup: true } };
  } catch (error) {
    signal.throwIfAborted();
    if (timeout.signal.aborted)
      return {
        obstacle: { problem: `node ${node} did not respond within ${surveyTimeoutMs / 1000}s`, needsSetup: false },
      };
    // A server of an earlier release has no route for operations.
    const needsSetup = error instanceof StatusError && (error.code === 501 || error.code === 404);
    return { obstacle: { problem: describeError(error), needsSetup } };
  } finally {
    timeout.cancel();
  }
}

function itemsOf({ volumes, dumps, images }: NodeWork): ItemResult[] {
  return [
    ...dumps.map((name) => ({ kind: "dump", name }) as const),
    ...volumes.map(({ volume, claim }) => ({ kind: "volume", name: volume, claim }) as const),
    ...images.map(({ image }) => ({ kind: "image", name: image }) as const),
  ];
}

class VolumeBackup {
  readonly #options: VolumeBackupOptions;
  readonly #plans: readonly VolumePlan[];
  readonly #backup: string;
  readonly #access: Repository;
  readonly #startedAt: string;
  readonly #items: ItemOutcome[] = [];
  #keyFile: Promise<void> | undefined;
  #writer: string | undefined;

  constructor(options: VolumeBackupOptions, plans: readonly VolumePlan[], backup: string, access: Repository) {
    this.#options = options;
    this.#plans = plans;
    this.#backup = backup;
    this.#access = access;
    this.#startedAt = rfc3339(options.clock.now());
  }

  async run(nodes: readonly NodeWork[]): Promise<VolumeBackupReport> {
    for (const plan of this.#plans) {
      const { volume: name, claim } = plan.job;
      if (plan.action === "fail") await this.#finish([{ kind: "volume", name, claim, problem: plan.problem }]);
      if (plan.action === "exclude" && backupStatusOf(plan.volume)?.lastAttempt.result !== "excluded")
        await this.#record(plan, "excluded");
    }
    for (const node of nodes) await this.#finish(await this.#runOn(node));
    return {
      items: this.#items,
      unsupported: this.#plans.flatMap(({ action, job }) => (action === "unsupported" ? (job.claim ?? []) : [])),
      repository: this.#writer === undefined ? undefined : { access: this.#access, node: this.#writer },
    };
  }

  async #runOn(node: NodeWork): Promise<ItemOutcome[]> {
    const { caller, destination, encryption, signal, onProgress } = this.#options;
    const expected = itemsOf(node);
    if (expected.length === 0)
      return node.obstacle?.needsSetup === false ? [{ kind: "node", name: node.name, ...node.obstacle }] : [];
    const obstacle = node.obstacle ?? (await this.#checkDirectory(node.name));
    if (obstacle !== undefined) return expected.map((item) => ({ ...item, ...obstacle }));
    const finished: ItemResult[] = [];
    try {
      // The key file comes first, so that no snapshot exists that the backup's key cannot open.
      this.#keyFile ??= writeKeyFile(destination, this.#backup, this.#access.password, encryption);
      await this.#keyFile;
      const request = {
        repository: this.#access,
        backup: this.#backup,
        volumes: [...node.volumes],
        images: node.images,
      };
      const results = await caller.call(node.name, backupOperation, request, {
        signal,
        onProgress(progress) {
          if ("finished" in progress) finished.push(progress.finished);
          onProgress?.(progress);
        },
      });
      this.#writer = node.name;
      return results;
    } catch (error) {
      signal.throwIfAborted();
      const left = expected.filter(({ kind, name }) => !finished.some((one) => one.kind === kind && one.name === name));
      return [...finished, ...left.map((item) => ({ ...item, problem: describeError(error) }))];
    }
  }

  async #checkDirectory(node: string): Promise<Obstacle | undefined> {
    const { to } = this.#access;
    if (!to.startsWith("/")) return undefined;
    const { found, obstacle } = await survey(this.#options, node, [], `${to}/${this.#backup}`);
    if (found?.hasFile !== false) return obstacle;
    const advice = "mount the same share at that path on every node, or back up to an S3 bucket";
    return {
      problem: `node ${node} does not see the directory ${to} that has the archive: ${advice}`,
      needsSetup: true,
    };
  }

  async #finish(items: readonly ItemOutcome[]): Promise<void> {
    for (const item of items) {
      this.#items.push(item);
      const plan = item.kind === "volume" ? this.#plans.find(({ job }) => job.volume === item.name) : undefined;
      if (plan === undefined) continue;
      const result = item.saved === undefined ? "failed" : item.problem === undefined ? "good" : "inconsistent";
      await this.#record(plan, result, item);
    }
  }

  async #record({ volume }: VolumePlan, result: VolumeBackupStatus["lastAttempt"]["result"], item?: ItemResult) {
    const { client } = this.#options;
    const { name, uid } = volume.metadata;
    const time = this.#startedAt;
    try {
      const current = await client.get(persistentVolumeKind, { name });
      if (current.metadata.uid !== uid) return;
      const saved = { time, to: this.#access.to, backup: this.#backup, bytes: item?.saved?.bytes ?? 0 };
      const status: VolumeBackupStatus = {
        version: 1,
        lastGood: result === "good" ? saved : backupStatusOf(current)?.lastGood,
        lastAttempt: { time, result, problem: item?.problem },
      };
      const patch = { metadata: { annotations: { [backupStatusAnnotation]: JSON.stringify(status) } } };
      await client.patch(persistentVolumeKind, { name }, "application/merge-patch+json", patch);
    } catch (error) {
      if (!isNotFound(error)) throw error;
    }
  }
}
