/**
 * Takes snapshots of several volumes at one instant. btrfs can snapshot only one subvolume at a time, so the containers
 * that use the volumes are paused meanwhile.
 */
import type { Clock } from "../../../env/clock.ts";
import type { ContainerRuntime } from "../../../node/container/runtime.ts";
import type { PodFiles } from "../../../node/host.ts";
import { markersDir } from "../../../node/volumes/local_storage.ts";
import type { Freezer } from "../backup/freezer.ts";
import type { Pool, Snapshot } from "../pool/pool.ts";

export interface GroupSnapshotDependencies {
  readonly pool: Pool;
  readonly runtime: Pick<ContainerRuntime, "list">;
  readonly freezer: Pick<Freezer, "whileFrozen"> | undefined;
  readonly files: Pick<PodFiles, "list">;
  /** The kubelet's directory of pods. */
  readonly podsDir: string;
  /**
   * Whether the pod is fenced: its cgroup was frozen because the node's lease on the volume expired. If all pods are
   * fenced, their containers are not paused for the snapshots. On cgroups v1, Docker would be unable to unpause them
   * afterwards.
   */
  readonly isFenced?: (podUid: string) => boolean;
}

export interface SnapshotSpec {
  readonly volume: string;
  readonly name: string;
}

const freezeLimitMs = 10_000;

/**
 * Takes the requested snapshots and returns them in the same order. On failure, deletes any snapshots that it took, and
 * throws.
 */
export async function takeGroupSnapshot(
  dependencies: GroupSnapshotDependencies,
  specs: readonly SnapshotSpec[],
): Promise<Snapshot[]> {
  const { pool, freezer } = dependencies;
  const taken: SnapshotSpec[] = [];
  const take = async ({ volume, name }: SnapshotSpec) => {
    const snapshot = await pool.snapshot(volume, name);
    taken.push({ volume, name });
    return snapshot;
  };
  const takeAll = async () => {
    // Take the snapshots concurrently, so that they can share a btrfs transaction.
    const snapshots = specs.map(take);
    await Promise.allSettled(snapshots);
    return Promise.all(snapshots);
  };
  if (specs.length <= 1) return takeAll();
  try {
    await pool.sync();
    const containersBefore = await containersOf(dependencies, specs).catch(() => undefined);
    // If pausing is unnecessary or impossible, take the snapshots directly, and then verify that nothing was written.
    if (containersBefore === undefined || containersBefore.areAllStoppedOrFenced || freezer === undefined) {
      const snapshots = await takeAll();
      for (const { volume, name } of specs)
        if (await pool.hasChangedSince(volume, name)) throw new Error(`volume ${volume} changed during the snapshots`);
      return snapshots;
    }
    const snapshots = await freezer.whileFrozen(containersBefore.running, freezeLimitMs, takeAll);
    if ((await containersOf(dependencies, specs)).started.some((id) => !containersBefore.started.includes(id)))
      throw new Error("a container started during the snapshots");
    return snapshots;
  } catch (error) {
    for (const { volume, name } of taken) await pool.deleteSnapshot(volume, name);
    throw error;
  }
}

/** Like `takeGroupSnapshot`, but also returns the time for which the containers were paused. */
export async function takeTimedSnapshot(
  { freezer, ...dependencies }: GroupSnapshotDependencies,
  clock: Clock,
  specs: readonly SnapshotSpec[],
): Promise<{ snapshots: Snapshot[]; pausedMs: number }> {
  let pausedAtMs: number | undefined;
  const timedFreezer: typeof freezer = freezer && {
    whileFrozen: (ids, limitMs, work) =>
      freezer.whileFrozen(ids, limitMs, () => {
        pausedAtMs = clock.monotonicMs();
        return work();
      }),
  };
  const snapshots = await takeGroupSnapshot({ ...dependencies, freezer: timedFreezer }, specs);
  return { snapshots, pausedMs: pausedAtMs === undefined ? 0 : clock.monotonicMs() - pausedAtMs };
}

/**
 * Returns the containers that use the volumes. It reads the kubelet's per-pod marker files instead of the API, so that
 * it also finds the containers of force-deleted pods.
 */
async function containersOf(
  { runtime, files, podsDir, isFenced }: GroupSnapshotDependencies,
  specs: readonly SnapshotSpec[],
) {
  const { containers: allContainers } = await runtime.list();
  const podUids = new Set<string>();
  for (const uid of new Set(allContainers.map(({ pod }) => pod.uid))) {
    const usedVolumes = await files.list(markersDir(`${podsDir}/${uid}`));
    if (specs.some(({ volume }) => usedVolumes.includes(volume))) podUids.add(uid);
  }
  const started = allContainers.filter(({ pod, state }) => podUids.has(pod.uid) && state !== "created");
  const running = started.filter(({ state }) => state === "running");
  return {
    started: started.map(({ id }) => id),
    running: running.map(({ id }) => id),
    areAllStoppedOrFenced: running.every(({ pod }) => isFenced?.(pod.uid)),
  };
}
