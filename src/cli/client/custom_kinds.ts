import { discover } from "../../client/rest/discovery.ts";
import { type AnyKind, apiVersionOf, connectVerbs } from "../../kinds/kind.ts";
import { message } from "../../kinds/schema.ts";
import type { Cli } from "../cli.ts";

/** The CLI has no schema for custom resources: the server validates them and supplies the columns. */
const unknownFields = message("custom", {});

/**
 * Asks the server for the resources that are not built in, so that their words are known too: `get crontabs`, `apply` of one. Only done when a
 * word is met that nobody knows, or a category. Without an answer the built-in kinds are all there is.
 */
export async function discoverCustomKinds(cli: Cli): Promise<void> {
  const groups = await cli
    .session()
    .then(({ api }) => discover(api, "/apis"))
    .catch(() => []);
  const kinds = groups.flatMap(({ metadata, versions }) =>
    versions.flatMap(({ version, resources }) =>
      resources.map((resource): AnyKind => {
        const group = metadata.name;
        const has = (name: string) => resource.subresources.some(({ subresource }) => subresource === name);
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
          schema: unknownFields,
          columns: [],
          custom: { definition: `${resource.resource}.${group}`, openApi: () => ({}) },
          status: has("status"),
          subresources: has("scale")
            ? [{ name: "scale", group: "autoscaling", version: "v1", kind: "Scale", verbs: connectVerbs }]
            : [],
        };
      }),
    ),
  );
  // Built-in kinds stand in the way of their like.
  cli.kinds.setCustom(kinds);
}
