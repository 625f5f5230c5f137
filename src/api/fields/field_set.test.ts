import { describe, expect, test } from "bun:test";
import * as fc from "fast-check";
import {
  difference,
  type FieldSet,
  intersection,
  isEmptySet,
  isMember,
  pathsOf,
  setOf,
  sortedSet,
  union,
} from "./field_set.ts";

const step = fc.constantFrom("f:a", "f:b", 'k:{"name":"x"}', "v:1");
const arbitraryFieldSet: fc.Arbitrary<FieldSet> = fc
  .letrec<{ node: FieldSet; inner: FieldSet }>((tie) => ({
    node: fc.oneof({ maxDepth: 3 }, fc.constant<FieldSet>({}), tie("inner")),
    inner: fc
      .tuple(fc.dictionary(step, tie("node"), { minKeys: 1, maxKeys: 3 }), fc.boolean())
      .map(([steps, includesSelf]) => (includesSelf ? { ".": {}, ...steps } : steps)),
  }))
  .inner.map(({ ".": _, ...root }) => root);
const paths = (fieldSet: FieldSet) => pathsOf(fieldSet).sort();

describe("field sets behave like sets of paths:", () => {
  test("union, difference and intersection", () => {
    fc.assert(
      fc.property(arbitraryFieldSet, arbitraryFieldSet, (a, b) => {
        const left = paths(a);
        const right = paths(b);
        expect(paths(union(a, b))).toEqual([...new Set([...left, ...right])].sort());
        expect(paths(difference(a, b))).toEqual(left.filter((path) => !right.includes(path)));
        expect(paths(intersection(a, b))).toEqual(left.filter((path) => right.includes(path)));
      }),
    );
  });

  test("an operation that changes nothing returns the same instance", () => {
    fc.assert(
      fc.property(arbitraryFieldSet, arbitraryFieldSet, (a, b) => {
        expect(union(a, intersection(a, b))).toBe(a);
        const rest = difference(a, b);
        expect(difference(rest, b)).toBe(rest);
      }),
    );
  });

  test("a deep difference also removes the descendants of a removed field", () => {
    const a = { "f:spec": { "f:replicas": {}, "f:template": { "f:metadata": {} } } };
    expect(difference(a, setOf("f:spec", "f:template"), { deep: true })).toEqual({ "f:spec": { "f:replicas": {} } });
    expect(isEmptySet(difference(a, setOf("f:spec"), { deep: true }))).toBe(true);
    expect(difference(a, setOf("f:spec"))).toBe(a);
  });
});

test("paths are formatted as in Kubernetes", () => {
  const owned = {
    "f:metadata": { "f:finalizers": { 'v:"a.b/c"': {} } },
    "f:ports": { 'k:{"containerPort":80,"protocol":"TCP"}': { ".": {}, "f:name": {} } },
  };
  expect(pathsOf(owned)).toEqual([
    '.metadata.finalizers[="a.b/c"]',
    '.ports[containerPort=80,protocol="TCP"]',
    '.ports[containerPort=80,protocol="TCP"].name',
  ]);
  expect([isMember({}), isMember({ "f:a": {} }), isMember({ ".": {}, "f:a": {} })]).toEqual([true, false, true]);
});

test("sortedSet uses Kubernetes' key order, and returns the same instance if it is already sorted", () => {
  const port = (number: number) => `k:{"port":${number},"protocol":"TCP"}`;
  const owned = {
    "f:spec": { "f:ports": { [port(443)]: { "f:port": {}, "f:name": {}, ".": {} }, [port(80)]: {} } },
    "f:metadata": {},
  };
  const sorted = sortedSet(owned);
  expect(JSON.stringify(sorted)).toBe(
    JSON.stringify({
      "f:metadata": {},
      "f:spec": { "f:ports": { [port(80)]: {}, [port(443)]: { ".": {}, "f:name": {}, "f:port": {} } } },
    }),
  );
  expect(sortedSet(sorted)).toBe(sorted);
});
