import type { ResourceName } from "../../../kinds/meta/status_error.ts";
import { keyBytes as nameBytes, keyText as nameText } from "../../../store/bytes.ts";
import type { KeyValue } from "../../../store/store.ts";

/** The layout of keys in the store. */

const encoder = new TextEncoder();
const decoder = new TextDecoder();

export function keyBytes(key: string): Uint8Array {
  return encoder.encode(key);
}

export function keyText(key: Uint8Array): string {
  return decoder.decode(key);
}

/**
 * Converts a key to its "store name", the string by which the store identifies the key internally. This is unrelated to
 * an object's name. The string has one character for each UTF-8 byte of the key, so an ASCII key is unchanged.
 */
export function storeName(key: string): string {
  return isAscii(key) ? key : nameText(keyBytes(key));
}

export function storeNameOf(kv: KeyValue): string {
  return kv.name ?? nameText(kv.key);
}

export function keyFromStoreName(name: string): string {
  return isAscii(name) ? name : keyText(nameBytes(name));
}

const isAscii = (text: string) => /^[\0-\x7f]*$/.test(text);

/** The key prefix of a resource's objects, optionally in one namespace. The prefix is the same for all API versions. */
export function collectionPrefix(resource: ResourceName, namespace?: string): string {
  // Despite its name, `resource.versions` is not a list. It is the canonical group and plural of a resource that is
  // served in several API versions.
  const { group, plural } = resource.versions ?? resource;
  const prefix = `/registry/${group === "" ? "core" : group}/${plural}/`;
  return namespace === undefined ? prefix : `${prefix}${namespace}/`;
}

export function objectKey(resource: ResourceName, namespace: string | undefined, name: string): string {
  return collectionPrefix(resource, namespace) + name;
}

/** Returns the exclusive end of the range of keys that start with `prefix`. The prefix must be non-empty ASCII. */
export function prefixEnd(prefix: string): Uint8Array {
  const end = keyBytes(prefix);
  const last = end.length - 1;
  end[last] = (end[last] ?? 0) + 1;
  return end;
}
