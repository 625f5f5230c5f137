/** What the commands that restore data ask of the nodes about logs. */
import { nodeOfVolume } from "../../../../cluster/inventory/volume_items.ts";
import { describeError } from "../../../../env/log.ts";
import { persistentVolumeKind } from "../../../../kinds/core/persistent_volume.ts";
import { ignoreNotFound, StatusError } from "../../../../kinds/meta/status_error.ts";
import type { Replayed } from "../../../../wherry_api/storage/continuous_backup.ts";
import { BackupError } from "../../../backup/backup_error.ts";
import type { VolumeCluster } from "../../cluster.ts";
import type { Repository } from "../../repository/repository.ts";
import { readyNodes } from "../../restore/group_node.ts";
import { type Log, type Replay, walListOperation } from "../operations.ts";
import { type Base, later } from "../periods.ts";
import { reportDamagedSegments } from "../state_object.ts";
import type { Recovery, Until } from "./choose.ts";
import { replayError, secondBefore } from "./failure.ts";

/** Lists the series of the bases. If the log is not to be replayed, one that cannot be listed counts as absent. */
export async function readRecovery(
  bases: readonly Base[],
  until: Until,
  nowMs: number,
  list: (base: Base) => Promise<Log>,
): Promise<Recovery> {
  const logs = new Map<string, Log>();
  for (const base of new Map(bases.map((one) => [one.wal.series, one])).values())
    try {
      logs.set(base.wal.series, await list(base));
    } catch (cause) {
      if (until === "backup") continue;
      throw new BackupError(
        `the log of ${base.wal.database} cannot be read, so nothing was restored: ${describeError(cause)}. To restore without it, use a backup by its name`,
        { cause },
      );
    }
  return { until, logs, nowMs };
}

/** Asks the volume's present node if it can, because only that one can flush. */
export const listOnNode = (cluster: VolumeCluster, repository: Repository) => async (base: Base) => {
  const ready = await readyNodes(cluster);
  const { volume: name, node: savedOn } = base.entry;
  const volume = name && (await cluster.client.get(persistentVolumeKind, { name }).catch(ignoreNotFound));
  const node = ready.find((one) => one === ((volume && nodeOfVolume(volume)) || savedOn)) ?? ready[0];
  return cluster.nodeRpc.call(node, walListOperation, { repository, series: base.wal.series });
};

/** Discards the stage and throws, unless the log was replayed as far as asked. Tells the leader about damage. */
export async function requireReplayed(
  { client }: Pick<VolumeCluster, "client">,
  replay: Replay | undefined,
  { replayed }: { readonly replayed?: Replayed | undefined },
  node: string,
  discard: () => Promise<unknown>,
): Promise<void> {
  if (replay === undefined) return;
  const fail = async (error: StatusError): Promise<never> => {
    await discard().catch(() => undefined);
    throw error;
  };
  if (replayed === undefined)
    return fail(new StatusError(500, "InternalError", `node ${node} has not replayed the log`));
  const { problem, damagedSegment: name = "", time } = replayed;
  if (problem === undefined) return;
  const { series, capturedAt } = replay.wal;
  const logEnd = later(capturedAt, secondBefore(time));
  await reportDamagedSegments(client, [{ series, name, logEnd }]).catch(() => undefined);
  if (!replay.stopsAtDamage)
    await fail(replayError(replay, `${problem}. To recover what precedes it, use --at ${logEnd}`));
}
