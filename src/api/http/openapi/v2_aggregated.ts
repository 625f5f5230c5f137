/** Adapts the OpenAPI v2 definitions of extension servers for inclusion in this server's document. */

import { isRecord } from "../../../lib/record.ts";
import { arrayAt, recordAt } from "../codec/json_value.ts";
import type { JsonSchema } from "./schemas.ts";
import { type Definitions, isEncodable } from "./v2.ts";

const referencePrefix = "#/definitions/";
const gvkKey = "x-kubernetes-group-version-kind";
/** Limits recursion into an extension server's schemas. */
const maxDepth = 100;

/** An extension server's definitions by name, unmodified. */
export type AggregatedDefinitions = Readonly<Record<string, unknown>>;

/**
 * Returns the definitions that are reachable from the paths of one group version. All other definitions are dropped, so
 * that an extension server cannot describe APIs that it does not serve.
 */
export function definitionsOfVersion(document: unknown, group: string, version: string): AggregatedDefinitions {
  const allDefinitions = recordAt(document, "definitions");
  const found = new Map<string, unknown>();
  const root = `/apis/${group}/${version}/`;
  const paths = Object.entries(recordAt(document, "paths")).filter(([path]) => path.startsWith(root));
  const namesToVisit = paths.flatMap(([, operations]) => referencesOf(operations));
  for (let name = namesToVisit.pop(); name !== undefined; name = namesToVisit.pop()) {
    const definition = allDefinitions[name];
    if (found.has(name) || !isRecord(definition)) continue;
    // Keep only the GVKs in this group version. Otherwise, a client that looks up a built-in kind could get the
    // extension server's definition.
    const kinds = arrayAt(definition, gvkKey).filter(
      (kind) => isRecord(kind) && kind.group === group && kind.version === version,
    );
    const { [gvkKey]: _, ...schema } = definition;
    found.set(name, kinds.length === 0 ? schema : { ...schema, [gvkKey]: kinds });
    namesToVisit.push(...referencesOf(definition));
  }
  return Object.fromEntries([...found].sort(([a], [b]) => (a < b ? -1 : 1)));
}

function referencesOf(value: unknown, depth = 0): string[] {
  if (typeof value !== "object" || value === null || depth > maxDepth) return [];
  return Object.entries(value).flatMap(([key, member]) =>
    key === "$ref" && typeof member === "string" && member.startsWith(referencePrefix)
      ? [member.slice(referencePrefix.length)]
      : referencesOf(member, depth + 1),
  );
}

/** Merges the servers' definitions. As in Kubernetes, a name that is already taken becomes `NAME_v2`. */
export function mergeWithUniqueNames(
  takenNames: ReadonlySet<string>,
  definitionsPerServer: readonly AggregatedDefinitions[],
): Definitions {
  const merged: Record<string, JsonSchema> = {};
  for (const definitions of definitionsPerServer) {
    const names = new Map<string, string>();
    for (const name of Object.keys(definitions)) {
      let uniqueName = name;
      for (let number = 2; takenNames.has(uniqueName) || Object.hasOwn(merged, uniqueName); number++)
        uniqueName = `${name}_v${number}`;
      names.set(name, uniqueName);
    }
    for (const [name, schema] of Object.entries(definitions))
      merged[names.get(name) ?? name] = withRenamedReferences(schema, names);
  }
  return merged;
}

/**
 * Rewrites a schema's references to the new names. Keeps only the keywords that both encodings of the OpenAPI document
 * (JSON and protobuf) support.
 */
function withRenamedReferences(schema: unknown, names: ReadonlyMap<string, string>, depth = 0): JsonSchema {
  if (!isRecord(schema) || depth > maxDepth) return {};
  const renameChild = (value: unknown) => withRenamedReferences(value, names, depth + 1);
  return Object.fromEntries(
    Object.entries(schema)
      .filter(([keyword, value]) => isEncodable(keyword) && (keyword !== "additionalProperties" || isRecord(value)))
      .map(([keyword, value]) => {
        if (keyword === "$ref") {
          const name = String(value).slice(referencePrefix.length);
          return [keyword, referencePrefix + (names.get(name) ?? name)];
        }
        if (keyword === "items" || keyword === "additionalProperties") return [keyword, renameChild(value)];
        if (keyword === "properties" && isRecord(value))
          return [
            keyword,
            Object.fromEntries(Object.entries(value).map(([name, property]) => [name, renameChild(property)])),
          ];
        return [keyword, value];
      }),
  );
}
