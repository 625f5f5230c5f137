import type { Column, ConvertedObjects, KubeObject, Observed, Versions } from "../kind.ts";
import type { DeepReadonly } from "../schema.ts";

/** Converts objects of one version to and from the storage version. A round trip must be lossless. */
export interface Conversion<T extends KubeObject, Stored extends KubeObject> {
  toStored(object: DeepReadonly<T>): DeepReadonly<Stored>;
  fromStored(object: DeepReadonly<Stored>): DeepReadonly<T>;
}

/**
 * Creates the converter (`Versions`) for a built-in resource that has several API versions. `conversions` has one entry
 * per apiVersion, except for the storage version. All conversions go through the storage version.
 */
export function createVersionConverter(
  resource: Pick<Versions, "group" | "plural" | "storedVersion">,
  conversions: Readonly<Record<string, Conversion<KubeObject, KubeObject>>>,
): Versions {
  const conversionFor = (apiVersion: string) =>
    Object.hasOwn(conversions, apiVersion) ? conversions[apiVersion] : undefined;
  return {
    ...resource,
    convert: (objects, apiVersion): ConvertedObjects =>
      objects.map((object) => {
        if (object.apiVersion === apiVersion) return object;
        const stored = conversionFor(object.apiVersion ?? "")?.toStored(object) ?? object;
        return conversionFor(apiVersion)?.fromStored(stored) ?? stored;
      }),
  };
}

/** Adapts the storage version's columns to objects of another version. */
export function convertColumns<T extends KubeObject, Stored extends KubeObject>(
  conversion: Conversion<T, Stored>,
  columns: readonly Column<Stored>[],
): Column<T>[] {
  return columns.map((column) => ({
    ...column,
    // The casts are safe: `Observed` only makes metadata, spec and status required, and the conversion preserves those
    // fields.
    cell: (object, nowMs) => column.cell(conversion.toStored(object as DeepReadonly<T>) as Observed<Stored>, nowMs),
  }));
}

/** Converts `object` to the storage version, applies `change`, and writes the result back into `object`. */
export function updateViaStorageVersion<T extends KubeObject, Stored extends KubeObject>(
  conversion: Conversion<T, Stored>,
  object: T,
  change: (stored: Stored) => void,
): void {
  // Casting away readonly is safe, because both clones are private to this function.
  const stored = structuredClone(conversion.toStored(object as DeepReadonly<T>)) as Stored;
  change(stored);
  const changed = structuredClone(conversion.fromStored(stored as DeepReadonly<Stored>)) as T;
  const { metadata } = object;
  replaceContents(object, changed);
  // Update the metadata in place, because the API server's request handling still holds a reference to the original
  // metadata object.
  if (metadata === undefined) return;
  replaceContents(metadata, changed.metadata ?? {});
  object.metadata = metadata;
}

function replaceContents(object: object, source: object): void {
  for (const field of Object.keys(object)) if (!Object.hasOwn(source, field)) Reflect.deleteProperty(object, field);
  Object.assign(object, source);
}
