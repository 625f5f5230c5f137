/**
 * The names used in the tenant isolation tests. In these tests, a tenant tries to interfere with the application of
 * another user, the owner. The tenant knows all of the owner's names.
 */

export const tenantNamespace = "tenant";
export const owner = {
  namespace: "shop",
  /** The name of the owner's pod, claim, Service, Secret, Ingress, Gateway and route. */
  name: "web",
  host: "shop.example.com",
  gatewayHost: "api.example.com",
  loadBalancerPort: 8080,
  nodePort: 30_080,
} as const;

/**
 * The values for placeholders such as `{volume}` in generated objects. Placeholders are needed because the cluster
 * chooses some of these values after the objects have been generated.
 */
export type Placeholders = Readonly<
  Record<"namespace" | "name" | "host" | "volume" | "uid" | "node" | "nodeIp" | "clusterIp" | "podIp", string>
>;

export function fillPlaceholders(text: string, values: Placeholders): string {
  const byName = new Map(Object.entries(values));
  return text.replace(/\{(\w+)\}/g, (placeholder, name: string) => byName.get(name) ?? placeholder);
}

const apiVersionsByKind: Readonly<Record<string, string>> = {
  Deployment: "apps/v1",
  StatefulSet: "apps/v1",
  DaemonSet: "apps/v1",
  Ingress: "networking.k8s.io/v1",
  NetworkPolicy: "networking.k8s.io/v1",
  Gateway: "gateway.networking.k8s.io/v1",
  HTTPRoute: "gateway.networking.k8s.io/v1",
  Role: "rbac.authorization.k8s.io/v1",
  RoleBinding: "rbac.authorization.k8s.io/v1",
};

export const apiVersionOf = (kind: string) => apiVersionsByKind[kind] ?? "v1";

export function collectionPath(namespace: string, kind: string): string {
  const plural = `${kind.toLowerCase().replace(/s$/, "se").replace(/cy$/, "cie")}s`;
  return `/${kind in apiVersionsByKind ? "apis" : "api"}/${apiVersionOf(kind)}/namespaces/${namespace}/${plural}`;
}
