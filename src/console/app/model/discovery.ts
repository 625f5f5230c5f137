/** The kinds that the cluster serves, from aggregated discovery. */
export interface Discovery {
  readonly items: readonly {
    readonly metadata?: { readonly name?: string };
    readonly versions: readonly {
      readonly version: string;
      readonly resources?: readonly {
        readonly resource: string;
        readonly responseKind?: { readonly kind: string };
        readonly scope: string;
        readonly verbs: readonly string[];
      }[];
    }[];
  }[];
}

export const discoveryMediaType = "application/json;g=apidiscovery.k8s.io;v=v2;as=APIGroupDiscoveryList";

export interface ServedKind {
  /** The API group and version, such as "apps/v1" or "v1". */
  readonly groupVersion: string;
  readonly plural: string;
  readonly kind: string;
  readonly isNamespaced: boolean;
  readonly verbs: readonly string[];
}

/** The kinds that can be listed, each in its group's preferred version, sorted by name. */
export function kindsOf(...responses: readonly (Discovery | undefined)[]): ServedKind[] {
  const found = new Map<string, ServedKind>();
  for (const { metadata, versions } of responses.flatMap((response) => response?.items ?? []))
    for (const { version, resources = [] } of versions)
      for (const { resource, responseKind, scope, verbs } of resources) {
        const key = `${resource}.${metadata?.name ?? ""}`;
        if (!verbs.includes("list") || found.has(key)) continue;
        found.set(key, {
          groupVersion: metadata?.name ? `${metadata.name}/${version}` : version,
          plural: resource,
          kind: responseKind?.kind ?? resource,
          isNamespaced: scope === "Namespaced",
          verbs,
        });
      }
  return [...found.values()].sort((a, b) => a.kind.localeCompare(b.kind));
}
