import { shortName } from "../../kinds/machinery/go_type.ts";
import { fieldType, type Message } from "../../kinds/schema.ts";
import { deepFreeze, type Fields } from "../registry/object.ts";

/**
 * The optional fields that Kubernetes' Go types declare as plain structs instead of pointers. Such a struct exists even
 * in an empty object, so the client that creates an object does not add it. In managedFields, that client therefore
 * owns the fields inside the struct, but not the struct itself.
 *
 * This list omits structs that are nested in a list or under a pointer, because an empty object never contains them.
 */
const structFieldNames: ReadonlySet<string> = new Set([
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

/**
 * Overrides `structFieldNames` for field names that are a struct in one Go type and a pointer in another. The key is
 * "TYPE.FIELD", and true means a struct.
 */
const structFieldOverrides: Readonly<Record<string, boolean>> = {
  "PersistentVolumeClaimSpec.resources": true,
  "ReplicationControllerSpec.template": false,
};

const cache = new WeakMap<Message, Fields>();

/**
 * Returns the zero value of the kind's Go struct in Kubernetes. In managedFields, the creator of an object owns the
 * fields that differ from this value.
 */
export function zeroObject(schema: Message): Readonly<Fields> {
  const cached = cache.get(schema);
  if (cached) return cached;
  const zero: Fields = {};
  // A custom resource has no Go struct.
  if (schema.name.startsWith("io.k8s."))
    for (const [name, field] of Object.entries(schema.fields)) {
      const type = fieldType(field);
      const isStruct =
        type.type === "message" &&
        (structFieldOverrides[`${shortName(schema)}.${name}`] ?? (field.required || structFieldNames.has(name)));
      if (isStruct) zero[name] = type.mapType === "atomic" ? {} : zeroObject(type);
      else if (!field.required) continue;
      else if (type.type === "list") zero[name] = [];
      else if (type.type === "map") zero[name] = {};
      else if (type.type === "string") zero[name] = "";
      else if (type.type === "boolean") zero[name] = false;
      else if (type.type === "int32" || type.type === "int64" || type.type === "double") zero[name] = 0;
    }
  deepFreeze(zero);
  cache.set(schema, zero);
  return zero;
}
