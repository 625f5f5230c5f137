import { concatBytes } from "../../../lib/bytes.ts";
import type { CoreEvent, JsonSerializer } from "../../core.ts";

const encoder = new TextEncoder();
const lineEnd = encoder.encode("}\n");
const linePrefixes = {
  ADDED: encoder.encode('{"type":"ADDED","object":'),
  MODIFIED: encoder.encode('{"type":"MODIFIED","object":'),
  DELETED: encoder.encode('{"type":"DELETED","object":'),
  BOOKMARK: encoder.encode('{"type":"BOOKMARK","object":'),
};

/**
 * How many encoded events to cache. All watchers receive an event at about the same time, so a small cache is enough.
 */
const maxCachedLines = 64;

interface Line extends CoreEvent {
  readonly bytes: Uint8Array;
}

/** The recently encoded lines for each serializer, oldest first. */
const linesBySerializer = new WeakMap<JsonSerializer, Line[]>();

/** Encodes a watch event as a JSON line. The bytes are shared by all watchers and must not be modified. */
export function encodeEventLine({ type, object }: CoreEvent, serialize: JsonSerializer): Uint8Array {
  const lines = linesBySerializer.get(serialize) ?? [];
  if (lines.length === 0) linesBySerializer.set(serialize, lines);
  for (let at = lines.length - 1; at >= 0; at--) {
    const line = lines[at];
    if (line !== undefined && line.object === object && line.type === type) return line.bytes;
  }
  const bytes = concatBytes([linePrefixes[type], serialize(object), lineEnd]);
  lines.push({ type, object, bytes });
  if (lines.length > maxCachedLines) lines.shift();
  return bytes;
}
