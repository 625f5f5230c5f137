import { parseJson, stringifyJson } from "../../../lib/json/text.ts";
import { isRecord } from "../../../lib/record.ts";
import { type ApiObject, deepFreeze, type StoredObject } from "../object.ts";
import { addNewerDefaults, withoutNewerDefaults } from "./newer_defaults.ts";

/**
 * A stored value is one byte for the format version, followed by UTF-8 JSON. It omits the resourceVersion, which is the
 * modRevision that the store assigns.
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
  // Omit the defaults of newer fields. `decodeStored` adds them back.
  return encoder.encode(String.fromCharCode(formatVersion) + stringifyJson(withoutNewerDefaults(stored)));
}

/** Decodes a stored value. Throws StoredValueError if the value is corrupt or has a newer format. */
export function decodeStored(key: string, value: Uint8Array, modRevision: number): StoredObject {
  if (value[0] !== formatVersion)
    throw new StoredValueError(
      `Cannot read ${key}: it has format version ${value[0] ?? "none"}, but this release supports version ${formatVersion}. ` +
        "Run the version of Wherry that wrote it, or a later one.",
    );
  let object: unknown;
  try {
    // Strip the version byte from the decoded text, not from the bytes. Calling `subarray` on the bytes would allocate
    // an ArrayBuffer that lives as long as the stored value.
    object = parseJson(decoder.decode(value).slice(1));
  } catch (error) {
    throw new StoredValueError(`Cannot read ${key}: the stored value is not JSON`, { cause: error });
  }
  if (!isRecord(object) || !isRecord(object.metadata))
    throw new StoredValueError(`Cannot read ${key}: the stored value is not an object with metadata`);
  object.metadata.resourceVersion = String(modRevision);
  addNewerDefaults(object);
  // Safe cast: the object's types were checked, and its name and uid were set, before `encodeStored` wrote it.
  return deepFreeze(object as unknown as StoredObject);
}
