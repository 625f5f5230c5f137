/** Reads from Go source what OpenAPI does not record: protobuf numbers, pointers, omitted zeroes and feature gates. */

export interface GoField {
  /** The path of protobuf numbers. It is longer than one if the field belongs to an embedded struct. */
  readonly number: readonly number[];
  /** As written in the source: "*int32", "[]Container". */
  readonly type: string;
  readonly omitsEmpty: boolean;
  readonly gates: readonly string[];
}

/** Fields by their JSON name. */
export type GoStruct = ReadonlyMap<string, GoField>;

/**
 * The structs of one package by name, with the fields of embedded structs included. `stableSource` is the
 * group's v1 package, because a beta package embeds aliases of its structs.
 */
export function parseStructs(source: string, stableSource = ""): Map<string, GoStruct> {
  const bodies = new Map<string, string>();
  for (const [, name = "", body = ""] of `${stableSource}\n${source}`.matchAll(/^type (\w+) struct \{\n(.*?)^\}/gms))
    bodies.set(name, body);

  const fieldsOf = (struct: string): GoStruct => {
    const fields = new Map<string, GoField>();
    let gates: string[] = [];
    for (const line of (bodies.get(struct) ?? "").split("\n")) {
      gates.push(...(/^\s*\/\/ \+featureGate=(\S+)/.exec(line)?.[1]?.split(",") ?? []));
      const [, type = "", tags] = /^\t(?:\w+\s+)?([^\s/]\S*)\s+`(.*)`/.exec(line) ?? [];
      if (tags === undefined) continue;
      const [name = "", ...options] = (/json:"([^"]*)"/.exec(tags)?.[1] ?? "").split(",");
      const tag = /protobuf:"\w+,(\d+)/.exec(tags)?.[1];
      const number = tag === undefined ? [] : [Number(tag)];
      const omitsEmpty = options.includes("omitempty") || options.includes("omitzero");
      if (name !== "") fields.set(name, { number, type, omitsEmpty, gates });
      // Protobuf has the apiVersion and the kind in its envelope.
      else if (type !== "TypeMeta")
        for (const [inner, field] of fieldsOf(type))
          fields.set(inner, { ...field, number: [...number, ...field.number] });
      gates = [];
    }
    return fields;
  };
  return new Map([...bodies.keys()].map((name) => [name, fieldsOf(name)]));
}
