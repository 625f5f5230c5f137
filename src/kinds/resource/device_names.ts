import { byteLength } from "../machinery/names.ts";
import { checkDnsSubdomain, checkQualifiedName, type Errors } from "../machinery/validation.ts";
import { invalidValue, requiredValue, tooLongValue } from "../meta/status_error.ts";
import { checkList, checkUnique } from "./device_validation.ts";

const maxPoolNameBytes = 253;
const maxBindingConditions = 4;

/** Validates a pool name: one or more DNS subdomains, separated by slashes. */
export function checkPoolName(name: string, path: string): Errors {
  if (name === "") return [requiredValue(path)];
  const errors = byteLength(name) > maxPoolNameBytes ? [tooLongValue(path, maxPoolNameBytes)] : [];
  return [...errors, ...name.split("/").flatMap((part) => checkDnsSubdomain(part, path))];
}

export function checkShareId(id: string | undefined, path: string): Errors {
  if (id === undefined || /^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$/.test(id)) return [];
  return [
    invalidValue(
      path,
      id,
      "uid must be in RFC 4122 normalized form, `xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx` with lowercase hexadecimal characters",
    ),
  ];
}

interface BindingConditions {
  readonly bindingConditions?: readonly string[] | undefined;
  readonly bindingFailureConditions?: readonly string[] | undefined;
}

/** Checks that bindingConditions and bindingFailureConditions are set together and do not overlap. */
export function checkBindingConditions(device: BindingConditions, path: string): Errors {
  const { bindingConditions: readyConditions = [], bindingFailureConditions: failureConditions = [] } = device;
  const errors: Errors = [];
  for (const [field, conditions] of Object.entries({
    bindingConditions: readyConditions,
    bindingFailureConditions: failureConditions,
  }))
    errors.push(
      ...checkList(conditions, maxBindingConditions, `${path}.${field}`, checkQualifiedName),
      ...checkUnique(conditions, `${path}.${field}`, (condition) => condition),
    );
  for (const [index, condition] of failureConditions.entries())
    if (readyConditions.includes(condition))
      errors.push(
        invalidValue(
          `${path}.bindingFailureConditions[${index}]`,
          condition,
          "bindingFailureConditions must not overlap with bindingConditions",
        ),
      );
  if (readyConditions.length === 0 && failureConditions.length > 0)
    errors.push(
      invalidValue(
        `${path}.bindingConditions`,
        readyConditions,
        "bindingConditions are required to use bindingFailureConditions",
      ),
    );
  if (failureConditions.length === 0 && readyConditions.length > 0)
    errors.push(
      invalidValue(
        `${path}.bindingFailureConditions`,
        failureConditions,
        "bindingFailureConditions are required to use bindingConditions",
      ),
    );
  return errors;
}
