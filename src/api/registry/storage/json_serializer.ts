import { withGoEscapes } from "../../../lib/json/go_json.ts";
import { stringifyJson } from "../../../lib/json/text.ts";
import { isRecord } from "../../../lib/record.ts";
import type { JsonSerializer } from "../../core.ts";

const encoder = new TextEncoder();

/**
 * Returns a JSON serializer that caches the bytes of frozen objects for as long as each object lives. A list is
 * assembled from the bytes of its items.
 */
export function createCachingJsonSerializer(): JsonSerializer {
  const cache = new WeakMap<object, Uint8Array>();
  const bytesOf = (object: unknown): Uint8Array => {
    if (typeof object !== "object" || object === null) return encoder.encode(stringifyJson(object) ?? "null");
    const cachedBytes = cache.get(object);
    if (cachedBytes) return cachedBytes;
    if (isList(object)) return listBytes(object, bytesOf);
    const json = stringifyJson(withKindFirst(object));
    // Clients compare a ControllerRevision's `data` byte for byte with JSON that Go wrote.
    const bytes = encoder.encode("kind" in object && object.kind === "ControllerRevision" ? withGoEscapes(json) : json);
    // Only immutable objects can be cached.
    if (Object.isFrozen(object)) cache.set(object, bytes);
    return bytes;
  };
  return bytesOf;
}

/**
 * Puts kind and apiVersion first, as Kubernetes does. The list encoder (http/streams/list_stream.ts) relies on this
 * order to strip both fields from each item.
 */
function withKindFirst(object: object): object {
  if (!isRecord(object) || typeof object.kind !== "string" || typeof object.apiVersion !== "string") return object;
  return { kind: object.kind, apiVersion: object.apiVersion, ...object };
}

interface List {
  readonly items: readonly unknown[];
}

function isList(object: object): object is List {
  return isRecord(object) && Array.isArray(object.items) && String(object.kind).endsWith("List");
}

function listBytes(list: List, bytesOf: JsonSerializer): Uint8Array {
  const head = encoder.encode(`${stringifyJson({ ...list, items: undefined }).slice(0, -1)},"items":[`);
  const parts = list.items.map(bytesOf);
  const size = parts.reduce((sum, part) => sum + part.length + 1, head.length + 2);
  const bytes = new Uint8Array(size);
  bytes.set(head);
  let at = head.length;
  for (const [index, part] of parts.entries()) {
    if (index > 0) bytes[at++] = 0x2c;
    bytes.set(part, at);
    at += part.length;
  }
  bytes[at++] = 0x5d;
  bytes[at++] = 0x7d;
  return bytes.subarray(0, at);
}
