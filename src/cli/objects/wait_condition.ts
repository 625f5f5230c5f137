import type { AnyObject } from "../../client/rest/object.ts";
import { jsonPathList } from "../../lib/jsonpath.ts";
import { isRecord } from "../../lib/record.ts";
import { UsageError } from "../errors.ts";

/** The condition of `wait --for`: creation, deletion, a status condition or a JSONPath value. */
export type WaitCondition =
  | { readonly type: "create" }
  | { readonly type: "delete" }
  | { readonly type: "state"; readonly isMet: (object: AnyObject) => boolean };

export function parseWaitCondition(text: string): WaitCondition {
  const keyword = text.toLowerCase();
  if (keyword === "create" || keyword === "delete") return { type: keyword };
  if (text.startsWith("condition=")) {
    const [name = "", value = "true"] = text.slice("condition=".length).split("=");
    return { type: "state", isMet: (object) => hasCondition(object, name, value) };
  }
  if (text.startsWith("jsonpath="))
    return { type: "state", isMet: parseJsonPathCondition(text.slice("jsonpath=".length)) };
  throw new UsageError(
    `unrecognized condition: "${text}": --for must be create, delete, condition=NAME[=VALUE] or jsonpath={PATH}[=VALUE]`,
  );
}

/**
 * Whether the object has the status condition with this value. Ignores a stale condition, whose observedGeneration is
 * older than the object's generation.
 */
function hasCondition({ metadata, status }: AnyObject, name: string, value: string): boolean {
  if (!isRecord(status) || !Array.isArray(status.conditions)) return false;
  const condition = status.conditions
    .filter(isRecord)
    .find(({ type }) => String(type).toLowerCase() === name.toLowerCase());
  if (condition === undefined) return false;
  const observedGeneration = condition.observedGeneration ?? status.observedGeneration;
  if (Number(observedGeneration ?? metadata?.generation ?? 0) < Number(metadata?.generation ?? 0)) return false;
  return String(condition.status).toLowerCase() === value.toLowerCase();
}

/**
 * Parses "{.status.phase}=Running" into a predicate. A path without a value matches any value. "==" is part of a
 * JSONPath filter, so it does not separate the path from the value.
 */
function parseJsonPathCondition(text: string): (object: AnyObject) => boolean {
  const equals = /(?<!=)=(?!=)(?=[^}]*$)/.exec(text);
  const path = equals === null ? text : text.slice(0, equals.index);
  const expectedValue = equals === null ? undefined : text.slice(equals.index + 1).replace(/^(['"])(.*)\1$/, "$2");
  if (path === "") throw new UsageError("jsonpath expression cannot be empty");
  if (expectedValue === "")
    throw new UsageError(
      "jsonpath wait has to have a value after equal sign, like --for=jsonpath='{.status.readyReplicas}'=3",
    );
  const evaluatePath = jsonPathList(path);
  return (object) => {
    const [found, ...others] = evaluatePath(object);
    if (found === undefined) return false;
    if (expectedValue === undefined) return true;
    if (others.length > 0) throw new Error("given jsonpath expression matches more than one value");
    if (typeof found === "object" && found !== null)
      throw new Error("jsonpath leads to a nested object or list which is not supported");
    return String(found) === expectedValue;
  };
}
