import { concatBytes } from "../../../lib/bytes.ts";
import type { CoreEvent, JsonBytes } from "../../core.ts";

const encoder = new TextEncoder();
const lineEnd = encoder.encode("}\n");
const heads = {
  ADDED: encoder.encode('{"type":"ADDED","object":'),
  MODIFIED: encoder.encode('{"type":"MODIFIED","object":'),
  DELETED: encoder.encode('{"type":"DELETED","object":'),
  BOOKMARK: encoder.encode('{"type":"BOOKMARK","object":'),
};

/** Watchers take an event at about the same time: so many of the last lines serve all of them. */
const keptLines = 64;

interface Line extends CoreEvent {
  readonly bytes: Uint8Array;
}

/** The newest last. */
const linesOf = new WeakMap<JsonBytes, Line[]>();

/** The line of a watch, made once for all who are sent the same event. Not to be changed. */
export function eventLine({ type, object }: CoreEvent, jsonBytes: JsonBytes): Uint8Array {
  const lines = linesOf.get(jsonBytes) ?? [];
  if (lines.length === 0) linesOf.set(jsonBytes, lines);
  for (let at = lines.length - 1; at >= 0; at--) {
    const line = lines[at];
    if (line !== undefined && line.object === object && line.type === type) return line.bytes;
  }
  const bytes = concatBytes([heads[type], jsonBytes(object), lineEnd]);
  lines.push({ type, object, bytes });
  if (lines.length > keptLines) lines.shift();
  return bytes;
}
