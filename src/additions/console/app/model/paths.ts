/**
 * Builds an API path. `group` is a group version such as "apps/v1" or "v1". Omit `namespace` for all namespaces, or for
 * a cluster-scoped resource.
 */
export function pathOf(group: string, plural: string, namespace: string | undefined, name?: string): string {
  const start = group === "v1" ? "/api/v1" : `/apis/${group.split("/").map(encodeURIComponent).join("/")}`;
  const scope = namespace === undefined ? "" : `/namespaces/${encodeURIComponent(namespace)}`;
  return `${start}${scope}/${encodeURIComponent(plural)}${name === undefined ? "" : `/${encodeURIComponent(name)}`}`;
}

export const withQuery = (path: string, query: string) => `${path}${path.includes("?") ? "&" : "?"}${query}`;

/** Reads from this server's copy of the store, which also works without a quorum. */
export const withoutQuorum = (path: string) => withQuery(path, "resourceVersion=0");
