import type { JsonSchema } from "../apiextensions/json_schema.ts";
import type { ConvertedObjects, KubeObject, Versions } from "../kind.ts";
import type { DeepReadonly } from "../schema.ts";
import { hasDefaults, setDefaults } from "./defaulting.ts";
import { prune } from "./prune.ts";

type ReadonlyObject = DeepReadonly<KubeObject>;

/** Converts objects to `apiVersion` through the CRD's conversion webhook. Returns them in the same order. */
export type Converter = (objects: readonly ReadonlyObject[], apiVersion: string) => Promise<ConvertedObjects>;

export interface VersionsOptions {
  readonly group: string;
  readonly plural: string;
  readonly storedVersion: string;
  /** The version that controllers use if the storage version is not served. */
  readonly controllerVersion?: string;
  /** The schemas of all versions, served or not, by apiVersion. */
  readonly schemas: ReadonlyMap<string, JsonSchema>;
  /** Undefined if the CRD's conversion strategy is `None`, which changes only the apiVersion. */
  readonly converter: Converter | undefined;
}

/**
 * Creates the version conversion for a custom resource. Each object is defaulted with the schema of its current
 * version, converted, and pruned with the schema of the target version. Conversion runs on reads as well as writes, so
 * schema changes also apply to objects that are already stored.
 */
export function createVersionConversion({ schemas, converter, ...resource }: VersionsOptions): Versions {
  return {
    ...resource,
    convert(objects, apiVersion) {
      const defaulted = objects.map((object) => withDefaults(schemas.get(object.apiVersion ?? ""), object));
      const pruneAll = (converted: ConvertedObjects) =>
        converted.map((object) => pruneToSchema(schemas.get(apiVersion), object));
      const toConvert = defaulted.filter((object) => object.apiVersion !== apiVersion);
      if (toConvert.length === 0) return pruneAll(defaulted);
      if (converter === undefined)
        return pruneAll(
          defaulted.map((object) => (object.apiVersion === apiVersion ? object : { ...object, apiVersion })),
        );
      return converter(toConvert, apiVersion).then((converted) => {
        const convertedIterator = converted[Symbol.iterator]();
        return pruneAll(
          defaulted.map((object) =>
            object.apiVersion === apiVersion ? object : (convertedIterator.next().value ?? object),
          ),
        );
      });
    },
  };
}

/** Returns a copy of the object with the schema's defaults applied, or the object itself if no default applies. */
function withDefaults(schema: JsonSchema | undefined, object: ReadonlyObject): ReadonlyObject {
  if (!hasDefaults(schema)) return object;
  const copy = structuredClone(object);
  return setDefaults(schema, copy) ? copy : object;
}

function pruneToSchema(schema: JsonSchema | undefined, object: ReadonlyObject): ReadonlyObject {
  // Safe cast: pruning only removes fields, and the metadata was checked on write.
  return schema === undefined ? object : (prune(schema, object, { fillRequired: false }).object as ReadonlyObject);
}
