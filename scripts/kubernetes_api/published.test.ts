/** Compares Wherry's kinds and OpenAPI documents with the pinned Kubernetes release. */
import { beforeAll, describe, expect, test } from "bun:test";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { recordAt } from "../../src/api/http/codec/json_value.ts";
import { loadDescriptions } from "../../src/api/http/openapi/descriptions.ts";
import { openApiDocument } from "../../src/api/http/openapi/v3.ts";
import { kubernetesMinor } from "../../src/api/http/version.ts";
import { allKinds } from "../../src/kinds/all.ts";
import { configMapKind } from "../../src/kinds/core/config_map.ts";
import { KindRegistry } from "../../src/kinds/registry.ts";
import { message, optional, string } from "../../src/kinds/schema.ts";
import { isRecord } from "../../src/lib/record.ts";
import { findGaps, findGoGaps, resourceOf } from "./gaps.ts";
import { findGo } from "./go.ts";
import { loadPublished, type Published, pinnedRelease } from "./published.ts";

/** Rewrites an OpenAPI v3 schema in the form of v2, which is what Kubernetes publishes as one file. */
function inVersion2(schema: unknown): unknown {
  if (Array.isArray(schema)) return schema.map(inVersion2);
  if (!isRecord(schema)) return schema;
  const result: Record<string, unknown> = {};
  for (const [keyword, value] of Object.entries(schema)) {
    // The published file has no enums.
    if (keyword === "enum" && Array.isArray(value)) continue;
    // JSONSchemaProps has properties named allOf and oneOf. Unlike the keywords, they are not arrays.
    if (keyword === "allOf" && Array.isArray(value)) Object.assign(result, inVersion2(value[0]));
    else if (keyword === "oneOf" && Array.isArray(value)) result.type = "string";
    else if (keyword === "$ref" && typeof value === "string")
      result.$ref = value
        .replace("#/components/schemas/", "#/definitions/")
        // Go has three JSONSchemaPropsOr* types, which Wherry treats as arbitrary JSON.
        .replace(/JSONSchemaPropsOr\w+$/, "JSON");
    else result[keyword] = inVersion2(value);
  }
  return result;
}

/** Removes the keywords that Wherry does not generate from the definitions. */
function comparable(schema: unknown): unknown {
  const {
    "x-kubernetes-group-version-kind": identity,
    "x-kubernetes-unions": unions,
    ...rest
  } = Object(inVersion2(schema));
  return rest;
}

test("the reported version and the Go programs use the pinned release", () => {
  expect(pinnedRelease).toStartWith(`v0.${kubernetesMinor}.`);
  for (const path of ["kubectl/go.mod", "../../test/client_go/go.mod"])
    expect(readFileSync(join(import.meta.dirname, path), "utf8")).toContain(`k8s.io/client-go ${pinnedRelease}`);
});

describe.skipIf(findGo() === undefined)("the pinned Kubernetes release (needs Go)", () => {
  let published: Published;
  beforeAll(() => {
    published = loadPublished();
  }, 300_000);

  test("has no resource or field that Wherry lacks", () => {
    const expected = {
      missingResources: [],
      missingFields: [],
      changedFields: [],
      removed: ["io.k8s.api.core.v1.PodSpec.workloadRef", "io.k8s.api.core.v1.WorkloadReference"],
    };
    expect(findGaps(allKinds, published)).toEqual(expected);
    expect(findGoGaps(allKinds, published)).toEqual(expected);
  });

  test("reveals a missing kind, a missing field and a wrong protobuf number", () => {
    const { data, ...fields } = configMapKind.schema.fields;
    const schema = message(configMapKind.schema.name, { ...fields, immutable: optional(9, string) });
    const gaps = findGaps([{ ...configMapKind, schema }], published);
    expect(gaps.missingResources).toContain("apps/v1 deployments/scale (Scale)");
    expect(gaps.missingResources).not.toContain("v1 configmaps (ConfigMap)");
    expect(gaps.missingFields).toEqual([
      "io.k8s.api.core.v1.ConfigMap.data: type map of string, protobuf 2, zeroes omitted",
    ]);
    expect(gaps.changedFields).toContain('io.k8s.api.core.v1.ConfigMap.immutable: protobuf is "4", and "9" in Wherry');
    const fromGo = findGoGaps([{ ...configMapKind, schema }], published);
    expect(fromGo.missingResources).toContain("io.k8s.api.apps.v1.Deployment");
    expect(fromGo.missingFields).toEqual(["io.k8s.api.core.v1.ConfigMap.data: type map[string]string, protobuf 2"]);
    expect(fromGo.changedFields).toEqual([
      'io.k8s.api.core.v1.ConfigMap.immutable: protobuf is "4", and "9" in Wherry',
    ]);
  });

  test("has the same OpenAPI definitions and operations", async () => {
    const kinds = new KindRegistry(allKinds);
    const descriptions = await loadDescriptions();
    for (const [apiVersion, members] of Map.groupBy(allKinds, (kind) => kind.apiVersion)) {
      const { group = "", version = "" } = members[0] ?? {};
      const document = openApiDocument(kinds, group, version, members, "test", descriptions);
      for (const [name, schema] of Object.entries(recordAt(recordAt(document, "components"), "schemas"))) {
        if (name.endsWith(".WorkloadReference")) continue;
        const ours = Object(comparable(schema));
        if (name.endsWith(".PodSpec")) delete ours.properties.workloadRef;
        expect({ name, schema: ours }).toEqual({ name, schema: comparable(published.definitions[name]) });
      }
      const served = members.map(({ plural }) => `${apiVersion} ${plural}`);
      const missing = published.routes.filter((route) => {
        if (!served.includes(resourceOf(route).replace(/( [^/]+)\/.*/, "$1"))) return false;
        const operation = recordAt(recordAt(recordAt(document, "paths"), route.path), route.method);
        const { kind } = recordAt(operation, "x-kubernetes-group-version-kind");
        return route.action !== "connect" && (operation["x-kubernetes-action"] !== route.action || kind !== route.kind);
      });
      expect(missing).toEqual([]);
    }
  }, 120_000);
});
