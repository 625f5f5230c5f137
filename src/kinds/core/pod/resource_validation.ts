import { qualifiedNameProblems } from "../../machinery/names.ts";
import { compareQuantities, parseQuantity, type Quantity, tryParseQuantity } from "../../machinery/quantity.ts";
import { checkQualifiedName, type Errors } from "../../machinery/validation.ts";
import { forbiddenValue, invalidValue, requiredValue } from "../../meta/status_error.ts";
import type { DeepReadonly } from "../../schema.ts";
import type { ResourceRequirements } from "./container.ts";

const standardResources = new Set(["cpu", "memory", "ephemeral-storage"]);
/** The resources that a node can overcommit. All others are allocated exclusively. */
const overcommittableResources = new Set(["cpu", "memory", "ephemeral-storage"]);

function isHugePages(name: string): boolean {
  return name.startsWith("hugepages-");
}

/** Whether `name` is an extended resource, such as "example.com/gpu". */
export function isExtendedResource(name: string): boolean {
  return (
    name.includes("/") &&
    !name.includes("kubernetes.io/") &&
    !name.startsWith("requests.") &&
    qualifiedNameProblems(`requests.${name}`).length === 0
  );
}

export function isOvercommittable(name: string): boolean {
  return overcommittableResources.has(name);
}

export function validateContainerResourceName(name: string, path: string): Errors {
  const errors = checkQualifiedName(name, path);
  if (errors.length > 0) return errors;
  if (!name.includes("/"))
    return standardResources.has(name) || isHugePages(name)
      ? []
      : [invalidValue(path, name, "must be a standard resource for containers")];
  return isExtendedResource(name) || name.includes("kubernetes.io/")
    ? []
    : [invalidValue(path, name, "doesn't follow extended resource name standard")];
}

function validateAmount(name: string, quantity: Quantity, text: string, path: string): Errors {
  const errors: Errors = [];
  if (quantity.nanos < 0n) errors.push(invalidValue(path, text, "must be greater than or equal to 0"));
  if (!overcommittableResources.has(name) && quantity.nanos % 1_000_000_000n !== 0n)
    errors.push(invalidValue(path, text, "must be an integer"));
  if (isHugePages(name)) {
    const pageSize = tryParseQuantity(name.slice("hugepages-".length))?.nanos ?? 0n;
    if (pageSize <= 0n || quantity.nanos % pageSize !== 0n)
      errors.push(invalidValue(path, text, `${text} is not positive integer multiple of ${name}`));
  }
  return errors;
}

/**
 * Validates resource names and quantities, and that no request exceeds its limit. `claimNames` has the names of the
 * pod's resource claims. It is undefined for pod-level resources, which cannot have claims.
 */
export function validateResources(
  resources: DeepReadonly<ResourceRequirements> | undefined,
  path: string,
  claimNames: ReadonlySet<string> | undefined,
): Errors {
  if (resources === undefined) return [];
  const { limits = {}, requests = {}, claims = [] } = resources;
  const errors: Errors = [];
  for (const [name, text] of Object.entries(limits)) {
    const at = `${path}.limits[${name}]`;
    errors.push(...validateContainerResourceName(name, at), ...validateAmount(name, parseQuantity(text), text, at));
  }
  for (const [name, text] of Object.entries(requests)) {
    const at = `${path}.requests[${name}]`;
    const quantity = parseQuantity(text);
    errors.push(...validateContainerResourceName(name, at), ...validateAmount(name, quantity, text, at));
    // The name is untrusted and may be "__proto__".
    const limit = Object.hasOwn(limits, name) ? limits[name] : undefined;
    if (limit === undefined) {
      if (!overcommittableResources.has(name))
        errors.push(requiredValue(`${path}.limits`, "Limit must be set for non overcommitable resources"));
      continue;
    }
    const order = compareQuantities(quantity, parseQuantity(limit));
    if (order !== 0 && !overcommittableResources.has(name))
      errors.push(invalidValue(`${path}.requests`, text, `must be equal to ${name} limit of ${limit}`));
    else if (order > 0)
      errors.push(invalidValue(`${path}.requests`, text, `must be less than or equal to ${name} limit of ${limit}`));
  }
  const names = Object.keys({ ...limits, ...requests });
  if (names.some(isHugePages) && !names.includes("cpu") && !names.includes("memory"))
    errors.push(forbiddenValue(path, "HugePages require cpu or memory"));
  if (claims.length > 0 && claimNames === undefined)
    errors.push(forbiddenValue(`${path}.claims`, "claims cannot be set for Resources at pod-level"));
  for (const [index, { name }] of claims.entries())
    if (claimNames?.has(name) === false)
      errors.push(
        invalidValue(`${path}.claims[${index}].name`, name, "must be one of the names in pod.spec.resourceClaims"),
      );
  return errors;
}
