import { type AnyKind, apiVersionOf, connectVerbs } from "../../kinds/kind.ts";
import { message } from "../../kinds/schema.ts";
import type { DiscoveredGroup } from "./discovery.ts";

/**
 * An empty schema. The client needs no schema for custom resources, because the server validates them and supplies the
 * table columns.
 */
const emptySchema = message("custom", {});

/**
 * Converts discovered resources to kinds for `KindRegistry.setCustom`. The result may include built-in kinds, which the
 * registry ignores.
 */
export function customKinds(groups: readonly DiscoveredGroup[]): AnyKind[] {
  return groups.flatMap(({ metadata, versions }) =>
    versions.flatMap(({ version, resources }) =>
      resources.map((resource): AnyKind => {
        const group = metadata.name;
        const hasSubresource = (name: string) => resource.subresources.some(({ subresource }) => subresource === name);
        return {
          group,
          version,
          apiVersion: apiVersionOf(group, version),
          kind: resource.responseKind.kind,
          plural: resource.resource,
          singular: resource.singularResource || resource.responseKind.kind.toLowerCase(),
          shortNames: resource.shortNames ?? [],
          categories: resource.categories ?? [],
          namespaced: resource.scope === "Namespaced",
          verbs: resource.verbs,
          schema: emptySchema,
          columns: [],
          custom: { crdName: `${resource.resource}.${group}`, openApi: () => ({}) },
          status: hasSubresource("status"),
          subresources: hasSubresource("scale")
            ? [{ name: "scale", group: "autoscaling", version: "v1", kind: "Scale", verbs: connectVerbs }]
            : [],
        };
      }),
    ),
  );
}
