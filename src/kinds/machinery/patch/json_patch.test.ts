import { expect, test } from "bun:test";
import * as fc from "fast-check";
import { copyJson } from "../../../lib/json/fields.ts";
import { jsonPatch } from "./json_patch.ts";
import { PatchError } from "./patch_error.ts";

const sampleDocument = () => ({ metadata: { labels: { a: "1" } }, list: ["x", "y"], "a/b": { "m~n": 1 } });

test("each operation follows RFC 6902", () => {
  const patched = jsonPatch(sampleDocument(), [
    { op: "add", path: "/metadata/labels/b", value: "2" },
    { op: "replace", path: "/metadata/labels/a", value: "3" },
    { op: "add", path: "/list/0", value: "w" },
    { op: "add", path: "/list/-", value: "z" },
    { op: "remove", path: "/list/1" },
    { op: "copy", from: "/list/0", path: "/first" },
    { op: "move", from: "/a~1b/m~0n", path: "/moved" },
    { op: "test", path: "/moved", value: 1 },
    { op: "test", path: "/absent", value: null },
  ]);
  expect(patched).toEqual({
    metadata: { labels: { a: "3", b: "2" } },
    list: ["w", "y", "z"],
    "a/b": {},
    first: "w",
    moved: 1,
  });
});

test("replace and copy accept a missing object member, as in Kubernetes", () => {
  const patched = jsonPatch({ metadata: {} }, [
    { op: "replace", path: "/metadata/annotations", value: { a: "1" } },
    { op: "copy", from: "/absent", path: "/copied" },
  ]);
  expect(patched).toEqual({ metadata: { annotations: { a: "1" } }, copied: null });
});

test.each([
  [[{ op: "remove", path: "/absent" }], "doc is missing path: /absent", false],
  [[{ op: "replace", path: "/absent/x", value: 1 }], "doc is missing path: /absent/x", false],
  [[{ op: "replace", path: "/list/2", value: 1 }], 'index "2" of /list/2 is out of bounds', false],
  [[{ op: "move", from: "/absent", path: "/x" }], "doc is missing path: /absent", false],
  [[{ op: "add", path: "/absent/x", value: 1 }], "doc is missing path: /absent", false],
  [[{ op: "add", path: "/list/3", value: 1 }], 'index "3" of /list/3 is out of bounds', false],
  [[{ op: "add", path: "/list/01", value: 1 }], 'index "01" of /list/01 is out of bounds', false],
  [[{ op: "test", path: "/list/0", value: "y" }], "testing value /list/0 failed", false],
  [[{ op: "move", from: "/metadata", path: "/metadata/labels/x" }], "cannot move /metadata into itself", false],
  [[{ op: "add", path: "list", value: 1 }], 'operation 0: "list" is not a JSON pointer', true],
  [[{ op: "add", path: "/x" }], "operation 0: add needs a value", true],
  [[{ op: "grow", path: "/x" }], 'operation 0: unexpected kind "grow"', true],
  [{ op: "add" }, "a JSON patch is a list of operations", true],
])("%j is rejected", (patch, message, malformed) => {
  try {
    jsonPatch(sampleDocument(), patch);
    throw new Error("it was applied");
  } catch (error) {
    if (!(error instanceof PatchError)) throw error;
    expect([error.message, error.isMalformed]).toEqual([message, malformed]);
  }
});

test("copy operations cannot grow a document without limit", () => {
  const patch = Array.from({ length: 40 }, (_, index) => ({ op: "copy", from: "", path: `/c${index}` }));
  expect(() => jsonPatch({ list: ["x".repeat(1000)] }, patch)).toThrow("the copies of this patch exceed");
});

test("more than 10,000 operations are rejected as too large", () => {
  const patch = Array.from({ length: 10_001 }, () => ({ op: "test", path: "/a", value: 1 }));
  expect(() => jsonPatch({ a: 1 }, patch)).toThrow(
    "The allowed maximum operations in a JSON patch is 10000, got 10001",
  );
});

test("__proto__ is treated as an ordinary field", () => {
  const patched = jsonPatch({}, [{ op: "add", path: "/__proto__", value: { polluted: true } }]);
  expect(Object.hasOwn(patched as object, "__proto__")).toBe(true);
  expect(({} as { polluted?: boolean }).polluted).toBeUndefined();
});

const json = fc.jsonValue({ maxDepth: 3 });

test("an added value passes a test operation, and removing the value restores the document", () => {
  fc.assert(
    fc.property(fc.dictionary(fc.string(), json), fc.string(), json, (fields, name, value) => {
      fc.pre(!Object.hasOwn(fields, name));
      const path = `/${name.replaceAll("~", "~0").replaceAll("/", "~1")}`;
      const before = copyJson(fields);
      const after = jsonPatch(fields, [
        { op: "add", path, value },
        { op: "test", path, value },
        { op: "remove", path },
      ]);
      expect(after).toEqual(before);
    }),
    { numRuns: 200 },
  );
});

test("any patch either applies or throws PatchError", () => {
  const path = fc.constantFrom("", "/list", "/list/0", "/list/-", "/metadata/labels", "/a~1b/m~0n", "/absent/x");
  const operation = fc.record({
    op: fc.constantFrom("add", "remove", "replace", "move", "copy", "test"),
    path,
    from: path,
    value: json,
  });
  fc.assert(
    fc.property(fc.array(operation, { maxLength: 8 }), (operations) => {
      try {
        jsonPatch(sampleDocument(), operations);
      } catch (error) {
        expect(error).toBeInstanceOf(PatchError);
      }
    }),
    { numRuns: 300 },
  );
});
