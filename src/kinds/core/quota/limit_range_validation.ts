import { compareQuantities, parseQuantity } from "../../machinery/quantity.ts";
import { checkQualifiedName, type Errors } from "../../machinery/validation.ts";
import { duplicateValue, forbiddenValue, invalidValue, requiredValue } from "../../meta/status_error.ts";
import type { DeepReadonly } from "../../schema.ts";
import { isOvercommittable, validateContainerResourceName } from "../pod/resource_validation.ts";
import { validateResourceName } from "../resource_names.ts";
import type { LimitRangeItem } from "./limit_range_spec.ts";

type Item = DeepReadonly<LimitRangeItem>;
type Field = "min" | "max" | "default" | "defaultRequest" | "maxLimitRequestRatio";

const standardLimitTypes = ["Pod", "Container", "PersistentVolumeClaim"];
const fields: readonly Field[] = ["max", "min", "default", "defaultRequest", "maxLimitRequestRatio"];

export function validateLimits(limits: readonly Item[], path: string): Errors {
  return limits.flatMap((item, index) => {
    const errors = validateItem(item, `${path}[${index}]`);
    if (limits.findIndex(({ type }) => type === item.type) < index)
      errors.push(duplicateValue(`${path}[${index}].type`, item.type));
    return errors;
  });
}

function validateItem(item: Item, path: string): Errors {
  const errors = checkQualifiedName(item.type, `${path}.type`);
  if (errors.length === 0 && !item.type.includes("/") && !standardLimitTypes.includes(item.type))
    errors.push(invalidValue(`${path}.type`, item.type, "must be a standard limit type or fully qualified"));
  const isPodOrContainer = item.type === "Pod" || item.type === "Container";
  const names = new Set<string>();
  for (const field of fields) {
    if (item.type === "Pod" && (field === "default" || field === "defaultRequest")) {
      if (Object.keys(item[field] ?? {}).length > 0)
        errors.push(forbiddenValue(`${path}.${field}`, "may not be specified when `type` is 'Pod'"));
      continue;
    }
    for (const name of Object.keys(item[field] ?? {})) {
      names.add(name);
      errors.push(
        ...(isPodOrContainer ? validateContainerResourceName : validateResourceName)(name, `${path}.${field}[${name}]`),
      );
    }
  }
  if (item.type === "PersistentVolumeClaim" && !item.min?.storage && !item.max?.storage)
    errors.push(
      requiredValue(`${path}.limits`, "either minimum or maximum storage value is required, but neither was provided"),
    );
  for (const name of names) errors.push(...checkResourceConstraints(item, name, path));
  return errors;
}

/**
 * Each rule requires `lowerField` <= `upperField`. A violation is reported at `errorField`, with the value of
 * `valueField`. The two % signs in `message` are replaced with the lower and upper values.
 */
const orderingRules: readonly (readonly [
  lowerField: Field,
  upperField: Field,
  errorField: Field,
  valueField: Field,
  message: string,
])[] = [
  ["min", "max", "min", "min", "min value % is greater than max value %"],
  ["min", "defaultRequest", "defaultRequest", "defaultRequest", "min value % is greater than default request value %"],
  ["defaultRequest", "max", "defaultRequest", "defaultRequest", "default request value % is greater than max value %"],
  [
    "defaultRequest",
    "default",
    "defaultRequest",
    "defaultRequest",
    "default request value % is greater than default limit value %",
  ],
  ["min", "default", "default", "min", "min value % is greater than default value %"],
  ["default", "max", "default", "max", "default value % is greater than max value %"],
];

function checkResourceConstraints(item: Item, name: string, path: string): Errors {
  const errors: Errors = [];
  const quantityIn = (field: Field): string | undefined => {
    const values = item.type === "Pod" && field.startsWith("default") ? undefined : item[field];
    return values !== undefined && Object.hasOwn(values, name) ? values[name] : undefined;
  };
  for (const [lowerField, upperField, errorField, valueField, text] of orderingRules) {
    const low = quantityIn(lowerField);
    const high = quantityIn(upperField);
    if (low === undefined || high === undefined || compareQuantities(parseQuantity(low), parseQuantity(high)) <= 0)
      continue;
    errors.push(
      invalidValue(`${path}.${errorField}[${name}]`, quantityIn(valueField), text.replace("%", low).replace("%", high)),
    );
  }
  errors.push(
    ...checkRatio(
      quantityIn("maxLimitRequestRatio"),
      quantityIn("min"),
      quantityIn("max"),
      `${path}.maxLimitRequestRatio[${name}]`,
    ),
  );
  const limit = quantityIn("default");
  const request = quantityIn("defaultRequest");
  if (limit !== undefined && request !== undefined && limit !== request && !isOvercommittable(name))
    errors.push(
      invalidValue(
        `${path}.defaultRequest[${name}]`,
        request,
        `default value ${limit} must equal to defaultRequest value ${request} in ${name}`,
      ),
    );
  return errors;
}

function checkRatio(ratio: string | undefined, min: string | undefined, max: string | undefined, path: string): Errors {
  if (ratio === undefined) return [];
  const ratioValue = Number(parseQuantity(ratio).nanos) / 1e9;
  if (ratioValue < 1) return [invalidValue(path, ratio, `ratio ${ratio} is less than 1`)];
  if (min === undefined || max === undefined) return [];
  const maxRatio = Number(parseQuantity(max).nanos) / Number(parseQuantity(min).nanos);
  if (ratioValue <= maxRatio) return [];
  return [invalidValue(path, ratio, `ratio ${ratio} is greater than max/min = ${maxRatio.toFixed(6)}`)];
}
