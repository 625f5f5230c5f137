import type { JsonSchema } from "../apiextensions/json_schema.ts";
import { ObjectMeta } from "../meta/meta.ts";
import {
  any,
  boolean,
  double,
  type Field,
  type FieldOptions,
  int64,
  intOrString,
  json,
  list,
  type Message,
  map,
  message,
  optional,
  string,
  type Type,
} from "../schema.ts";
import { itemSchemaOf, mapValueSchemaOf } from "./prune.ts";

/**
 * Converts a CRD's structural schema to a type descriptor, the same representation that built-in kinds use (see
 * ../schema.ts). Server-side apply needs it to track field ownership. Nested levels are converted lazily.
 */
export function rootDescriptor(name: string, schema: JsonSchema): Message {
  const fields = fieldsOf(name, schema);
  return message(name, {
    ...fields,
    apiVersion: optional([], string),
    kind: optional([], string),
    metadata: optional([], ObjectMeta),
  });
}

function fieldsOf(name: string, schema: JsonSchema): Record<string, Field> {
  return Object.fromEntries(
    Object.entries(schema.properties ?? {}).map(([field, property]) => {
      let type: Type | undefined;
      const lazyType = () => {
        type ??= typeOf(`${name}.${field}`, property);
        return type;
      };
      return [field, optional([], lazyType, optionsOf(property))];
    }),
  );
}

function typeOf(name: string, schema: JsonSchema): Type {
  if (schema["x-kubernetes-int-or-string"] === true) return intOrString;
  switch (schema.type) {
    case "string":
      return string;
    case "integer":
      return int64;
    case "number":
      return double;
    case "boolean":
      return boolean;
    case "array": {
      const items = itemSchemaOf(schema);
      return list(items === undefined ? json : typeOf(`${name}.items`, items));
    }
    default: {
      if (schema["x-kubernetes-map-type"] === "atomic") return json;
      const values = mapValueSchemaOf(schema);
      if (values !== undefined && schema.additionalProperties !== true) return map(typeOf(`${name}.values`, values));
      // An object without declared properties becomes `any`, so that each of its fields can have its own owner. `json`
      // would make the whole object atomic.
      return schema.properties === undefined ? any : message(name, fieldsOf(name, schema));
    }
  }
}

function optionsOf(schema: JsonSchema): FieldOptions {
  const listType = schema["x-kubernetes-list-type"];
  const keys = schema["x-kubernetes-list-map-keys"];
  return {
    ...(listType === "map" || listType === "set" || listType === "atomic" ? { listType } : {}),
    ...(keys === undefined ? {} : { listMapKeys: keys }),
    ...(schema["x-kubernetes-map-type"] === "atomic" ? { mapType: "atomic" } : {}),
    ...(schema.default === undefined ? {} : { default: schema.default }),
  };
}
