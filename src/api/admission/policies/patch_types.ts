import type { StructType } from "../../../cel/checker.ts";
import { Library } from "../../../cel/functions.ts";
import { dyn, objectOf, string, type Type } from "../../../cel/types.ts";
import { CelError, ListValue, PlainMap, type Value } from "../../../cel/values.ts";

/** A CEL struct value that a mutating policy builds, such as `Object{spec: Object.spec{...}}` or `JSONPatch{...}`. */
class StructValue extends PlainMap {
  override readonly typeName: string;
  constructor(typeName: string, fields: ReadonlyMap<string, Value>) {
    // PlainMap expects each key to have a type prefix, which is "s" for a string.
    super(new Map([...fields].map(([name, value]) => [`s${name}`, [name, value]])));
    this.typeName = typeName;
  }
}

const patchFields: Readonly<Record<string, Type>> = { op: string, path: string, from: string, value: dyn };
const operations = ["add", "copy", "move", "remove", "replace", "test"];

const jsonPatchType: StructType = {
  type: objectOf("JSONPatch", patchFields),
  field: (name) => patchFields[name],
  build(fields) {
    const op = fields.get("op");
    if (typeof op !== "string" || !operations.includes(op))
      return new CelError(`JSONPatch op must be one of ${operations.join(", ")}, not ${JSON.stringify(op ?? "")}`);
    return new StructValue("JSONPatch", fields);
  },
};

/**
 * Returns the CEL struct type for `JSONPatch`, `Object` or `Object.<path>`. Object fields are not type-checked at
 * compile time, because one policy may match many kinds.
 */
export function findPatchStructType(name: string): StructType | undefined {
  if (name === "JSONPatch") return jsonPatchType;
  if (!/^Object(\.\w+)*$/.test(name)) return undefined;
  return { type: objectOf(name, {}), field: () => dyn, build: (fields) => new StructValue(name, fields) };
}

/**
 * Checks that each struct's type name matches its field path. For example, the type `Object.spec.template` is valid
 * only at spec.template. A list item has the path of its list, such as `Object.spec.containers`. Returns an error
 * message, or undefined if all names match.
 */
export function checkTypeNames(value: Value, path = "Object"): string | undefined {
  if (value instanceof ListValue) {
    for (let index = 0; index < value.size; index++) {
      const problem = checkTypeNames(value.at(index), path);
      if (problem !== undefined) return problem;
    }
    return undefined;
  }
  if (!(value instanceof StructValue)) return undefined;
  if (value.typeName !== path)
    return `unexpected type name ${JSON.stringify(value.typeName)}, expected ${JSON.stringify(path)}, which matches field name path from root Object type`;
  for (const field of value.keys()) {
    const problem = checkTypeNames(value.get(field) ?? null, `${path}.${String(field)}`);
    if (problem !== undefined) return problem;
  }
  return undefined;
}

/** `jsonpatch.escapeKey("example.com/a")` escapes one segment of a JSON Pointer. */
export const patchLibrary = new Library().add("global jsonpatch.escapeKey(string) -> string", (key: string) =>
  key.replaceAll("~", "~0").replaceAll("/", "~1"),
);
