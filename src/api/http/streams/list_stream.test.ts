import { expect, test } from "bun:test";
import { createCachingJsonSerializer } from "../../registry/storage/json_serializer.ts";
import { encodeList, isLongList, listStream } from "./list_stream.ts";

const listOf = (length: number) => ({
  kind: "ConfigMapList",
  apiVersion: "v1",
  metadata: { resourceVersion: "7" },
  items: Array.from({ length }, (_, at) => ({ metadata: { name: `c-${at}` }, data: { text: "ü".repeat(100) } })),
});

test("a long list is streamed in chunks that form valid JSON", async () => {
  const list = listOf(1000);
  const chunks: Uint8Array[] = [];
  for await (const chunk of listStream(list, createCachingJsonSerializer(), { includesTypeMeta: true }))
    chunks.push(chunk);
  expect(chunks.length).toBeGreaterThan(2);
  for (const { length } of chunks.slice(0, -1)) expect([length > 60_000, length <= 65_536]).toEqual([true, true]);
  expect(JSON.parse(Buffer.concat(chunks).toString())).toEqual(list);
});

test("items of a built-in kind omit kind and apiVersion", async () => {
  const list = {
    ...listOf(0),
    items: [{ metadata: { name: "a" }, kind: "ConfigMap", apiVersion: "v1", data: {} }, {}],
  };
  const options = { includesTypeMeta: false };
  const bufferedBytes = encodeList(list, createCachingJsonSerializer(), options);
  expect(JSON.parse(Buffer.from(bufferedBytes).toString()).items).toEqual([{ metadata: { name: "a" }, data: {} }, {}]);
  const chunks: Uint8Array[] = [];
  for await (const chunk of listStream(list, createCachingJsonSerializer(), options)) chunks.push(chunk);
  expect(Buffer.concat(chunks)).toEqual(Buffer.from(bufferedBytes));
});

test("kind and apiVersion are stripped from items in every chunk, even if the items have different kinds", async () => {
  const { items, ...rest } = listOf(1000);
  const kinds = ["ConfigMap", "ConfigMap", "Pod", undefined];
  const itemsWithKinds = items.map((item, at) =>
    kinds[at % 4] ? { ...item, kind: kinds[at % 4], apiVersion: "v1" } : item,
  );
  const stream = listStream({ ...rest, items: itemsWithKinds }, createCachingJsonSerializer(), {
    includesTypeMeta: false,
  });
  expect(await new Response(stream).json()).toEqual({ ...rest, items });
});

test("additional pages are appended to the list, even after an empty page", async () => {
  const { items, ...rest } = listOf(700);
  const laterPages = async function* () {
    yield [];
    yield items.slice(200, 450);
    yield items.slice(450);
  };
  const firstPage = { ...rest, items: items.slice(0, 200) };
  const chunks: Uint8Array[] = [];
  for await (const chunk of listStream(
    firstPage,
    createCachingJsonSerializer(),
    { includesTypeMeta: true },
    laterPages(),
  ))
    chunks.push(chunk);
  expect(JSON.parse(Buffer.concat(chunks).toString())).toEqual({ ...rest, items });
});

test("an object with an items field keeps the precision of its 64-bit integers, whether buffered or streamed", async () => {
  const objectOf = (length: number) => ({
    kind: "AllowList",
    spec: { id: 9007199254740993n },
    items: Array(length).fill(1),
  });
  const serialize = createCachingJsonSerializer();
  const chunks: Uint8Array[] = [];
  for await (const chunk of listStream(objectOf(500), serialize, { includesTypeMeta: true })) chunks.push(chunk);
  for (const bytes of [serialize(objectOf(1)), Buffer.concat(chunks)])
    expect(new TextDecoder().decode(bytes)).toStartWith(
      '{"kind":"AllowList","spec":{"id":9007199254740993},"items":[1',
    );
});

test("an item that exceeds the chunk size is sent in a chunk of its own", async () => {
  const longItem = { metadata: { name: "long" }, data: { text: "a".repeat(100_000) } };
  const list = { ...listOf(0), items: [longItem, longItem, longItem] };
  const chunks: Uint8Array[] = [];
  for await (const chunk of listStream(list, createCachingJsonSerializer(), { includesTypeMeta: true }))
    chunks.push(chunk);
  expect(chunks).toHaveLength(3);
  expect(JSON.parse(Buffer.concat(chunks).toString())).toEqual(list);
});

test("short lists and other objects are not streamed", () => {
  expect([isLongList(listOf(499)), isLongList(listOf(500)), isLongList({ items: Array(500) })]).toEqual([
    false,
    true,
    false,
  ]);
});
