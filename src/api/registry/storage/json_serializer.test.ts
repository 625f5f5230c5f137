import { expect, test } from "bun:test";
import { TestCluster } from "../cluster.test_support.ts";
import { createCachingJsonSerializer } from "./json_serializer.ts";

const text = (bytes: Uint8Array) => new TextDecoder().decode(bytes);

test("a frozen object is serialized once", async () => {
  const cluster = await TestCluster.started();
  const object = await cluster.create("configmaps", { metadata: { name: "web" }, data: { a: "ü" } });
  const serialize = createCachingJsonSerializer();
  const bytes = serialize(object);
  expect(JSON.parse(text(bytes))).toEqual(object);
  expect(serialize(object)).toBe(bytes);
});

test("a mutable object is serialized on every call", () => {
  const serialize = createCachingJsonSerializer();
  const object = { a: 1 };
  expect(text(serialize(object))).toBe('{"a":1}');
  object.a = 2;
  expect(text(serialize(object))).toBe('{"a":2}');
});

test("a list is assembled from its items", async () => {
  const cluster = await TestCluster.started();
  const serialize = createCachingJsonSerializer();
  const list = async () => (await cluster.send("list", "configmaps")).object;
  expect(JSON.parse(text(serialize(await list())))).toMatchObject({ kind: "ConfigMapList", items: [] });
  for (const name of ["a", "b", "c"]) await cluster.create("configmaps", { metadata: { name } });
  const listOfThree = await list();
  expect(JSON.parse(text(serialize(listOfThree)))).toEqual(listOfThree);
});
