/** Reads and edits the values of a config object (a Secret or a ConfigMap) as text. The functions here are pure. */
import { EditConflict } from "./workload.ts";

export type ConfigKind = "Secret" | "ConfigMap";

export interface ConfigRef {
  readonly kind: ConfigKind;
  readonly name: string;
}

/** A Secret or a ConfigMap. */
export interface ConfigObject {
  readonly metadata: {
    readonly resourceVersion?: string;
    readonly labels?: Readonly<Record<string, string>>;
    readonly annotations?: Readonly<Record<string, string>>;
  };
  readonly immutable?: boolean;
  readonly data?: Readonly<Record<string, string>>;
}

export const pluralOf = (kind: ConfigKind) => (kind === "Secret" ? "secrets" : "configmaps");

export function encodeValue(kind: ConfigKind, text: string): string {
  if (kind === "ConfigMap") return text;
  return btoa(Array.from(new TextEncoder().encode(text), (byte) => String.fromCharCode(byte)).join(""));
}

/** Decodes a stored value. Returns undefined if it is not UTF-8, because editing it in a form would corrupt it. */
export function decodeValue(kind: ConfigKind, stored: string): string | undefined {
  if (kind === "ConfigMap") return stored;
  try {
    const bytes = Uint8Array.from(atob(stored), (character) => character.charCodeAt(0));
    return new TextDecoder("utf-8", { fatal: true, ignoreBOM: true }).decode(bytes);
  } catch {
    return undefined;
  }
}

export function storedValue({ data = {} }: ConfigObject, key: string): string | undefined {
  return Object.hasOwn(data, key) ? data[key] : undefined;
}

export const isValidKey = (key: string) => /^[\w.-]{1,253}$/.test(key) && key !== "." && !key.startsWith("..");

/**
 * Builds a merge patch for the edited keys. A value of undefined in `edits` removes the key.
 *
 * `base` is the object as it was when the user started editing, and `latest` is the object now. Throws EditConflict if
 * an edited key differs between the two. The patch includes the resourceVersion of `latest`, so the API server rejects
 * the patch if the object changes again.
 */
export function keysPatch(
  kind: ConfigKind,
  base: ConfigObject,
  latest: ConfigObject,
  edits: ReadonlyMap<string, string | undefined>,
) {
  const conflicts = [...edits.keys()].filter((key) => storedValue(base, key) !== storedValue(latest, key));
  if (conflicts.length > 0) throw new EditConflict(conflicts);
  const data = [...edits].map(([key, text]) => [key, text === undefined ? null : encodeValue(kind, text)]);
  return { metadata: { resourceVersion: latest.metadata.resourceVersion }, data: Object.fromEntries(data) };
}
