/**
 * Waits until the current contents of a group of replicated volumes have been copied to the standby node. A group is
 * copied in rounds. Each round consists of one snapshot per volume, all taken at the same instant.
 */
import { sleep } from "../../../env/clock.ts";
import { describeError } from "../../../env/log.ts";
import { persistentVolumeKind } from "../../../kinds/core/persistent_volume.ts";
import { ignoreNotFound, StatusError } from "../../../kinds/meta/status_error.ts";
import { replicaRecordOf } from "../../../kinds/storage/replicated.ts";
import type { VolumeCluster } from "../cluster.ts";
import { readGroupStatus } from "./copy_status.ts";
import { startRoundOperation } from "./operations.ts";
import { newestRound } from "./rounds.ts";

const pollMs = 250;

/**
 * Waits until the standby has a round that was taken after this call. Returns undefined on success or if there is no
 * standby. Otherwise returns the reason for the failure.
 *
 * If the caller has locked the volumes for a restore or rollback (with the hold annotation), it must unlock them first.
 * A group is not copied while any of its volumes is locked.
 */
export async function waitForReplicationRound(
  cluster: Pick<VolumeCluster, "client" | "nodeRpc" | "clock">,
  volumes: readonly string[],
  timeoutMs = 60_000,
): Promise<string | undefined> {
  const { client, nodeRpc, clock } = cluster;
  const startedMs = clock.monotonicMs();
  const [volume = ""] = volumes;
  for (let attempt = 0; ; attempt++) {
    const record = replicaRecordOf(await client.get(persistentVolumeKind, { name: volume }));
    if (record?.standby === undefined) return undefined;
    const { holder, standby, state, reason } = record;
    // Ask the node that serves the volumes (`holder`) to send a round now. A failure is harmless, because the node also
    // sends rounds periodically.
    if (attempt === 0) await nodeRpc.call(holder, startRoundOperation, { volume }).catch(() => undefined);
    const elapsedMs = clock.monotonicMs() - startedMs;
    let problem = reason ?? `the volume is ${state}, and the copy is still in progress`;
    try {
      const round = newestRound(await readGroupStatus(cluster, standby, volumes));
      if (round !== undefined && round.ageMs <= elapsedMs) return undefined;
    } catch (error) {
      problem = describeError(error);
    }
    if (elapsedMs >= timeoutMs) return `node ${standby} has no new copy after ${timeoutMs / 1000} s: ${problem}`;
    await sleep(clock, pollMs);
  }
}

export interface ReplacedVolume {
  readonly volumeName: string;
  /** The node that served the volume when its data was replaced. */
  readonly holder: string | undefined;
}

/**
 * Waits until the standby has the data that a restore or rollback has just written. Until then, a failover would bring
 * the old data back. `operation` is the name to use in messages.
 *
 * Throws if a failover has already happened. Otherwise behaves like `waitForReplicationRound`, so the caller must
 * unlock the volumes first.
 */
export async function waitForReplacedDataOnStandby(
  cluster: Pick<VolumeCluster, "client" | "nodeRpc" | "clock">,
  operation: string,
  { volumeName, holder }: ReplacedVolume,
): Promise<string | undefined> {
  const readRecord = (name: string) =>
    cluster.client.get(persistentVolumeKind, { name }).then(replicaRecordOf, ignoreNotFound);
  const record = await readRecord(volumeName);
  if (record === undefined) return undefined;
  const names = [volumeName];
  for (const name of record.group ?? [])
    if (name !== volumeName && (await readRecord(name))?.holder === record.holder) names.push(name);
  const copyProblem = await waitForReplicationRound(cluster, names);
  const latestRecord = (await readRecord(volumeName)) ?? record;
  if (latestRecord.holder === holder || latestRecord.promotion?.kind === "switchover") return copyProblem;
  const message = `node ${latestRecord.holder} took over during the ${operation}, and may have the data from before it: check the data`;
  throw new StatusError(409, "Conflict", message);
}

/** Calls `waitForReplacedDataOnStandby` for several volumes, and returns the warnings to show to the user. */
export async function waitForReplacedVolumesOnStandbys(
  cluster: Pick<VolumeCluster, "client" | "nodeRpc" | "clock">,
  operation: string,
  volumes: readonly ReplacedVolume[],
): Promise<string[]> {
  const results = await Promise.all(volumes.map((volume) => waitForReplacedDataOnStandby(cluster, operation, volume)));
  return [...new Set(results)].flatMap((copyProblem) =>
    copyProblem === undefined
      ? []
      : `Warning: a failover would undo the ${operation} until the standby has the result: ${copyProblem}`,
  );
}
