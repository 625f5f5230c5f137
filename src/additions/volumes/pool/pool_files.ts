/** Where a node keeps its pool. */

export interface PoolLocation {
  readonly dataDir: string;
  /** A directory on the owner's btrfs file system. Without it, the pool is an image in the data directory. */
  readonly poolPath?: string | undefined;
}

export const poolImageName = "pool.img";

export function poolFiles({ dataDir, poolPath }: PoolLocation) {
  return {
    root: poolPath ?? `${dataDir}/pool`,
    image: `${dataDir}/${poolImageName}`,
    expectedId: `${dataDir}/pool-id`,
  };
}
