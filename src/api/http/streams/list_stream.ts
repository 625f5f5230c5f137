import { stringifyJson } from "../../../lib/json/text.ts";
import { isRecord } from "../../../lib/record.ts";
import type { JsonSerializer } from "../../core.ts";
import { isList } from "../codec/json_value.ts";
import { pullStream } from "./pull_stream.ts";

const encoder = new TextEncoder();
const comma = 0x2c;
const noBytes = new Uint8Array();
const listSuffix = encoder.encode("]}\n");
/** Lists with fewer items are sent in one piece. */
const minStreamedItems = 500;
const chunkBytes = 64 << 10;

export interface ItemList {
  readonly items: readonly unknown[];
}

export function isItemList(object: unknown): object is ItemList {
  return isRecord(object) && isList(object) && Array.isArray(object.items);
}

/**
 * Whether the object is a list that is long enough to be streamed. `hasMore` is true if more pages follow the items in
 * `object`.
 */
export function isLongList(object: unknown, hasMore = false): object is ItemList {
  return isItemList(object) && (hasMore || object.items.length >= minStreamedItems);
}

export interface ListEncodingOptions {
  /** Whether each item includes kind and apiVersion. Items of built-in kinds omit them. */
  readonly includesTypeMeta: boolean;
}

/** Encodes a short list in one piece. */
export function encodeList(
  { items, ...rest }: ItemList,
  serialize: JsonSerializer,
  options: ListEncodingOptions,
): Uint8Array<ArrayBuffer> {
  const writer = new ListWriter(rest, options);
  for (const object of items) writer.add(serialize(object));
  return writer.takeChunk(listSuffix);
}

/**
 * Assembles a JSON list in chunks, from items that are already serialized. It avoids allocating memory for each item,
 * because those allocations would take most of the time.
 */
class ListWriter {
  readonly #options: ListEncodingOptions;
  /** The JSON up to and including `"items":[`. It is emptied once the first chunk is taken. */
  #head: Uint8Array;
  #items: Uint8Array[] = [];
  #itemBytes = 0;
  #isFirst = true;
  /** The previous item's prefix: `{"kind":"...","apiVersion":"...",`. */
  #kindPrefix: Uint8Array | undefined;

  constructor(envelope: object, options: ListEncodingOptions) {
    this.#options = options;
    this.#head = encoder.encode(`${stringifyJson(envelope).slice(0, -1)},"items":[`);
  }

  /** Whether the item fits into the current chunk. An empty chunk accepts an item of any size. */
  fitsInChunk(item: Uint8Array): boolean {
    return this.#items.length === 0 || this.#head.length + this.#itemBytes + item.length + 1 <= chunkBytes;
  }

  add(item: Uint8Array): void {
    this.#items.push(item);
    this.#itemBytes += item.length + 1;
  }

  /** Returns the JSON of the items that were added since the last call, followed by `tail`. */
  takeChunk(tail = noBytes): Uint8Array<ArrayBuffer> {
    const chunk = new Uint8Array(this.#head.length + this.#itemBytes + tail.length);
    chunk.set(this.#head);
    let at = this.#head.length;
    for (const item of this.#items) {
      if (!this.#isFirst) chunk[at++] = comma;
      this.#isFirst = false;
      chunk.set(item, at);
      const omittedBytes = this.#options.includesTypeMeta ? 0 : this.#kindFieldsLength(item);
      if (omittedBytes > 0) chunk.copyWithin(at + 1, at + 1 + omittedBytes, at + item.length);
      at += item.length - omittedBytes;
    }
    chunk.set(tail, at);
    this.#head = noBytes;
    this.#items = [];
    this.#itemBytes = 0;
    return chunk.subarray(0, at + tail.length);
  }

  /**
   * Returns the length of the `"kind":"...","apiVersion":"...",` text that follows the item's opening brace. Returns 0
   * if the item does not start with those fields.
   */
  #kindFieldsLength(item: Uint8Array): number {
    if (this.#kindPrefix === undefined || !startsWith(item, this.#kindPrefix)) {
      const prefix = kindPrefixPattern.exec(decoder.decode(item.subarray(0, maxPrefixBytes)))?.[0];
      if (prefix === undefined) return 0;
      this.#kindPrefix = item.subarray(0, prefix.length);
    }
    return this.#kindPrefix.length - 1;
  }
}

function startsWith(bytes: Uint8Array, prefix: Uint8Array): boolean {
  for (let at = 0; at < prefix.length; at++) if (bytes[at] !== prefix[at]) return false;
  return true;
}

const decoder = new TextDecoder();
const maxPrefixBytes = 200;
const kindPrefixPattern = /^\{"kind":"[\w.-]*","apiVersion":"[\w./-]*",/;

/**
 * Streams a list as JSON. Each chunk is assembled from the items' cached bytes when the client is ready for it. So only
 * one chunk is in memory at a time, and other requests can run between chunks.
 */
export function listStream(
  list: ItemList,
  serialize: JsonSerializer,
  options: ListEncodingOptions,
  remainingPages: AsyncIterable<readonly unknown[]> = noPages(),
): ReadableStream<Uint8Array> {
  return pullStream<Uint8Array>({
    source: chunksOf(list, serialize, options, remainingPages),
    encode: (chunk) => chunk,
    release: () => undefined,
  });
}

async function* noPages(): AsyncGenerator<readonly unknown[]> {}

async function* chunksOf(
  { items, ...rest }: ItemList,
  serialize: JsonSerializer,
  options: ListEncodingOptions,
  remainingPages: AsyncIterable<readonly unknown[]>,
): AsyncGenerator<Uint8Array, undefined> {
  const writer = new ListWriter(rest, options);
  for await (const page of pagesOf(items, remainingPages))
    for (const object of page) {
      const item = serialize(object);
      if (!writer.fitsInChunk(item)) yield writer.takeChunk();
      writer.add(item);
    }
  yield writer.takeChunk(listSuffix);
}

async function* pagesOf(
  first: readonly unknown[],
  remainingPages: AsyncIterable<readonly unknown[]>,
): AsyncGenerator<readonly unknown[]> {
  yield first;
  yield* remainingPages;
}
