import { byteLength } from "../machinery/names.ts";
import { checkNotNegative, checkOneOf, checkQualifiedName, type Errors } from "../machinery/validation.ts";
import type { DeepReadonly } from "../schema.ts";
import type { Condition } from "./meta.ts";
import { duplicateValue, invalidValue, requiredValue, tooLongValue } from "./status_error.ts";

const reasonPattern = "[A-Za-z]([A-Za-z0-9_,:]*[A-Za-z0-9_])?";
const maxReasonBytes = 1024;
const maxMessageBytes = 32 * 1024;

/** Validates metav1.Condition lists: each type is a unique name, and each reason is one word. */
export function validateConditions(conditions: readonly DeepReadonly<Condition>[], path: string): Errors {
  const errors: Errors = [];
  const types = new Set<string>();
  for (const [index, condition] of conditions.entries()) {
    const conditionPath = `${path}[${index}]`;
    const { type, status, observedGeneration, lastTransitionTime } = condition;
    errors.push(
      ...(type === ""
        ? [requiredValue(`${conditionPath}.type`, "must be set")]
        : checkQualifiedName(type, `${conditionPath}.type`)),
    );
    if (types.has(type)) errors.push(duplicateValue(`${conditionPath}.type`, type));
    types.add(type);
    errors.push(
      ...checkOneOf(status, ["False", "True", "Unknown"], `${conditionPath}.status`, "required"),
      ...checkNotNegative(observedGeneration, `${conditionPath}.observedGeneration`),
    );
    if (!lastTransitionTime) errors.push(requiredValue(`${conditionPath}.lastTransitionTime`, "must be set"));
    if (condition.reason === "") errors.push(requiredValue(`${conditionPath}.reason`, "must be set"));
    else if (!new RegExp(`^${reasonPattern}$`).test(condition.reason))
      errors.push(
        invalidValue(
          `${conditionPath}.reason`,
          condition.reason,
          `a condition reason must start with alphabetic character, optionally followed by a string of alphanumeric characters or '_,:', and must end with an alphanumeric character or '_' (e.g. 'my_name', or 'MY_NAME', or 'MyName', or 'ReasonA,ReasonB', or 'ReasonA:ReasonB', regex used for validation is '${reasonPattern}')`,
        ),
      );
    if (byteLength(condition.reason) > maxReasonBytes)
      errors.push(tooLongValue(`${conditionPath}.reason`, maxReasonBytes));
    if (byteLength(condition.message) > maxMessageBytes)
      errors.push(tooLongValue(`${conditionPath}.message`, maxMessageBytes));
  }
  return errors;
}
