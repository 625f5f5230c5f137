/** Lists every node's copies of the replicated volumes, including old data that was preserved after a failover. */
import { abortAfter } from "../../../env/clock.ts";
import { describeError } from "../../../env/log.ts";
import { nodeKind } from "../../../kinds/core/node.ts";
import type { VolumeCluster } from "../cluster.ts";
import { readCopyStatus } from "./copy_status.ts";
import { listPoolVolumesOperation } from "./operations.ts";

export interface CopyRow {
  readonly volume: string;
  readonly node: string;
  /** "data" is the writable volume, "copy" is a standby node's replica, and "kept" is a snapshot of replaced data. */
  readonly kind: "data" | "copy" | "kept";
  /** The volume's epoch as recorded on this node. The epoch increases whenever the volume moves to another node. */
  readonly epoch?: number | undefined;
  readonly snapshot?: string | undefined;
  readonly ageMs?: number | undefined;
  /** The path on the node at which the replaced data can be read. */
  readonly path?: string | undefined;
  /**
   * Why outdated data could not be converted to a snapshot. After a volume moves, its previous node normally preserves
   * the old data as a snapshot. If that fails, the data is "stranded" at `path`.
   */
  readonly problem?: string | undefined;
}

const timeoutMs = 5000;

export async function listCopies(
  cluster: VolumeCluster,
  onlyVolume: string | undefined,
): Promise<{ readonly copies: CopyRow[]; readonly unreachable: ReadonlyMap<string, string> }> {
  const { client, nodeRpc, clock } = cluster;
  const unreachable = new Map<string, string>();
  const volumesOn = async (node: string) => {
    if (onlyVolume !== undefined) return [onlyVolume];
    const timeout = abortAfter(clock, timeoutMs);
    return nodeRpc.call(node, listPoolVolumesOperation, {}, { signal: timeout.signal }).finally(() => timeout.cancel());
  };
  const rowsOn = async (node: string) => {
    const rows: CopyRow[] = [];
    try {
      for (const volume of await volumesOn(node)) {
        const { hasData, epoch, copies, ageMs, kept, stranded } = await readCopyStatus(cluster, node, volume);
        const snapshot = copies.at(-1)?.name;
        if (hasData) rows.push({ volume, node, kind: "data", epoch, path: stranded?.path, problem: stranded?.reason });
        else if (snapshot !== undefined) rows.push({ volume, node, kind: "copy", epoch, snapshot, ageMs });
        for (const { name, path, createdAtMs } of kept)
          rows.push({ volume, node, kind: "kept", snapshot: name, ageMs: clock.now() - createdAtMs, path });
      }
    } catch (error) {
      unreachable.set(node, describeError(error));
    }
    return rows;
  };
  const { items } = await client.list(nodeKind);
  const rows = await Promise.all(items.map(({ metadata }) => rowsOn(metadata.name)));
  return { copies: rows.flat().sort((a, b) => a.volume.localeCompare(b.volume)), unreachable };
}

/** Returns the newest data that a former holder has kept, if there is any. */
export const keptByLastFailover = (copies: readonly CopyRow[]): CopyRow[] =>
  copies
    .filter(({ kind, snapshot }) => kind === "kept" && snapshot?.startsWith("kept-epoch"))
    .sort((a, b) => (a.ageMs ?? 0) - (b.ageMs ?? 0))
    .slice(0, 1);
