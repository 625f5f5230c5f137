/** The limits of the files that a deploy reads, and of what a release stores. */

export const limits = {
  files: 5000,
  treeBytes: 16 << 20,
  objects: 500,
  /** The total size of all objects as JSON, after aliases and variables are expanded. */
  objectBytes: 4 << 20,
  depth: 100,
} as const;
