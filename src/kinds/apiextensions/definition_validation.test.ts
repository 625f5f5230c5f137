import { describe, expect, test } from "bun:test";
import { loadSchemaCompiler } from "../../api/schema_compiler.ts";
import { checkObject } from "../machinery/check.ts";
import { customResourceDefinitionKind } from "./custom_resource_definition.ts";
import { validateDefinition } from "./definition_validation.ts";
import type { JsonSchema } from "./json_schema.ts";

const compiler = await loadSchemaCompiler();
type Json = Readonly<Record<string, unknown>>;
const stringSchema: JsonSchema = { type: "string" };
const schemaWithSpec = (spec: JsonSchema): JsonSchema => ({ type: "object", properties: { spec } });

function definition(
  openAPIV3Schema: JsonSchema = schemaWithSpec({ type: "object" }),
  version: Json = {},
  spec: Json = {},
) {
  const body = {
    metadata: { name: "boats.example.com" },
    spec: {
      group: "example.com",
      scope: "Namespaced",
      names: { plural: "boats", kind: "Boat" },
      versions: [{ name: "v1", served: true, storage: true, schema: { openAPIV3Schema }, ...version }],
      ...spec,
    },
  };
  const { object } = checkObject(customResourceDefinitionKind, body);
  const draft = structuredClone(object);
  customResourceDefinitionKind.defaults?.(draft);
  customResourceDefinitionKind.prepareForCreate?.(draft);
  return draft;
}

const problems = (draft: ReturnType<typeof definition>) =>
  validateDefinition(draft, undefined, compiler).map(({ field, message }) => `${field}: ${message}`);

test("a minimal definition is valid", () => expect(problems(definition())).toEqual([]));

describe("a schema is rejected with Kubernetes' message for", () => {
  const schemaPath = "spec.validation.openAPIV3Schema";
  const cases: [string, JsonSchema, string][] = [
    [
      "a field without a type",
      schemaWithSpec({ type: "object", properties: { a: {} } }),
      `${schemaPath}.properties[spec].properties[a].type: Required value: must not be empty for specified object fields`,
    ],
    [
      "a list without items",
      schemaWithSpec({ type: "array" }),
      `${schemaPath}.properties[spec].items: Required value: must be specified`,
    ],
    [
      "a type within anyOf",
      schemaWithSpec({ type: "string", anyOf: [{ type: "string" }] }),
      `${schemaPath}.properties[spec].anyOf[0].type: Forbidden: must be empty to be structural`,
    ],
    [
      "a schema for metadata.labels",
      { type: "object", properties: { metadata: { type: "object", properties: { labels: { type: "object" } } } } },
      `${schemaPath}.properties[metadata]: Forbidden: must not specify anything other than name and generateName, but metadata is implicitly specified`,
    ],
    [
      "both properties and additionalProperties",
      schemaWithSpec({ type: "object", properties: { a: stringSchema }, additionalProperties: stringSchema }),
      `${schemaPath}.properties[spec].additionalProperties: Forbidden: additionalProperties and properties are mutual exclusive`,
    ],
    [
      "a default of the wrong type",
      schemaWithSpec({ type: "object", properties: { n: { type: "integer", default: "x" } } }),
      `${schemaPath}.properties[spec].properties[n].default: Invalid value: "string":  in body must be of type integer: "string"`,
    ],
    [
      "a default with unknown fields",
      schemaWithSpec({ type: "object", properties: { a: stringSchema }, default: { b: 1 } }),
      `${schemaPath}.properties[spec].default: Invalid value: {"b":1}: must not have unknown fields`,
    ],
    [
      "optional list map keys",
      schemaWithSpec({
        type: "array",
        items: { type: "object", properties: { k: stringSchema } },
        "x-kubernetes-list-type": "map",
        "x-kubernetes-list-map-keys": ["k"],
      }),
      `${schemaPath}.properties[spec].items.properties[k].default: Required value: this property is in x-kubernetes-list-map-keys, so it must have a default or be a required property`,
    ],
    [
      "uniqueItems",
      schemaWithSpec({ type: "array", items: stringSchema, uniqueItems: true }),
      `${schemaPath}.properties[spec].uniqueItems: Forbidden: uniqueItems cannot be set to true since the runtime complexity becomes quadratic`,
    ],
    [
      "an invalid pattern",
      schemaWithSpec({ type: "string", pattern: "(" }),
      `${schemaPath}.properties[spec].pattern: Invalid value: "(": must be a valid regular expression, but isn't: error parsing regexp: missing closing ): \`(\``,
    ],
    [
      "a field that is defined only in anyOf",
      { type: "object", anyOf: [{ properties: { spec: { minLength: 1 } } }] },
      `${schemaPath}.properties[spec]: Required value: because it is defined in ${schemaPath}.anyOf[0].properties[spec]`,
    ],
  ];
  for (const [title, schema, text] of cases) test(title, () => expect(problems(definition(schema))).toEqual([text]));

  test("a rule that does not compile", () => {
    const rules = [{ rule: "self.size() > 'a'" }];
    const [problem] = problems(definition(schemaWithSpec({ type: "string", "x-kubernetes-validations": rules })));
    expect(problem).toContain("x-kubernetes-validations[0].rule: Invalid value:");
    expect(problem).toContain("found no matching overload");
  });
});

