/** Helpers for paths on a node. All paths are absolute and have no trailing slash. */

/**
 * Returns the parent directory: "/data/storage" for "/data/storage/pv-1", and "" for an entry of the root directory.
 */
export const parentOf = (path: string): string => path.slice(0, path.lastIndexOf("/"));
