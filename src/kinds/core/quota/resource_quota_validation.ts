import { qualifiedNameProblems } from "../../machinery/names.ts";
import { parseQuantity } from "../../machinery/quantity.ts";
import type { Errors } from "../../machinery/validation.ts";
import { invalidValue, requiredValue } from "../../meta/status_error.ts";
import type { DeepReadonly } from "../../schema.ts";
import { isQuotaResource, validateResourceName } from "../resource_names.ts";
import type { ResourceQuotaSpec } from "./resource_quota_spec.ts";

type Spec = DeepReadonly<ResourceQuotaSpec>;

const computeResources = ["cpu", "memory", "limits.cpu", "limits.memory", "requests.cpu", "requests.memory"];
const podResources = ["pods", ...computeResources];
/** The standard resources that a quota of each scope may limit. */
const resourcesByScope: ReadonlyMap<string, readonly string[]> = new Map([
  ["Terminating", podResources],
  ["NotTerminating", podResources],
  ["BestEffort", ["pods"]],
  ["NotBestEffort", podResources],
  ["PriorityClass", podResources],
  ["CrossNamespacePodAffinity", podResources],
  ["VolumeAttributesClass", ["persistentvolumeclaims", "requests.storage"]],
]);
const conflictingScopes = [
  ["BestEffort", "NotBestEffort"],
  ["Terminating", "NotTerminating"],
] as const;
/** Scopes that have no values, and so accept only the Exists operator. */
const existsOnlyScopes = ["Terminating", "NotTerminating", "BestEffort", "NotBestEffort", "CrossNamespacePodAffinity"];

export function validateQuotaSpec(spec: Spec, path: string): Errors {
  return [
    ...validateAmounts(spec.hard ?? {}, `${path}.hard`),
    ...validateScopes(spec, path),
    ...validateSelector(spec, path),
  ];
}

export function validateAmounts(amounts: Readonly<Record<string, string>>, path: string): Errors {
  return Object.entries(amounts).flatMap(([name, text]) => {
    const at = `${path}[${name}]`;
    const errors = validateResourceName(name, at);
    if (!name.includes("/") && !isQuotaResource(name))
      errors.push(invalidValue(at, name, "must be a standard resource for quota"));
    const { nanos } = parseQuantity(text);
    if (nanos < 0n) errors.push(invalidValue(at, text, "must be greater than or equal to 0"));
    if (isIntegerResource(name) && nanos % 1_000_000_000n !== 0n)
      errors.push(invalidValue(at, text, "must be an integer"));
    return errors;
  });
}

function isIntegerResource(name: string): boolean {
  if (!name.includes("/")) return !/cpu|memory|storage/.test(name);
  const isExtendedResource = !name.includes("kubernetes.io/") && !name.startsWith("requests.");
  return isExtendedResource && qualifiedNameProblems(`requests.${name}`).length === 0;
}

function validateScopes({ hard = {}, scopes = [] }: Spec, path: string): Errors {
  const at = `${path}.scopes`;
  const errors: Errors = [];
  for (const scope of scopes) {
    if (!resourcesByScope.has(scope)) errors.push(invalidValue(at, scopes, "unsupported scope"));
    for (const _ of unsupportedResources(scope, hard))
      errors.push(invalidValue(at, scopes, "unsupported scope applied to resource"));
  }
  return [...errors, ...checkConflictingScopes(scopes, scopes, at)];
}

function unsupportedResources(scope: string, hard: Readonly<Record<string, string>>): string[] {
  const supported = resourcesByScope.get(scope);
  return Object.keys(hard).filter(
    (name) => isQuotaResource(name) && supported !== undefined && !supported.includes(name),
  );
}

function checkConflictingScopes(names: readonly string[], reportedValue: unknown, path: string): Errors {
  return conflictingScopes
    .filter((pair) => pair.every((scope) => names.includes(scope)))
    .map(() => invalidValue(path, reportedValue, "conflicting scopes"));
}

function validateSelector({ hard = {}, scopeSelector, scopes }: Spec, path: string): Errors {
  if (scopeSelector === undefined) return [];
  const at = `${path}.scopeSelector.matchExpressions`;
  const { matchExpressions = [] } = scopeSelector;
  const errors: Errors = [];
  for (const { scopeName, operator, values = [] } of matchExpressions) {
    if (!resourcesByScope.has(scopeName)) errors.push(invalidValue(`${at}.scopeName`, scopeName, "unsupported scope"));
    for (const _ of unsupportedResources(scopeName, hard))
      errors.push(invalidValue(at, scopeSelector, "unsupported scope applied to resource"));
    if (existsOnlyScopes.includes(scopeName) && operator !== "Exists")
      errors.push(
        invalidValue(
          `${at}.operator`,
          operator,
          "must be 'Exist' when scope is any of ResourceQuotaScopeTerminating, ResourceQuotaScopeNotTerminating, ResourceQuotaScopeBestEffort, ResourceQuotaScopeNotBestEffort or ResourceQuotaScopeCrossNamespacePodAffinity",
        ),
      );
    if (operator === "In" || operator === "NotIn") {
      if (values.length === 0)
        errors.push(
          requiredValue(
            `${at}.values`,
            "must be at least one value when `operator` is 'In' or 'NotIn' for scope selector",
          ),
        );
    } else if (operator === "Exists" || operator === "DoesNotExist") {
      if (values.length > 0)
        errors.push(
          invalidValue(
            `${at}.values`,
            values,
            "must be no value when `operator` is 'Exist' or 'DoesNotExist' for scope selector",
          ),
        );
    } else errors.push(invalidValue(`${at}.operator`, operator, "not a valid selector operator"));
  }
  return [
    ...errors,
    ...checkConflictingScopes(
      matchExpressions.map(({ scopeName }) => scopeName),
      scopes ?? null,
      `${path}.scopes`,
    ),
  ];
}

/** Checks that a quota's scopes are unchanged. */
export function validateScopesUpdate({ scopes: newScopes = [] }: Spec, { scopes: oldScopes = [] }: Spec): Errors {
  const same =
    new Set(newScopes).size === new Set(oldScopes).size && newScopes.every((scope) => oldScopes.includes(scope));
  return same ? [] : [invalidValue("spec.scopes", newScopes, "field is immutable")];
}
