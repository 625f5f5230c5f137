import { describe, expect, test } from "bun:test";
import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { allKinds } from "../../../kinds/all.ts";
import { KindRegistry } from "../../../kinds/registry.ts";
import { isRecord } from "../../../lib/record.ts";
import { recordAt } from "../codec/json_value.ts";
import { loadDescriptions } from "./descriptions.ts";
import { openApiDocument } from "./v3.ts";

/**
 * What the server publishes against what Kubernetes 1.35 does, for every kind that it serves. The published definitions and paths lie
 * beside the repository; where they do not, there is nothing to compare with.
 */
const data = join(import.meta.dirname, "../../../../../shared/data");
const there = existsSync(join(data, "kubernetes-openapi-1.35.json"));
const read = (file: string) => (there ? readFileSync(join(data, file), "utf8") : "");
const definitions = there ? recordAt(JSON.parse(read("kubernetes-openapi-1.35.json")), "definitions") : {};

interface Route {
  readonly path: string;
  readonly verb: string;
  readonly group: string;
  readonly version: string;
  readonly kind: string;
}
const routes: Route[] = read("kubernetes-paths-1.35.tsv")
  .trim()
  .split("\n")
  .slice(1)
  .map((line) => {
    const [path = "", verb = "", group = "", version = "", kind = ""] = line.split("\t");
    return { path, verb, group, version, kind };
  });

const kinds = new KindRegistry(allKinds);
const groupVersions = new Map(allKinds.map(({ group, version, apiVersion }) => [apiVersion, { group, version }]));
const descriptions = await loadDescriptions();

function documentOf(group: string, version: string) {
  const members = allKinds.filter((kind) => kind.group === group && kind.version === version);
  return openApiDocument(kinds, group, version, members, "test", descriptions);
}

/** Version 3 says a few things in its own way; here both say them as version 2 does. */
function inVersion2(schema: unknown): unknown {
  if (Array.isArray(schema)) return schema.map(inVersion2);
  if (!isRecord(schema)) return schema;
  const said: Record<string, unknown> = {};
  for (const [keyword, value] of Object.entries(schema)) {
    // A server names a field's fixed values, the published file does not: v3.test.ts looks at them.
    if (keyword === "enum" && Array.isArray(value)) continue;
    // A schema of schemas has properties of these names, which are no arrays.
    if (keyword === "allOf" && Array.isArray(value)) Object.assign(said, inVersion2(value[0]));
    else if (keyword === "oneOf" && Array.isArray(value)) said.type = "string";
    else if (keyword === "$ref" && typeof value === "string")
      said.$ref = value
        .replace("#/components/schemas/", "#/definitions/")
        // Any JSON, for which Go has three types more.
        .replace(/JSONSchemaPropsOr\w+$/, "JSON");
    else said[keyword] = inVersion2(value);
  }
  return said;
}

/** Which objects a definition describes: for options, which every group has, the list is another's affair. */
function withoutIdentity(schema: unknown): unknown {
  const {
    "x-kubernetes-group-version-kind": identity,
    "x-kubernetes-unions": unions,
    required,
    ...rest
  } = Object(schema);
  return { ...rest, ...(Array.isArray(required) ? { required: [...required].sort() } : {}) };
}

describe.skipIf(!there)(
  "the published definitions and ours are the same (needs Kubernetes' OpenAPI files in ../shared/data):",
  () => {
    for (const [apiVersion, { group, version }] of groupVersions)
      test(apiVersion, () => {
        const schemas = recordAt(recordAt(documentOf(group, version), "components"), "schemas");
        for (const [name, schema] of Object.entries(schemas)) {
          const published = definitions[name];
          if (published === undefined) throw new Error(`Kubernetes publishes no ${name}`);
          expect({ name, ...Object(withoutIdentity(inVersion2(schema))) }).toEqual({
            name,
            ...Object(withoutIdentity(inVersion2(published))),
          });
        }
      });
  },
);

const methods: Readonly<Record<string, string>> = { post: "post", put: "put", patch: "patch" };
const methodOf = (verb: string) => methods[verb] ?? (verb.startsWith("delete") ? "delete" : "get");
const pluralOf = ({ path, group, version }: Route) =>
  path
    .slice((group === "" ? `/api/${version}/` : `/apis/${group}/${version}/`).length)
    .replace("watch/", "")
    .replace("namespaces/{namespace}/", "")
    .split("/")[0] ?? "";

/** The group of a path, which may be another than that of what is sent there (an Eviction, a Scale). */
function servedAt({ path }: Route): { group: string; version: string } {
  const [, root, first = "", second = ""] = path.split("/");
  return root === "api" ? { group: "", version: first } : { group: first, version: second };
}

describe.skipIf(!there)(
  "the published paths of every kind are ours, with method, action and kind (needs Kubernetes' OpenAPI files in ../shared/data):",
  () => {
    for (const [apiVersion, { group, version }] of groupVersions)
      test(apiVersion, () => {
        const paths = recordAt(documentOf(group, version), "paths");
        const missing = routes.filter((route) => {
          const at = servedAt(route);
          if (at.group !== group || at.version !== version) return false;
          if (!kinds.byResource(group, version, pluralOf({ ...route, ...at }))) return false;
          const operation = recordAt(recordAt(paths, route.path), methodOf(route.verb));
          const identity = recordAt(operation, "x-kubernetes-group-version-kind");
          return operation["x-kubernetes-action"] !== route.verb || identity.kind !== route.kind;
        });
        expect(missing.map(({ path, verb, kind }) => `${verb} ${path} (${kind})`)).toEqual([]);
      });
  },
);

test.skipIf(!there)(
  "every stable resource of Kubernetes 1.35 is served (needs Kubernetes' OpenAPI files in ../shared/data)",
  () => {
    const missing = routes.flatMap((route) => {
      const { group, version } = servedAt(route);
      const plural = pluralOf({ ...route, group, version });
      const isThere = /alpha|beta/.test(version) || kinds.byResource(group, version, plural);
      return isThere ? [] : [`${plural}.${version}.${group}`];
    });
    expect(routes.length).toBeGreaterThan(700);
    expect([...new Set(missing)]).toEqual([]);
  },
);
