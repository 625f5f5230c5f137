import * as fc from "fast-check";
import { fieldType, type Message, type Type } from "../schema.ts";

/**
 * Generates arbitrary values of a schema type. Values come from small sets of typical and edge cases, so that
 * duplicates and matches are likely.
 */
export function arbitraryValueOf(type: Type, depth: number): fc.Arbitrary<unknown> {
  switch (type.type) {
    case "message":
      return arbitraryMessageOf(type, depth);
    case "list":
      return fc.array(arbitraryValueOf(type.item, depth), { maxLength: 2 });
    case "map":
      return fc.dictionary(
        fc.constantFrom("cpu", "app", "a.b/c", "x y", "__proto__"),
        arbitraryValueOf(type.value, depth),
        {
          maxKeys: 3,
        },
      );
    case "boolean":
      return fc.boolean();
    case "int32":
    case "int64":
      return fc.constantFrom(-1, 0, 1, 2, 80, 65536, 2 ** 31 - 1);
    case "double":
      return fc.double({ noNaN: true, noDefaultInfinity: true });
    case "quantity":
      return fc.constantFrom("0", "1", "100m", "1Gi", "-1", 2, 0.5, "1e3");
    case "intOrString":
      return fc.constantFrom(0, 1, 80, "25%", "http", "");
    case "time":
    case "microTime":
      return fc.constantFrom("2026-11-23T21:44:00Z", "2026-11-23T22:44:00.5+01:00", null);
    case "duration":
      return fc.constantFrom("1m30s", "0");
    case "bytes":
      return fc.constantFrom("", "YQ==", "YWI=");
    case "fieldsV1":
      return fc.constant({ "f:metadata": {} });
    case "json":
      return fc.constantFrom({}, { type: "string" }, { properties: { a: { items: { nullable: true } } } });
    case "any":
      // Round-trip the value through JSON, which turns any -0 into 0.
      return fc.jsonValue().map((value) => JSON.parse(JSON.stringify(value)));
    case "string":
      return fc.constantFrom(
        "",
        "a",
        "web",
        "A b",
        "10.42.0.1",
        "None",
        "Always",
        "TCP",
        "Exists",
        "In",
        "\u0000",
        "é",
      );
  }
}

const arbitraryCache = new Map<string, fc.Arbitrary<unknown>>();

/**
 * Generates objects for a message (an object type in the schema). Only a few randomly chosen fields are generated,
 * because generating complete pods would take seconds.
 */
function arbitraryMessageOf(message: Message, depth: number): fc.Arbitrary<unknown> {
  const key = `${message.name} ${depth}`;
  const cached = arbitraryCache.get(key);
  if (cached !== undefined) return cached;
  const fields = Object.entries(message.fields).filter(([, field]) => {
    const { type } = fieldType(field);
    // At the depth limit, generate only scalars, so that the recursion ends.
    return depth > 0 || (type !== "message" && type !== "list" && type !== "map");
  });
  const arbitrary = fc
    .subarray(fields, { maxLength: Math.min(fields.length, 6) })
    .chain((chosen) =>
      fc.record(
        Object.fromEntries(chosen.map(([name, field]) => [name, arbitraryValueOf(fieldType(field), depth - 1)])),
      ),
    );
  arbitraryCache.set(key, arbitrary);
  return arbitrary;
}
