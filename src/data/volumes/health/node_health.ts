/**
 * A node's report on whether it can back up and replicate volumes. `wherry doctor`, `wherry status` and alerts request
 * it. The "pool" is the node's btrfs file system for replicated volumes.
 */
import { z } from "zod";
import { nodeOfVolume } from "../../../cluster/inventory/volume_items.ts";
import type { NodeRpcClient, Operation, OperationHandlers } from "../../../cluster/rpc/operation.ts";
import { abortAfter, type Clock } from "../../../env/clock.ts";
import { describeError } from "../../../env/log.ts";
import type { PersistentVolume } from "../../../kinds/core/persistent_volume.ts";
import type { Observed } from "../../../kinds/kind.ts";
import { isReplicated } from "../../../kinds/storage/replicated.ts";
import { type NonHolderCopy, readNonHolderCopies } from "../listing/replication_lag.ts";
import { type Pool, PoolError, snapshotPrefixes } from "../pool/pool.ts";
import { isVolumeNearlyFull } from "../pool/quota.ts";
import { keptInSync } from "../replication/kept_expiry.ts";
import type { Restic } from "../repository/restic.ts";

const NodeHealth = z.object({
  resticProblem: z.string().optional(),
  /** The pool's total and free space. Absent if the node never had a pool, or if `poolProblem` is set. */
  poolSpace: z.object({ totalBytes: z.number(), freeBytes: z.number() }).optional(),
  poolProblem: z.object({ isFull: z.boolean(), message: z.string() }).optional(),
  /**
   * The corrupt files that the last btrfs scrub found. `part` is "data" for the writable volume, or "copy" for a
   * replica.
   */
  poolDamage: z
    .object({ volumes: z.array(z.object({ volume: z.string(), part: z.string(), file: z.string() })).readonly() })
    .optional(),
  /** The volumes that have almost reached their size limit. */
  nearlyFull: z.array(z.object({ name: z.string(), sizeBytes: z.number(), usedBytes: z.number() })).optional(),
  /**
   * Snapshots that preserve a volume's old data after a failover, a rollback or a restore. `isUnchanged` is set if a
   * former holder's data has no lost writes: it equals the copy that was promoted. `wasInSync` is set if no
   * response had confirmed its lost writes, so that it expires.
   */
  kept: z.array(
    z.object({
      volume: z.string(),
      snapshot: z.string(),
      isUnchanged: z.boolean().optional(),
      wasInSync: z.boolean().optional(),
    }),
  ),
});
type NodeHealth = z.infer<typeof NodeHealth>;

const healthOperation: Operation<object, NodeHealth> = {
  name: "health",
  allowed: "admins",
  request: z.object({}),
  result: NodeHealth,
};

const timeoutMs = 3000;
/**
 * How long a successful restic check is cached. The alert loop requests this report every 30 s, and should not start
 * restic each time.
 */
const resticRecheckMs = 10 * 60_000;

interface HealthSources {
  readonly clock: Clock;
  readonly pool: Pick<
    Pool,
    "isInitialized" | "ensureHeadroom" | "budget" | "damage" | "volumes" | "snapshots" | "readNote"
  >;
  readonly restic: Pick<Restic, "version"> | undefined;
}

export function serveNodeHealth(handlers: OperationHandlers, { clock, pool, restic }: HealthSources): void {
  let resticSucceededAtMs = Number.NEGATIVE_INFINITY;
  const resticProblem = async () => {
    if (restic === undefined || clock.monotonicMs() - resticSucceededAtMs < resticRecheckMs) return undefined;
    const problem = await restic.version().then(() => undefined, describeError);
    if (problem === undefined) resticSucceededAtMs = clock.monotonicMs();
    return problem;
  };
  handlers.handle(healthOperation, async () => ({ resticProblem: await resticProblem(), ...(await poolHealth(pool)) }));
}

async function poolHealth(pool: HealthSources["pool"]): Promise<NodeHealth> {
  const keptSnapshots: NodeHealth["kept"] = [];
  if (!(await pool.isInitialized())) return { kept: keptSnapshots };
  const report: NodeHealth = { kept: keptSnapshots };
  try {
    for (const volume of await pool.volumes())
      for (const { name } of await pool.snapshots(volume)) {
        if (!name.startsWith(snapshotPrefixes.kept)) continue;
        const isUnchanged = (await pool.readNote(volume, "unchanged")).split("\n").includes(name);
        const wasInSync = (await keptInSync(pool, volume)).has(name);
        keptSnapshots.push({
          volume,
          snapshot: name,
          ...(isUnchanged && { isUnchanged }),
          ...(wasInSync && { wasInSync }),
        });
      }
    report.poolDamage = await pool.damage();
    report.nearlyFull = (await pool.budget()).volumes.filter(isVolumeNearlyFull);
    // The pool's image file grows on demand, so let it grow before reporting its free space.
    return { ...report, poolSpace: await pool.ensureHeadroom() };
  } catch (error) {
    const isFull = error instanceof PoolError && error.code === "NoSpace";
    return { ...report, poolProblem: { isFull, message: describeError(error) } };
  }
}

/**
 * Requests the health report from each ready node that may have volume data. `copies` describes the node's replicas of
 * other nodes' volumes. Never throws. A node is omitted if it does not respond in time, or if the user lacks permission
 * to query it.
 */
export async function readNodeHealth(
  { nodeRpc, clock }: { readonly nodeRpc: NodeRpcClient; readonly clock: Clock },
  readyNodes: readonly string[],
  volumes: readonly Observed<PersistentVolume>[],
): Promise<(NodeHealth & { readonly node: string; readonly copies?: NonHolderCopy[] | undefined })[]> {
  const nodesWithVolumes = new Set(volumes.map(nodeOfVolume));
  // If any volume is replicated, query every ready node, because a volume's previous node may still have its data.
  const nodes = volumes.some(isReplicated) ? readyNodes : readyNodes.filter((node) => nodesWithVolumes.has(node));
  const { signal, cancel } = abortAfter(clock, timeoutMs);
  const results = await Promise.allSettled(
    nodes.map(async (node) => {
      const copies = readNonHolderCopies({ nodeRpc, clock }, node, readyNodes, volumes);
      return { node, ...(await nodeRpc.call(node, healthOperation, {}, { signal })), copies: await copies };
    }),
  );
  cancel();
  return results.flatMap((result) => (result.status === "fulfilled" ? [result.value] : []));
}
