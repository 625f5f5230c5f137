import { parseJson, stringifyJson } from "../../../lib/json/text.ts";
import { isRecord } from "../../../lib/record.ts";
import { type ApiObject, deepFreeze, type StoredObject } from "../object.ts";
import { addNewerDefaults, withoutNewerDefaults } from "./newer_defaults.ts";

/**
 * A stored value: one byte, the format's version, then JSON in UTF-8. resourceVersion is not in it: it is the store's
 * modRevision, which only the store knows.
 */
const formatVersion = 1;

const encoder = new TextEncoder();
const decoder = new TextDecoder("utf-8", { fatal: true });

export class StoredValueError extends Error {
  override readonly name = "StoredValueError";
}

export function encodeStored(object: ApiObject): Uint8Array {
  const isNew = object.metadata.resourceVersion === undefined;
  const stored = isNew ? object : { ...object, metadata: { ...object.metadata, resourceVersion: undefined } };
  return encoder.encode(String.fromCharCode(formatVersion) + stringifyJson(withoutNewerDefaults(stored)));
}

/** Throws StoredValueError: a newer version wrote it, or it is damaged. */
export function decodeStored(key: string, value: Uint8Array, modRevision: number): StoredObject {
  if (value[0] !== formatVersion)
    throw new StoredValueError(
      `Cannot read ${key}: it has format version ${value[0] ?? "none"}, but this release supports version ${formatVersion}. ` +
        "Run the version of Wherry that wrote it, or a later one.",
    );
  let object: unknown;
  try {
    object = parseJson(decoder.decode(value.subarray(1)));
  } catch (error) {
    throw new StoredValueError(`Cannot read ${key}: the stored value is not JSON`, { cause: error });
  }
  if (!isRecord(object) || !isRecord(object.metadata))
    throw new StoredValueError(`Cannot read ${key}: the stored value is not an object with metadata`);
  object.metadata.resourceVersion = String(modRevision);
  addNewerDefaults(object);
  // Written by encodeStored from an object whose identity was filled in and whose types were checked.
  return deepFreeze(object as unknown as StoredObject);
}
