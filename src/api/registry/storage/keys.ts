import type { ResourceName } from "../../../kinds/meta/status_error.ts";
import { keyBytes as nameBytes, keyText as nameText } from "../../../store/bytes.ts";
import type { KeyValue } from "../../../store/store.ts";

/** Where things stand in the store. */

const encoder = new TextEncoder();
const decoder = new TextDecoder();

export function keyBytes(key: string): Uint8Array {
  return encoder.encode(key);
}

export function keyText(key: Uint8Array): string {
  return decoder.decode(key);
}

/** What the store calls a key: one character a byte. It is the same string as ours, but where an object's name goes beyond ASCII. */
export function storeName(key: string): string {
  return isAscii(key) ? key : nameText(keyBytes(key));
}

export function storeNameOf(kv: KeyValue): string {
  return kv.name ?? nameText(kv.key);
}

export function keyOfName(name: string): string {
  return isAscii(name) ? name : keyText(nameBytes(name));
}

const isAscii = (text: string) => /^[\0-\x7f]*$/.test(text);

/** Every object of a resource, in whatever version, or those of one namespace, stand under this prefix. */
export function collectionPrefix(resource: ResourceName, namespace?: string): string {
  const { group, plural } = resource.versions ?? resource;
  const prefix = `/registry/${group === "" ? "core" : group}/${plural}/`;
  return namespace === undefined ? prefix : `${prefix}${namespace}/`;
}

export function objectKey(resource: ResourceName, namespace: string | undefined, name: string): string {
  return collectionPrefix(resource, namespace) + name;
}

/** The first key after all that begin with `prefix`, which is ASCII and not empty. */
export function prefixEnd(prefix: string): Uint8Array {
  const end = keyBytes(prefix);
  const last = end.length - 1;
  end[last] = (end[last] ?? 0) + 1;
  return end;
}
