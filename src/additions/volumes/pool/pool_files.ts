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
    // The file that stores the pool's ID outside the pool, so that a missing or swapped pool is detected.
    expectedIdFile: `${dataDir}/pool-id`,
  };
}
