import type { Column, Converted, KubeObject, Observed, Versions } from "../kind.ts";
import type { DeepReadonly } from "../schema.ts";

/** Converts objects of one version to and from the storage version. A round trip must be lossless. */
export interface Conversion<T extends KubeObject, Stored extends KubeObject> {
  toStored(object: DeepReadonly<T>): DeepReadonly<Stored>;
  fromStored(object: DeepReadonly<Stored>): DeepReadonly<T>;
}

/** The versions of a built-in resource: each of `others` (by apiVersion) converts to the stored one, and so to each other. */
export function versionsOf(
  resource: Pick<Versions, "group" | "plural" | "storedVersion">,
  others: Readonly<Record<string, Conversion<KubeObject, KubeObject>>>,
): Versions {
  const of = (apiVersion: string) => (Object.hasOwn(others, apiVersion) ? others[apiVersion] : undefined);
  return {
    ...resource,
    convert: (objects, apiVersion): Converted =>
      objects.map((object) => {
        if (object.apiVersion === apiVersion) return object;
        const stored = of(object.apiVersion ?? "")?.toStored(object) ?? object;
        return of(apiVersion)?.fromStored(stored) ?? stored;
      }),
  };
}

/** The columns of the stored version, for objects of another. */
export function columnsThrough<T extends KubeObject, Stored extends KubeObject>(
  conversion: Conversion<T, Stored>,
  columns: readonly Column<Stored>[],
): Column<T>[] {
  return columns.map((column) => ({
    ...column,
    // An object that was observed in one version is one in the other: conversions keep identity, spec and status.
    cell: (object, nowMs) => column.cell(conversion.toStored(object as DeepReadonly<T>) as Observed<Stored>, nowMs),
  }));
}

/** Changes an object in place, in the form of the stored version. */
export function changeAsStored<T extends KubeObject, Stored extends KubeObject>(
  conversion: Conversion<T, Stored>,
  object: T,
  change: (stored: Stored) => void,
): void {
  // Copies, and so nobody else's.
  const stored = structuredClone(conversion.toStored(object as DeepReadonly<T>)) as Stored;
  change(stored);
  const changed = structuredClone(conversion.fromStored(stored as DeepReadonly<Stored>)) as T;
  const { metadata } = object;
  become(object, changed);
  // Others hold on to the metadata while they fill it in.
  if (metadata === undefined) return;
  become(metadata, changed.metadata ?? {});
  object.metadata = metadata;
}

function become(object: object, wanted: object): void {
  for (const field of Object.keys(object)) if (!Object.hasOwn(wanted, field)) Reflect.deleteProperty(object, field);
  Object.assign(object, wanted);
}
