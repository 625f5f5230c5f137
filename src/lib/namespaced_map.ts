/** Operations on maps whose keys are "NAMESPACE/...". */

/**
 * Shrinks the map to `limit` entries by repeatedly deleting the oldest entry of the largest namespace, so that one
 * namespace cannot evict the entries of other namespaces.
 */
export function evictFairly(entries: Map<string, unknown>, limit: number): void {
  if (entries.size <= limit) return;
  const groups = [...Map.groupBy(entries.keys(), (key) => key.split("/", 1)[0]).values()];
  while (entries.size > limit) {
    const largest = groups.reduce((longest, group) => (group.length > longest.length ? group : longest));
    entries.delete(largest.shift() ?? "");
  }
}

export function deleteNamespace(entries: Map<string, unknown>, namespace: string): void {
  for (const key of entries.keys()) if (key.startsWith(`${namespace}/`)) entries.delete(key);
}
