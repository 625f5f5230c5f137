import { Environment } from "../../../cel/environment.ts";
import type { SizeLookup } from "../../../cel/estimate.ts";
import { dyn, mapOf, objectOf, parseType, string, typeText } from "../../../cel/types.ts";
import { type FieldError, forbiddenValue, invalidValue } from "../../../kinds/meta/status_error.ts";
import type { DeviceSelector } from "./device_selectors.ts";

/**
 * The CEL environment for compiling device selectors (resource.k8s.io). Selectors are validated but never evaluated,
 * because Wherry does not allocate devices.
 */
const environment = new Environment({
  allowsBind: true,
  variables: new Map([
    [
      "device",
      objectOf("kubernetes.DRADevice", {
        driver: string,
        attributes: mapOf(string, mapOf(string, dyn)),
        capacity: mapOf(string, mapOf(string, parseType("kubernetes.Quantity"))),
      }),
    ],
  ]),
});

const maxCost = 1_000_000;
/**
 * Returns the size range of the value at a CEL path, for cost estimation. A driver name has up to 63 characters, an
 * attribute value has up to 64 characters, and a map has up to 32 entries.
 */
const sizeLimitsAt: SizeLookup = ([, field, domain, name]) => {
  if (field === "driver") return { min: 0, max: 63 };
  return { min: 0, max: domain !== undefined && name !== undefined ? 64 : 32 };
};

export function selectorProblems(selectors: readonly DeviceSelector[]): FieldError[] {
  return selectors.flatMap(({ path, expression }): FieldError[] => {
    const compiled = environment.compile(expression);
    if ("problems" in compiled) return [invalidValue(path, expression, `compilation failed: ${compiled.problems}`)];
    const { program } = compiled;
    if (program.type.kind !== "bool" && program.type.kind !== "dyn") {
      const actualType = typeText(program.type);
      return [invalidValue(path, expression, `must evaluate to bool or the unknown type, not ${actualType}`)];
    }
    return program.estimate(sizeLimitsAt).max > maxCost
      ? [forbiddenValue(path, "too complex, exceeds cost limit")]
      : [];
  });
}
