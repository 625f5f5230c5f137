import { describe, expect, test } from "bun:test";
import { brotliDecompressSync } from "node:zlib";
import { allKinds } from "../../../kinds/all.ts";
import { checkMessage } from "../../../kinds/machinery/check.ts";
import { KindRegistry } from "../../../kinds/registry.ts";
import { isRecord } from "../../../lib/record.ts";
import { createCachingJsonSerializer } from "../../registry/storage/json_serializer.ts";
import { stringAt } from "./json_value.ts";
import { decodeMessage, readEnvelope } from "./protobuf.ts";
import { encodeObject } from "./protobuf_encoder.ts";
import packed from "./testdata/typed_objects.json" with { type: "json" };
import { schemaOf } from "./wire_kinds.ts";

/**
 * Request bodies from Go's typed clients, each in protobuf and JSON. Each kind appears twice: with every field set, and
 * with every struct present but empty.
 */
const objects: unknown = JSON.parse(
  new TextDecoder().decode(brotliDecompressSync(Uint8Array.fromBase64(packed.brotli))),
);
const kinds = new KindRegistry(allKinds);

/** Removes null, {} and [], which clients treat as absent. */
function withoutEmpty(value: unknown): unknown {
  if (Array.isArray(value)) return value.map(withoutEmpty);
  if (!isRecord(value)) return value;
  const entries = Object.entries(value).map(([key, member]) => [key, withoutEmpty(member)] as const);
  return Object.fromEntries(
    entries.filter(([, member]) => member !== null && (typeof member !== "object" || Object.keys(member).length > 0)),
  );
}

describe("a body from Go's typed clients decodes the same from protobuf and JSON:", () => {
  for (const [index, object] of (Array.isArray(objects) ? objects : []).entries()) {
    if (!isRecord(object)) continue;
    const { apiVersion, kind, raw } = readEnvelope(Uint8Array.fromBase64(stringAt(object, "protobuf")));
    const schema = schemaOf(kinds, apiVersion, kind);
    const name = `${apiVersion} ${kind}, ${index % 2 === 0 ? "full" : "empty"}`;
    test(name, () => {
      if (schema === undefined) throw new Error(`${apiVersion} ${kind} is not served`);
      const decoded = { apiVersion, kind, ...decodeMessage(schema, raw) };
      const [fromProtobuf, fromJson] = [decoded, object.json].map((body) => checkMessage(schema, body));
      expect(withoutEmpty(fromProtobuf?.object)).toEqual(withoutEmpty(fromJson?.object));
      expect([fromProtobuf?.problems, fromJson?.problems]).toEqual([[], []]);
      const encoded = readEnvelope(encodeObject(kinds, object.json));
      const roundTripped = {
        apiVersion: encoded.apiVersion,
        kind: encoded.kind,
        ...decodeMessage(schema, encoded.raw),
      };
      expect(withoutEmpty(checkMessage(schema, roundTripped).object)).toEqual(withoutEmpty(fromJson?.object));
    });
  }
});

test("a ControllerRevision's data keeps its order and has Go's escapes, in JSON and protobuf", () => {
  const revision = { apiVersion: "apps/v1", kind: "ControllerRevision", revision: 1, data: { b: "2>&1", a: 1 } };
  for (const bytes of [createCachingJsonSerializer()(revision), encodeObject(kinds, revision)])
    expect(new TextDecoder().decode(bytes)).toContain('{"b":"2\\u003e\\u00261","a":1}');
});
