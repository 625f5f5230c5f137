/** The node RPC that measures the disk usage of volumes. */
import { z } from "zod";
import type { Operation, OperationHandlers } from "../../../cluster/rpc/operation.ts";
import type { DiskStats } from "../../../node/metrics/disk_stats.ts";
import type { Pool } from "../pool/pool.ts";

const Request = z.object({
  /** The volumes to measure. A volume without a path is a replicated volume, stored in the node's btrfs pool. */
  volumes: z.array(
    z.object({
      name: z.string(),
      path: z.string().startsWith("/").optional(),
      excludes: z.array(z.string()).optional(),
    }),
  ),
  /** Stops measuring a path at this size, and applies `excludes`. */
  upToBytes: z.number().optional(),
});

/** Returns the used bytes by volume name. A volume whose data is missing is left out. */
export const volumeSizesOperation: Operation<z.infer<typeof Request>, Record<string, number>> = {
  name: "volume-sizes",
  allowed: "admins",
  request: Request,
  result: z.record(z.string(), z.number()),
};

export function serveVolumeSizes(
  handlers: OperationHandlers,
  diskStats: Pick<DiskStats, "usedBytes" | "sizeUpTo">,
  pool: Pick<Pool, "hasData" | "usage"> | undefined,
): void {
  handlers.handle(volumeSizesOperation, async ({ volumes, upToBytes }) => {
    if (upToBytes !== undefined) {
      const measured = await Promise.all(
        volumes.map(({ path = "", excludes = [] }) => diskStats.sizeUpTo(path, upToBytes, excludes)),
      );
      return Object.fromEntries(
        volumes.flatMap(({ name }, index) => (measured[index] === undefined ? [] : [[name, measured[index]]])),
      );
    }
    const usedBytesByPath = await diskStats.usedBytes(volumes.flatMap(({ path }) => path ?? []));
    const sizes: Record<string, number> = {};
    for (const { name, path } of volumes) {
      const isInPool = path === undefined && pool !== undefined && (await pool.hasData(name));
      const bytes = isInPool ? (await pool.usage(name)).usedBytes : usedBytesByPath.get(path ?? "");
      if (bytes !== undefined) sizes[name] = bytes;
    }
    return sizes;
  });
}
