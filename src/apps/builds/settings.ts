/** A node's limits for builds, from the `--build-*` flags of `wherry up`. */
export interface BuildSettings {
  /** Undefined means half of the node's memory. */
  readonly memoryBytes: number | undefined;
  /** The time limit for one build. It includes the upload, but not the time in the queue. */
  readonly timeoutMs: number;
  /** The limit for the caches of all namespaces together. */
  readonly cacheBytes: number;
}
