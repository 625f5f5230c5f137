import { concatBytes } from "../../../lib/bytes.ts";
import { stringifyJson } from "../../../lib/json/text.ts";
import { isRecord } from "../../../lib/record.ts";
import type { JsonBytes } from "../../core.ts";
import { isList } from "../codec/json_value.ts";
import { pullStream } from "./pull_stream.ts";

const encoder = new TextEncoder();
const comma = encoder.encode(",");
const open = encoder.encode("{");
const end = encoder.encode("]}\n");
/** Lists with fewer items are sent whole. */
const streamedItems = 500;
const chunkBytes = 64 << 10;

export interface ItemList {
  readonly items: readonly unknown[];
}

export function isItemList(object: unknown): object is ItemList {
  return isRecord(object) && isList(object) && Array.isArray(object.items);
}

/** `hasMore`: others follow those that are in it. */
export function isLongList(object: unknown, hasMore = false): object is ItemList {
  return isItemList(object) && (hasMore || object.items.length >= streamedItems);
}

/** Items of a built-in kind do not repeat the kind that their list names. */
export interface ListForm {
  readonly namesKinds: boolean;
}

/** A short list, at once. */
export function encodeList(
  { items, ...rest }: ItemList,
  jsonBytes: JsonBytes,
  form: ListForm,
): Uint8Array<ArrayBuffer> {
  const parts: Uint8Array[] = [headOf(rest)];
  for (const [index, one] of items.entries()) {
    if (index > 0) parts.push(comma);
    parts.push(...itemParts(jsonBytes(one), form));
  }
  return concatBytes([...parts, end]);
}

const headOf = (rest: object) => encoder.encode(`${stringifyJson(rest).slice(0, -1)},"items":[`);

/** The bytes that the item shares with everyone, without `"kind":"...","apiVersion":"...",` where it is not wanted. */
function itemParts(bytes: Uint8Array, { namesKinds }: ListForm): Uint8Array[] {
  if (namesKinds) return [bytes];
  const head = kindAtStart.exec(decoder.decode(bytes.subarray(0, longestHead)))?.[0];
  return head === undefined ? [bytes] : [open, bytes.subarray(head.length)];
}

const decoder = new TextDecoder();
const longestHead = 200;
const kindAtStart = /^\{"kind":"[\w.-]*","apiVersion":"[\w./-]*",/;

/**
 * A list as JSON, put together as its reader takes it from the bytes that its items share with everyone: however long it is, no more
 * than a chunk of it is ever made, and others have their turn between two chunks. `more`: the items that follow.
 */
export function listStream(
  list: ItemList,
  jsonBytes: JsonBytes,
  form: ListForm,
  more: AsyncIterable<readonly unknown[]> = noPages(),
): ReadableStream<Uint8Array> {
  return pullStream<Uint8Array>({
    source: chunksOf(list, jsonBytes, form, more),
    encode: (chunk) => chunk,
    release: () => undefined,
  });
}

async function* noPages(): AsyncGenerator<readonly unknown[]> {}

async function* chunksOf(
  { items, ...rest }: ItemList,
  jsonBytes: JsonBytes,
  form: ListForm,
  more: AsyncIterable<readonly unknown[]>,
): AsyncGenerator<Uint8Array, undefined> {
  let parts: Uint8Array[] = [headOf(rest)];
  let size = parts[0]?.length ?? 0;
  let isFirst = true;
  for await (const page of pagesOf(items, more))
    for (const one of page) {
      const item = jsonBytes(one);
      size += item.length + comma.length;
      if (size > chunkBytes && parts.length > 1) {
        yield concatBytes(parts);
        parts = [];
        size = item.length + comma.length;
      }
      if (!isFirst) parts.push(comma);
      isFirst = false;
      parts.push(...itemParts(item, form));
    }
  yield concatBytes([...parts, end]);
}

async function* pagesOf(
  first: readonly unknown[],
  more: AsyncIterable<readonly unknown[]>,
): AsyncGenerator<readonly unknown[]> {
  yield first;
  yield* more;
}
