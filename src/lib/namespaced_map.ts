/** Operations on maps whose keys are "NAMESPACE/...". */

/**
 * Shrinks the map to `limit` entries. It deletes the first entries of the namespace that
 * has the most, so that one namespace cannot push out the entries of the others.
 */
export function evictFairly(entries: Map<string, unknown>, limit: number): void {
  if (entries.size <= limit) return;
  const groups = [...Map.groupBy(entries.keys(), (key) => key.split("/", 1)[0]).values()];
  while (entries.size > limit) {
    const largest = groups.reduce((most, group) => (group.length > most.length ? group : most));
    entries.delete(largest.shift() ?? "");
  }
}

export function deleteNamespace(entries: Map<string, unknown>, namespace: string): void {
  for (const key of entries.keys()) if (key.startsWith(`${namespace}/`)) entries.delete(key);
}
