/** Renders an object as YAML, and computes the patch for an edit. The functions here are pure. */
import { isRecord } from "../../../lib/record.ts";
import { goYaml } from "../../../lib/yaml/go_yaml.ts";

export type Json = Readonly<Record<string, unknown>>;

/** Removes managedFields and kubectl's last-applied annotation, which are not meant for users. */
export function withoutApplyMetadata(object: Json): Json {
  const {
    managedFields: _,
    annotations: allAnnotations,
    ...otherMetadata
  } = isRecord(object.metadata) ? object.metadata : {};
  const { "kubectl.kubernetes.io/last-applied-configuration": __, ...annotations } = isRecord(allAnnotations)
    ? allAnnotations
    : {};
  const metadata = Object.keys(annotations).length === 0 ? otherMetadata : { ...otherMetadata, annotations };
  const { apiVersion, kind, metadata: _replaced, status, ...rest } = object;
  return {
    apiVersion,
    kind,
    metadata,
    ...rest,
    ...(status === undefined ? {} : { status }),
  };
}

/** Formats YAML as kubectl does, but without sorting keys or folding lines. */
export const yamlOf = (value: unknown): string => goYaml(value, { width: Number.POSITIVE_INFINITY, sortsKeys: false });

/** The JSON merge patch (RFC 7386) that turns `from` into `to`. */
export function patchOf(from: Json, to: Json): Json {
  const keys = [...new Set([...Object.keys(from), ...Object.keys(to)])];
  return Object.fromEntries(
    keys.flatMap((key): [string, unknown][] => {
      const [before, after] = [from, to].map((one) => (Object.hasOwn(one, key) ? (one[key] ?? null) : null));
      if (!isRecord(before) || !isRecord(after))
        return JSON.stringify(before) === JSON.stringify(after) ? [] : [[key, after]];
      const nested = patchOf(before, after);
      return Object.keys(nested).length === 0 ? [] : [[key, nested]];
    }),
  );
}

/** Returns the paths of the fields that the two patches set to different values. */
export function conflictsOf(localPatch: Json, remotePatch: Json): string[] {
  return Object.entries(localPatch).flatMap(([key, value]) => {
    if (!Object.hasOwn(remotePatch, key)) return [];
    const other = remotePatch[key];
    if (isRecord(value) && isRecord(other))
      return conflictsOf(value, other).map((nestedPath) => `${key}.${nestedPath}`);
    return JSON.stringify(value) === JSON.stringify(other) ? [] : [key];
  });
}
