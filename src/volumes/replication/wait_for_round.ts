/** Waits until a group's standby has everything that its volumes contain now. */
import { sleep } from "../../env/clock.ts";
import { describeError } from "../../env/log.ts";
import { persistentVolumeKind } from "../../kinds/core/persistent_volume.ts";
import { replicaRecordOf } from "../../kinds/storage/replicated.ts";
import type { VolumeCluster } from "../operations/cluster.ts";
import { readGroupStatus } from "./copy_status.ts";
import { startRound } from "./operations.ts";
import { newestRound } from "./rounds.ts";

const pollMs = 250;

/**
 * Resolves to undefined once the standby has a round that began after this call, or if there is no standby. Otherwise
 * it resolves to the reason. A group is not copied while one of its volumes is held, so release the holds first.
 */
export async function waitForRound(
  cluster: Pick<VolumeCluster, "client" | "caller" | "clock">,
  volumes: readonly string[],
  timeoutMs = 60_000,
): Promise<string | undefined> {
  const { client, caller, clock } = cluster;
  const startedMs = clock.monotonicMs();
  const [volume = ""] = volumes;
  for (let attempt = 0; ; attempt++) {
    const record = replicaRecordOf(await client.get(persistentVolumeKind, { name: volume }));
    if (record?.standby === undefined) return undefined;
    const { holder, standby, state, reason } = record;
    // If this fails, as on an earlier release, the next regular round serves as well.
    if (attempt === 0) await caller.call(holder, startRound, { volume }).catch(() => undefined);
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
