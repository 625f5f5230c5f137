/**
 * The last step of `wherry drain`: waits while the cluster's leader moves replicated volumes off the drained node. Each
 * volume moves to its "standby", the node that has a copy of it. The "holder" is the node with the live data.
 */
import { sleep } from "../../env/clock.ts";
import { nodeKind } from "../../kinds/core/node.ts";
import { persistentVolumeKind } from "../../kinds/core/persistent_volume.ts";
import { isForbidden, isNotFound } from "../../kinds/meta/status_error.ts";
import { type ReplicaRecord, replicaRecordOf } from "../../kinds/storage/replicated.ts";
import { isNodeReady } from "../../wherry_api/node/node_ready.ts";
import type { Cli } from "../cli.ts";
import { connectVolumeCluster } from "./volume_cluster.ts";

const pollMs = 200;
/**
 * A volume that makes no progress for this long is considered stuck. A short timeout is enough, because the leader
 * starts each move as soon as it can.
 */
const stuckTimeoutMs = 15_000;
const movingStates: readonly string[] = ["Switching", "Promoting", "Copying"];

function whyStuck({ state, standby, reason, standbyObstacle }: ReplicaRecord): string {
  // "Protected" means that the standby has a complete copy, so the volume is ready to move.
  if (state !== "Protected") return `it is ${state}${reason ? `: ${reason}` : ""}`;
  return (
    standbyObstacle ?? `a pod still uses it, or its standby ${standby} is cordoned, is not ready or cannot run its pods`
  );
}

/**
 * Waits until the replicated volumes have moved off `node`, and returns an error message for each volume that has not.
 * A volume without a standby stays on the node, like a local volume.
 */
export async function waitForVolumeMoves(
  cli: Cli,
  node: string,
  volumesToSkip: readonly string[],
  remainingMs: () => number,
): Promise<string[]> {
  const { client, clock } = await connectVolumeCluster(cli);
  const { items } = await client.listAll(persistentVolumeKind).catch((error) => {
    // Ignore these errors, because a user does not need access to volumes to drain a node.
    if (isForbidden(error) || isNotFound(error)) return { items: [] };
    throw error;
  });
  const waitForMove = async (name: string): Promise<string[]> => {
    let lastProgressMs = clock.monotonicMs();
    let isAnnounced = false;
    for (;;) {
      const record = await client.get(persistentVolumeKind, { name }).then(replicaRecordOf, (error) => {
        if (!isNotFound(error)) throw error;
      });
      if (record === undefined) return [];
      if (record.holder !== node && record.state !== "Promoting") {
        await cli.print(`persistentvolume/${name} moved to ${record.holder}`);
        return [];
      }
      if (record.holder === node && record.standby === undefined) {
        await cli.warn(`Warning: volume ${name} stays on ${node}, because it has no standby`);
        return [];
      }
      if (!isAnnounced) await cli.print(`moving persistentvolume/${name}`);
      isAnnounced = true;
      const isReady = isNodeReady(await client.get(nodeKind, { name: record.holder }));
      if (isReady && movingStates.includes(record.state) && !record.reason) lastProgressMs = clock.monotonicMs();
      if (remainingMs() === 0 || clock.monotonicMs() - lastProgressMs > stuckTimeoutMs)
        return [`volume ${name} has not left ${node}: ${isReady ? whyStuck(record) : `${record.holder} is not ready`}`];
      await sleep(clock, pollMs);
    }
  };
  const volumesToMove = items.filter((volume) => {
    const record = replicaRecordOf(volume);
    if (volumesToSkip.includes(volume.metadata.name)) return false;
    return record?.holder === node || (record?.state === "Promoting" && record.promotion?.from === node);
  });
  return (await Promise.all(volumesToMove.map(({ metadata }) => waitForMove(metadata.name)))).flat();
}
