import { shortName } from "../../kinds/machinery/go_type.ts";
import { fieldType, type Message } from "../../kinds/schema.ts";
import { deepFreeze, type Fields } from "../registry/object.ts";

/**
 * Optional in the definitions, and yet no pointer in Go: such a field is in every object, even in an empty one, so that who
 * creates an object owns what is in the field and not the field itself. Only those matter that no list or pointer lies before.
 */
const structs: ReadonlySet<string> = new Set([
  "metadata",
  "spec",
  "status",
  "template",
  "strategy",
  "updateStrategy",
  "loadBalancer",
  "daemonEndpoints",
  "nodeInfo",
  "source",
  "involvedObject",
  "regarding",
]);

/** The few whose name means one thing here and another elsewhere: by message and field. */
const exceptions: Readonly<Record<string, boolean>> = {
  "PersistentVolumeClaimSpec.resources": true,
  "ReplicationControllerSpec.template": false,
};

const made = new WeakMap<Message, Fields>();

/** What Go has before anything is filled in: what the owner of a new object is measured against. */
export function zeroObject(schema: Message): Readonly<Fields> {
  const known = made.get(schema);
  if (known) return known;
  const zero: Fields = {};
  // A custom resource has no struct behind it.
  if (schema.name.startsWith("io.k8s."))
    for (const [name, field] of Object.entries(schema.fields)) {
      const type = fieldType(field);
      const isStruct =
        type.type === "message" &&
        (exceptions[`${shortName(schema)}.${name}`] ?? (field.required || structs.has(name)));
      if (isStruct) zero[name] = type.mapType === "atomic" ? {} : zeroObject(type);
      else if (!field.required) continue;
      else if (type.type === "list") zero[name] = [];
      else if (type.type === "map") zero[name] = {};
      else if (type.type === "string") zero[name] = "";
      else if (type.type === "boolean") zero[name] = false;
      else if (type.type === "int32" || type.type === "int64" || type.type === "double") zero[name] = 0;
    }
  deepFreeze(zero);
  made.set(schema, zero);
  return zero;
}
