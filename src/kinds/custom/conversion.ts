import type { JsonSchema } from "../apiextensions/json_schema.ts";
import type { Converted, KubeObject, Versions } from "../kind.ts";
import type { DeepReadonly } from "../schema.ts";
import { hasDefaults, setDefaults } from "./defaulting.ts";
import { prune } from "./prune.ts";

type Shared = DeepReadonly<KubeObject>;

/** Converts objects between versions (strategy Webhook). Returns them in the same order. */
export type Converter = (objects: readonly Shared[], apiVersion: string) => Promise<Converted>;

export interface VersionsOptions {
  readonly group: string;
  readonly plural: string;
  readonly storedVersion: string;
  readonly lookVersion?: string;
  /** By apiVersion; of every version that the definition has, served or not. */
  readonly schemas: ReadonlyMap<string, JsonSchema>;
  /** Absent: strategy None, where only the apiVersion changes. */
  readonly converter: Converter | undefined;
}

/**
 * What happens to an object between the store and a client, either way: the defaults of the version that it is in, conversion, and pruning by the
 * schema of the version that it is to be in. So what a schema has gained since the object was written is there, and what it has lost is not.
 */
export function customVersions({ schemas, converter, ...resource }: VersionsOptions): Versions {
  return {
    ...resource,
    convert(objects, apiVersion) {
      const ready = objects.map((object) => withDefaults(schemas.get(object.apiVersion ?? ""), object));
      const finish = (converted: Converted) => converted.map((object) => pruned(schemas.get(apiVersion), object));
      const others = ready.filter((object) => object.apiVersion !== apiVersion);
      if (others.length === 0) return finish(ready);
      if (converter === undefined)
        return finish(ready.map((object) => (object.apiVersion === apiVersion ? object : { ...object, apiVersion })));
      return converter(others, apiVersion).then((converted) => {
        const next = converted[Symbol.iterator]();
        return finish(
          ready.map((object) => (object.apiVersion === apiVersion ? object : (next.next().value ?? object))),
        );
      });
    },
  };
}

/** The object itself where nothing is missing. */
function withDefaults(schema: JsonSchema | undefined, object: Shared): Shared {
  if (!hasDefaults(schema)) return object;
  const copy = structuredClone(object);
  return setDefaults(schema, copy) ? copy : object;
}

function pruned(schema: JsonSchema | undefined, object: Shared): Shared {
  // Only takes fields away; metadata was checked when it was written.
  return schema === undefined ? object : (prune(schema, object, { fillRequired: false }).object as Shared);
}
