/**
 * Builds an API path. The first argument is an apiVersion, such as "apps/v1" or "v1". Omit `namespace` for all
 * namespaces, or for a cluster-scoped resource.
 */
export function pathOf(apiVersion: string, plural: string, namespace: string | undefined, name?: string): string {
  const apiPrefix =
    apiVersion === "v1" ? "/api/v1" : `/apis/${apiVersion.split("/").map(encodeURIComponent).join("/")}`;
  const scope = namespace === undefined ? "" : `/namespaces/${encodeURIComponent(namespace)}`;
  return `${apiPrefix}${scope}/${encodeURIComponent(plural)}${name === undefined ? "" : `/${encodeURIComponent(name)}`}`;
}

export const withQuery = (path: string, query: string) => `${path}${path.includes("?") ? "&" : "?"}${query}`;

/**
 * Adds `resourceVersion=0` to the path. The server then reads its local copy of the store, which works even without
 * quorum.
 */
export const withStaleRead = (path: string) => withQuery(path, "resourceVersion=0");
