/** Paths on a node. They are absolute, and have no trailing slash. */

/** "/data/storage" for "/data/storage/pv-1", and "" for an entry of the root directory. */
export const parentOf = (path: string): string => path.slice(0, path.lastIndexOf("/"));
