import { isRecord } from "../../lib/record.ts";
import type { JsonSchema } from "../apiextensions/json_schema.ts";
import type { CheckOptions, CheckResult } from "../kind.ts";
import { checkMessage } from "../machinery/check.ts";
import { ObjectMeta } from "../meta/meta.ts";
import { getOwn, type JsonObject, setOwn } from "./json_value.ts";

const problemLimit = 100;
/** Fields that every object has, regardless of its schema. */
const typeMetaFields: readonly string[] = ["apiVersion", "kind"];

/**
 * Removes and reports the fields that a structural schema does not declare. Metadata, including that of embedded
 * resources, is checked against the ObjectMeta schema. The input is not modified, and unchanged parts are shared with
 * the result. Throws TypeMismatch if the metadata has the wrong type.
 */
export function prune(
  schema: JsonSchema,
  value: unknown,
  options: CheckOptions = {},
  isResource = true,
): CheckResult<unknown> {
  const pruner = new Pruner(options);
  return { object: pruner.pruneValue(value, schema, isResource), problems: pruner.problems };
}

class Pruner {
  readonly problems: string[] = [];
  readonly #options: CheckOptions;
  readonly #path: (string | number)[] = [];

  constructor(options: CheckOptions) {
    this.#options = options;
  }

  /**
   * Prunes one value. `isResource` is true for the root object and embedded resources, which keep their apiVersion,
   * kind and metadata. Without a schema, all other fields are removed.
   */
  pruneValue(value: unknown, schema: JsonSchema | undefined, isResource: boolean): unknown {
    if (Array.isArray(value)) {
      let itemSchema = itemSchemaOf(schema);
      // As in Kubernetes, the items inherit this setting from the array.
      if (schema?.["x-kubernetes-preserve-unknown-fields"] === true)
        itemSchema = { ...itemSchema, "x-kubernetes-preserve-unknown-fields": true };
      let copy: unknown[] | undefined;
      for (const [index, before] of value.entries()) {
        const after = this.#withPathStep(index, () =>
          this.pruneValue(before, itemSchema, itemSchema?.["x-kubernetes-embedded-resource"] === true),
        );
        if (after === before) continue;
        copy ??= [...value];
        copy[index] = after;
      }
      return copy ?? value;
    }
    return isRecord(value) ? this.#pruneObject(value, schema, isResource) : value;
  }

  #pruneObject(object: JsonObject, schema: JsonSchema | undefined, isResource: boolean): JsonObject {
    const preservesUnknownFields = schema?.["x-kubernetes-preserve-unknown-fields"] === true;
    let copy: JsonObject | undefined;
    for (const [name, before] of Object.entries(object)) {
      if (isResource && typeMetaFields.includes(name)) continue;
      let after: unknown = before;
      if (isResource && name === "metadata") after = this.#pruneMetadata(before);
      else {
        const fieldSchema = getOwn(schema?.properties, name) ?? mapValueSchemaOf(schema);
        if (fieldSchema !== undefined)
          after = this.#withPathStep(name, () =>
            this.pruneValue(before, fieldSchema, fieldSchema["x-kubernetes-embedded-resource"] === true),
          );
        else if (!preservesUnknownFields) after = this.#reportUnknownField(name);
      }
      if (after === before) continue;
      copy ??= { ...object };
      if (after === undefined) delete copy[name];
      else setOwn(copy, name, after);
    }
    return copy ?? object;
  }

  #pruneMetadata(metadata: unknown): unknown {
    if (metadata === null || metadata === undefined) return undefined;
    const { object, problems } = checkMessage(ObjectMeta, metadata, this.#options);
    for (const problem of problems) {
      const name: unknown = JSON.parse(problem.slice("unknown field ".length));
      this.#withPathStep("metadata", () => this.#reportUnknownField(String(name)));
    }
    return object;
  }

  #reportUnknownField(name: string): undefined {
    let text = "";
    for (const step of [...this.#path, name])
      text += typeof step === "number" ? `[${step}]` : `${text === "" ? "" : "."}${step}`;
    if (this.problems.length < problemLimit) this.problems.push(`unknown field ${JSON.stringify(text)}`);
    return undefined;
  }

  #withPathStep<T>(step: string | number, work: () => T): T {
    this.#path.push(step);
    const result = work();
    this.#path.pop();
    return result;
  }
}

export function itemSchemaOf(schema: JsonSchema | undefined): JsonSchema | undefined {
  const items = schema?.items;
  // Safe cast: CRD validation rejects an array of schemas in `items`.
  return items === undefined || Array.isArray(items) ? undefined : (items as JsonSchema);
}

/** The schema of a map's values. `additionalProperties: true` gives the empty schema. */
export function mapValueSchemaOf(schema: JsonSchema | undefined): JsonSchema | undefined {
  const values = schema?.additionalProperties;
  if (values === undefined || values === false) return undefined;
  return values === true ? {} : values;
}
