/** Paths in a container. The root is "". */

export const parentOf = (path: string): string => path.slice(0, path.lastIndexOf("/"));

/** For /a/b/c: "", /a and /a/b. */
export const ancestorsOf = (path: string): string[] =>
  [...path.matchAll(/\//g)].map(({ index }) => path.slice(0, index));
