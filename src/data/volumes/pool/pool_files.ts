/** The paths of a node's pool, the btrfs file system that stores its replicated volumes. */

export interface PoolLocation {
  readonly dataDir: string;
  /**
   * A directory on a btrfs file system that the user provides. Without it, the pool is an image file in the data
   * directory.
   */
  readonly poolPath?: string | undefined;
}

export const poolImageName = "pool.img";

export function poolFiles({ dataDir, poolPath }: PoolLocation) {
  return {
    root: poolPath ?? `${dataDir}/pool`,
    image: `${dataDir}/${poolImageName}`,
    // This file holds a copy of the pool's ID. It is outside the pool, so that a missing or swapped pool can be
    // detected.
    expectedIdFile: `${dataDir}/pool-id`,
  };
}
