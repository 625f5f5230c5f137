import { humanDuration } from "../../lib/duration.ts";
import { goJson } from "../../lib/json/go_json.ts";
import { jsonPathFinder } from "../../lib/jsonpath.ts";
import type { CustomResourceColumnDefinition } from "../apiextensions/definition_messages.ts";
import type { Column, KubeObject } from "../kind.ts";
import { nameColumn } from "../machinery/columns.ts";
import type { DeepReadonly } from "../schema.ts";

const ageColumn: CustomResourceColumnDefinition = {
  name: "Age",
  type: "date",
  description: "How long ago the API server created the object.",
  jsonPath: ".metadata.creationTimestamp",
};

/** Returns the Name column followed by the CRD's printer columns. If the CRD defines none, returns Name and Age. */
export function printerColumns(
  definitions: DeepReadonly<CustomResourceColumnDefinition[]> = [],
): readonly Column<KubeObject>[] {
  return [nameColumn, ...(definitions.length > 0 ? definitions : [ageColumn]).map(columnOf)];
}

function columnOf(definition: DeepReadonly<CustomResourceColumnDefinition>): Column<KubeObject> {
  const { name, type, format, description = "", priority = 0, jsonPath } = definition;
  let find: ((value: unknown) => unknown[]) | undefined;
  return {
    name,
    type: type === "integer" || type === "number" || type === "boolean" || type === "date" ? type : "string",
    ...(format ? { format } : {}),
    description,
    priority,
    cell(object, nowMs) {
      try {
        find ??= jsonPathFinder(jsonPath);
        const [value] = find(object);
        return value === undefined ? null : cellOf(type, value, nowMs);
      } catch {
        // Leave the cell empty if the JSONPath is invalid or uses an array index that is out of range.
        return null;
      }
    },
  };
}

/** Converts a value to a table cell. Returns null (an empty cell) if the value does not have the column's type. */
function cellOf(type: string, value: unknown, nowMs: number): ReturnType<Column<KubeObject>["cell"]> {
  if (typeof value === "bigint" && (type === "integer" || type === "number")) return value;
  switch (type) {
    case "integer":
      return typeof value === "number" ? Math.trunc(value) : null;
    case "number":
      return typeof value === "number" ? value : null;
    case "boolean":
      return typeof value === "boolean" ? value : null;
    case "date": {
      if (typeof value !== "string") return null;
      const timestampMs = Date.parse(value);
      return Number.isNaN(timestampMs) ? "<invalid>" : humanDuration(nowMs - timestampMs);
    }
    default:
      return typeof value === "object" ? (value === null ? null : goJson(value)) : String(value);
  }
}
