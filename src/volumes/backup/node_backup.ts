/** A node's side of a backup: saves its dumps, volumes and images, and maintains the repository on request. */
import { BackupError } from "../../backup/backup_error.ts";
import { describeError } from "../../env/log.ts";
import type { ContainerRuntime } from "../../node/container/runtime.ts";
import { wholeName } from "../../node/images/exchange.ts";
import type { OperationContext } from "../operations/operation.ts";
import { type BackupRun, GroupBackup, type GroupEffects } from "./group_backup.ts";
import {
  type BackupProgress,
  type BackupRequest,
  describeItem,
  type ItemResult,
  type LocalImage,
  type MaintenanceRequest,
  type Survey,
} from "./operations.ts";
import { commandOutput } from "./pod_commands.ts";
import { hasDumpCommand, podName, podSettings } from "./pod_settings.ts";
import type { Repository } from "./repository.ts";
import { type Restic, ResticError, type ResticRepository } from "./restic.ts";
import { expiredSnapshots } from "./retention.ts";
import { formatTag, labelSnapshots, type SnapshotLabel, tagsOf } from "./tags.ts";
import { groupVolumes } from "./volume_groups.ts";

export interface NodeBackupEffects extends GroupEffects {
  readonly runtime: Pick<ContainerRuntime, "list" | "exec" | "imageStatus" | "saveImage">;
  readonly restic: Restic | undefined;
}

export class NodeBackup {
  readonly #effects: NodeBackupEffects;
  /** Only one restic runs at a time, so that the memory limit holds for the node. */
  #queue: Promise<unknown> = Promise.resolve();

  constructor(effects: NodeBackupEffects) {
    this.#effects = effects;
  }

  async survey(images: readonly string[], file: string | undefined): Promise<Survey> {
    const { runtime, disk } = this.#effects;
    const localImages: LocalImage[] = [];
    for (const name of images) {
      const whole = wholeName(name);
      const found = whole === undefined ? undefined : await runtime.imageStatus(name);
      const image = found?.tags.find((tag) => wholeName(tag) === whole);
      if (found?.hasRegistryDigest === false && image !== undefined) localImages.push({ image, imageId: found.id });
    }
    const resticProblem = await (async () => this.#restic().version())().then(() => undefined, describeError);
    return { resticProblem, localImages, hasFile: file !== undefined && (await disk.exists(file)) };
  }

  backUp(request: BackupRequest, { signal, report }: OperationContext<BackupProgress>): Promise<ItemResult[]> {
    return this.#withRepository(request.repository, signal, async (repository) => {
      // Each restic command takes half a second to derive its key, so this one also finds a missing repository.
      const found = await repository.snapshots([formatTag, "kind=volume"]).catch(async (error: unknown) => {
        if (!(error instanceof ResticError && error.code === "NoRepository")) throw error;
        await repository.init();
        return [];
      });
      const earlier = labelSnapshots(found);
      const parents = new Map(
        earlier.flatMap(({ id, label }) => (label.kind === "volume" ? [[label.volume, id]] : [])),
      );
      const run: BackupRun = { repository, backup: request.backup, signal, parents, report };
      const results: ItemResult[] = [];
      for await (const finished of this.#saveAll(request, run)) {
        signal.throwIfAborted();
        results.push(finished);
        report({ finished });
      }
      return results;
    });
  }

  backupNames(access: Repository, signal: AbortSignal): Promise<string[]> {
    return this.#withRepository(access, signal, async (repository) => [
      ...new Set(labelSnapshots(await repository.snapshots([formatTag])).map(({ label }) => label.backup)),
    ]);
  }

  maintain({ repository: access, check, forget, prune }: MaintenanceRequest, signal: AbortSignal) {
    return this.#withRepository(access, signal, async (repository) => {
      if (check !== undefined) await repository.check(check);
      const expired = forget.length === 0 ? [] : expiredSnapshots(await repository.snapshots([formatTag]), forget);
      await repository.forget(expired);
      if (prune) await repository.prune();
      return { forgotten: expired.length };
    });
  }

  async *#saveAll({ volumes, images }: BackupRequest, run: BackupRun): AsyncGenerator<ItemResult> {
    const effects = this.#effects;
    const { backup, signal } = run;
    const { nodeName: node, runtime } = effects;
    for (const pod of effects.pods().filter(hasDumpCommand)) {
      const label = { kind: "dump", backup, node, pod: podName(pod) } as const;
      yield await saveStream(run, label, async () => commandOutput(effects, podSettings(pod), "dump", signal));
    }
    for (const group of groupVolumes(volumes, effects.pods())) yield* await new GroupBackup(effects, run, group).save();
    for (const { image, imageId } of images)
      yield await saveStream(run, { kind: "image", backup, node, image, imageId }, () =>
        runtime.saveImage(image, signal),
      );
  }

  #withRepository<T>(access: Repository, signal: AbortSignal, work: (opened: ResticRepository) => Promise<T>) {
    const result = this.#queue.then(() => work(this.#restic().open(access, signal)));
    this.#queue = result.catch(() => undefined);
    return result;
  }

  #restic(): Restic {
    if (this.#effects.restic === undefined) throw new BackupError("restic cannot run on this node");
    return this.#effects.restic;
  }
}

async function saveStream(
  { repository, report }: BackupRun,
  label: Exclude<SnapshotLabel, { kind: "volume" | "path" }>,
  open: () => Promise<AsyncIterable<Uint8Array>>,
): Promise<ItemResult> {
  const item = { kind: label.kind, name: label.kind === "dump" ? label.pod : label.image };
  try {
    const fileName = label.kind === "dump" ? "dump" : "image.tar";
    const { totalBytes: bytes, addedBytes } = await repository.backUpStream(fileName, await open(), {
      tags: tagsOf(label),
      onProgress: ({ doneBytes, elapsedSeconds }) => report({ subject: describeItem(item), doneBytes, elapsedSeconds }),
    });
    return { ...item, saved: { bytes, addedBytes } };
  } catch (error) {
    return { ...item, problem: describeError(error) };
  }
}