describe("a definition is rejected for", () => {
  const cases: [string, Json, Json, string[]][] = [
    [
      "a name that does not match its plural and group",
      {},
      { group: "example.org" },
      ['metadata.name: Invalid value: "boats.example.com": must be spec.names.plural+"."+spec.group'],
    ],
    [
      "no storage version",
      { storage: false },
      {},
      ["must have exactly one version marked as storage version", "must have at least one stored version"],
    ],
    [
      "a deprecationWarning on a version that is not deprecated",
      { deprecationWarning: "old" },
      {},
      ['spec.versions[0].deprecationWarning: Invalid value: "old": can only be set for deprecated versions'],
    ],
    [
      "a specReplicasPath outside the spec",
      { subresources: { scale: { specReplicasPath: ".n", statusReplicasPath: ".status.n" } } },
      {},
      ['spec.subresources.scale.specReplicasPath: Invalid value: ".n": should be a json path under .spec'],
    ],
    [
      "a column with an unknown type",
      { additionalPrinterColumns: [{ name: "A", type: "x", jsonPath: ".spec" }] },
      {},
      ['spec.additionalPrinterColumns[0].type: Invalid value: "x": must be one of boolean,date,integer,number,string'],
    ],
    [
      "the Webhook strategy without a webhook",
      {},
      { conversion: { strategy: "Webhook" } },
      [
        "spec.conversion.webhookClientConfig: Required value: required when strategy is set to Webhook",
        "spec.conversion.conversionReviewVersions: Required value",
      ],
    ],
    [
      "a selectable field that does not exist",
      { selectableFields: [{ jsonPath: ".spec.x" }] },
      {},
      ["is an invalid path"],
    ],
  ];
  for (const [title, version, spec, texts] of cases)
    test(title, () => {
      const found = problems(definition(undefined, version, spec));
      expect(found).toHaveLength(texts.length);
      for (const [index, text] of texts.entries()) expect(found[index]).toContain(text);
    });

  test("an invalid CA bundle in an update of an established CRD", () => {
    const webhook = (caBundle: string) => ({
      conversion: {
        strategy: "Webhook",
        webhook: { conversionReviewVersions: ["v1"], clientConfig: { url: "https://a.example", caBundle } },
      },
    });
    const created = definition(undefined, {}, webhook(""));
    const conditions = [{ type: "Established", status: "True" }];
    const identity = { name: "boats.example.com", uid: "u", resourceVersion: "1", creationTimestamp: "" };
    const old = { ...created, apiVersion: "", kind: "", metadata: identity, status: { ...created.status, conditions } };
    const changed = definition(undefined, {}, webhook(btoa("none")));
    expect(problems(changed)).toEqual([]);
    expect(validateDefinition(changed, old, compiler).map(({ field }) => field)).toEqual([
      "spec.conversion.webhookClientConfig.caBundle",
    ]);
  });

  test("a protected group without an approval annotation", () => {
    const draft = definition(undefined, {}, { group: "boats.k8s.io" });
    draft.metadata = { name: "boats.boats.k8s.io" };
    expect(problems(draft)[0]).toContain(
      "metadata.annotations[api-approved.kubernetes.io]: Required value: protected groups",
    );
    draft.metadata.annotations = { "api-approved.kubernetes.io": "https://github.com/kubernetes/kubernetes/pull/1" };
    expect(problems(draft)).toEqual([]);
  });
});
