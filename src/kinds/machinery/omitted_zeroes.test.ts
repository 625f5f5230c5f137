import { expect, test } from "bun:test";
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { parseAllDocuments } from "yaml";
import { allKinds } from "../all.ts";
import { podKind } from "../core/pod.ts";
import { fieldType, type Message } from "../schema.ts";
import { checkObject } from "./check.ts";
import { omitsZero } from "./omitted_zeroes.ts";

const zeroes = { string: "", bytes: "", boolean: false, int32: 0, int64: 0, double: 0, list: [], map: {} };

/** Recursively sets each absent `omitempty` field to its zero value. Returns the number of fields set. */
function addZeroValues(schema: Message, object: Record<string, unknown>): number {
  let addedCount = 0;
  for (const [name, field] of Object.entries(schema.fields)) {
    const type = fieldType(field);
    const value = object[name];
    if (value === undefined && !field.required && type.type in zeroes && omitsZero(schema.name, name, type.type)) {
      object[name] = zeroes[type.type as keyof typeof zeroes];
      addedCount++;
    }
    const nestedType = type.type === "list" ? type.item : type;
    if (nestedType.type !== "message" || typeof value !== "object" || value === null) continue;
    for (const item of Array.isArray(value) ? value : [value]) addedCount += addZeroValues(nestedType, item);
  }
  return addedCount;
}

const directory = join(import.meta.dirname, "../examples");
for (const name of readdirSync(directory, { recursive: true, encoding: "utf8" }).filter((path) =>
  path.endsWith(".yaml"),
)) {
  const document = parseAllDocuments(readFileSync(join(directory, name), "utf8")).at(-1);
  const kind = allKinds.find(
    ({ kind, apiVersion }) => kind === document?.get("kind") && apiVersion === document.get("apiVersion"),
  );
  if (kind === undefined) continue;
  test(`${name}: zero values of omitempty fields are dropped`, () => {
    const { object } = checkObject(kind, { metadata: { name: "a" }, ...document?.toJS() });
    const objectWithZeroes = structuredClone(object) as Record<string, unknown>;
    expect(addZeroValues(kind.schema, objectWithZeroes)).toBeGreaterThan(0);
    expect(checkObject(kind, objectWithZeroes).object).toEqual(object);
  });
}

test("0, false and empty objects are kept in fields that are pointers in Go", () => {
  const spec = {
    terminationGracePeriodSeconds: 0,
    enableServiceLinks: false,
    securityContext: {},
    containers: [{ name: "web", securityContext: { privileged: false } }],
    volumes: [{ name: "scratch", emptyDir: {} }],
  };
  expect<unknown>(checkObject(podKind, { spec }).object.spec).toEqual(spec);
});
