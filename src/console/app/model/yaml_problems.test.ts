import { expect, test } from "bun:test";
import { FieldSchemas } from "./field_schemas.ts";
import { cursorAt, problemsOf, rangeOfField } from "./yaml_problems.ts";

const portSchema = {
  type: "object",
  description: "A port.",
  properties: {
    number: { oneOf: [{ type: "integer" }, { type: "string" }] },
    protocol: { type: "string", enum: ["TCP", "UDP"], description: "Its protocol." },
  },
};
const properties = {
  replicas: { type: "integer" },
  labels: { type: "object", additionalProperties: { type: "string" } },
  ports: { type: "array", items: { allOf: [{ $ref: "#/components/schemas/Port" }] } },
  free: { type: "object", properties: {}, "x-kubernetes-preserve-unknown-fields": true },
};
const boatSchema = { type: "object", properties, "x-kubernetes-group-version-kind": [{ kind: "Boat" }] };
const schemas = new FieldSchemas({ components: { schemas: { Port: portSchema, Boat: boatSchema } } }, "Boat");
const problemTexts = (text: string) =>
  problemsOf(text, schemas).map(({ from, to, message }) => `${text.slice(from, to)} | ${message}`);

test.each([
  ["replcias: 1", 'replcias | Unknown field "replcias". Did you mean "replicas"?'],
  ["constructor: 1", 'constructor | Unknown field "constructor".'],
  ["replicas: two", "two | This must be of type integer, not string."],
  ["replicas: 0644", "0644 | Write 0o644 if this is octal; otherwise remove the leading zero."],
  ["labels:\n  a.io/b: 1", "1 | This must be of type string, not integer. Put it in quotes."],
  ["ports:\n  number: 1", "ports | This must be of type array, not object."],
  ["ports:\n- protocol: tcp", "tcp | Allowed values: TCP, UDP."],
  [
    "free: b: c",
    "b | A value must not contain a colon and a space. Put the value in quotes, or correct the indentation.",
  ],
  [
    "replicas: &one 1\nfree: [*one, *two]",
    "*two | *two refers to an anchor, but there is no &two above it. If it is text, put it in quotes.",
  ],
  ["", " | A manifest must be a map with apiVersion, kind and metadata."],
])("the problem in %j is reported at its position", (text, problem) => {
  expect(problemTexts(text)).toEqual([problem]);
});

test("valid manifests have no problems, and invalid YAML has exactly one", () => {
  expect(problemTexts("replicas:\nports:\n- number: 80\n- number: http\nfree:\n  any: [thing]\n")).toEqual([]);
  expect(problemsOf("any: thing", new FieldSchemas({}, "Boat"))).toEqual([]);
  for (const broken of ["replicas: 1\nreplicas: 2", "ports: [", "a: b\n\tc: d"])
    expect(problemTexts(broken).length).toBe(1);
});

const text = "labels:\n  a.io/b: c\nports:\n- number: 80\n- number: 81\n  protocol: TCP\n  pro";

test("locates a field path in the text, and falls back to the parent of a missing field", () => {
  const textAtField = (field: string) => text.slice(rangeOfField(text, field).from).split("\n")[0];
  expect(["ports[1].protocol", "ports[0].protocol", "labels[a.io/b]", "nothing", ""].map(textAtField)).toEqual([
    "protocol: TCP",
    "number: 80",
    "a.io/b: c",
    "labels:",
    "labels:",
  ]);
});

test("finds the field at the cursor and its schema, even in an incomplete line", () => {
  expect(cursorAt(text, text.length)).toEqual({ parents: ["ports"], key: "pro", isInValue: false });
  expect(cursorAt(text, text.indexOf("TCP"))).toEqual({ parents: ["ports"], key: "protocol", isInValue: true });
  expect(cursorAt(text, 0)).toEqual({ parents: [], key: "labels", isInValue: false });
  expect(schemas.atPath(["ports", "protocol"])?.description).toBe("Its protocol.");
  expect(schemas.typeOf(schemas.atPath(["ports"]) ?? {})).toBe("[]object");
});
