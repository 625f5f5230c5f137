import { checkQualifiedName, type Errors, tooManyItemsError } from "../machinery/validation.ts";
import { duplicateValue, requiredValue } from "../meta/status_error.ts";
import { type DeepReadonly, type Infer, message, required, string } from "../schema.ts";

/** A CEL expression that must be true for a webhook to be called or a policy to be evaluated. */
export const MatchCondition = message("io.k8s.api.admissionregistration.v1.MatchCondition", {
  expression: required(2, string),
  name: required(1, string),
});
export type MatchCondition = Infer<typeof MatchCondition>;

const maxConditions = 64;

/** Validates the number of conditions and their names. The expressions are compiled later, during admission. */
export function validateMatchConditions(conditions: readonly DeepReadonly<MatchCondition>[], path: string): Errors {
  const errors: Errors = [];
  if (conditions.length > maxConditions) errors.push(tooManyItemsError(path, conditions.length, maxConditions));
  const names = new Set<string>();
  for (const [index, { name, expression }] of conditions.entries()) {
    const at = `${path}[${index}]`;
    if (expression.trim() === "") errors.push(requiredValue(`${at}.expression`));
    if (name === "") errors.push(requiredValue(`${at}.name`));
    else errors.push(...checkQualifiedName(name, `${at}.name`));
    if (names.has(name)) errors.push(duplicateValue(`${at}.name`, name));
    names.add(name);
  }
  return errors;
}
