import { dns1035LabelProblems, dnsSubdomainProblems, pathSegmentProblems } from "../machinery/names.ts";
import { checkName, checkOneOf, type Errors, requireName, validateLabelSelector } from "../machinery/validation.ts";
import { duplicateValue, forbiddenValue, invalidValue, requiredValue } from "../meta/status_error.ts";
import type { DeepReadonly } from "../schema.ts";
import { type MatchCondition, validateMatchConditions } from "./match_condition.ts";
import type { MatchResources, NamedRuleWithOperations, ParamKind, ParamRef, Variable } from "./policy_messages.ts";
import { setRuleDefaults, validateRule } from "./rule.ts";

/**
 * The spec fields that validating and mutating policies share. CEL expressions are not checked in this file; they are
 * compiled during admission (src/api/admission/expression_check.ts).
 */
export interface PolicySpec {
  readonly failurePolicy?: string | undefined;
  readonly paramKind?: ParamKind | undefined;
  readonly matchConstraints?: MatchResources | undefined;
  readonly matchConditions?: readonly MatchCondition[] | undefined;
  readonly variables?: readonly Variable[] | undefined;
}
export interface BindingSpec {
  readonly policyName?: string | undefined;
  readonly paramRef?: ParamRef | undefined;
  readonly matchResources?: MatchResources | undefined;
}

export function setMatchResourcesDefaults(match: MatchResources | undefined): void {
  if (match === undefined) return;
  match.matchPolicy ??= "Equivalent";
  match.namespaceSelector ??= {};
  match.objectSelector ??= {};
  for (const rule of [...(match.resourceRules ?? []), ...(match.excludeResourceRules ?? [])]) setRuleDefaults(rule);
}

export function validatePolicy(spec: DeepReadonly<PolicySpec>): Errors {
  const errors = checkOneOf(spec.failurePolicy, ["Fail", "Ignore"], "spec.failurePolicy", "required");
  if (spec.paramKind !== undefined) errors.push(...validateParamKind(spec.paramKind, "spec.paramKind"));
  const constraintsPath = "spec.matchConstraints";
  if (spec.matchConstraints === undefined) errors.push(requiredValue(constraintsPath));
  else {
    errors.push(...validateMatchResources(spec.matchConstraints, constraintsPath));
    if ((spec.matchConstraints.resourceRules ?? []).length === 0)
      errors.push(requiredValue(`${constraintsPath}.resourceRules`));
  }
  errors.push(...validateMatchConditions(spec.matchConditions ?? [], "spec.matchConditions"));
  const names = new Set<string>();
  for (const [index, { name, expression }] of (spec.variables ?? []).entries()) {
    const variablePath = `spec.variables[${index}]`;
    if (name.trim() === "") errors.push(requiredValue(`${variablePath}.name`, "name is not specified"));
    else if (!/^[A-Za-z_]\w*$/.test(name))
      errors.push(invalidValue(`${variablePath}.name`, name, "name is not a valid CEL identifier"));
    if (names.has(name)) errors.push(duplicateValue(`${variablePath}.name`, name));
    names.add(name);
    if (expression.trim() === "")
      errors.push(requiredValue(`${variablePath}.expression`, "expression is not specified"));
  }
  return errors;
}

export function validateBinding(spec: DeepReadonly<BindingSpec>): Errors {
  const errors = requireName(dnsSubdomainProblems, spec.policyName, "spec.policyName");
  if (spec.paramRef !== undefined) errors.push(...validateParamRef(spec.paramRef, "spec.paramRef"));
  if (spec.matchResources !== undefined)
    // The misspelling in the field path matches Kubernetes' error message.
    errors.push(...validateMatchResources(spec.matchResources, "spec.matchResouces"));
  return errors;
}

function validateParamKind({ apiVersion = "", kind = "" }: DeepReadonly<ParamKind>, path: string): Errors {
  const errors: Errors = [];
  const apiVersionPath = `${path}.apiVersion`;
  const parts = apiVersion.split("/");
  const [version = "", group = ""] = parts.toReversed();
  if (apiVersion === "") errors.push(requiredValue(apiVersionPath));
  else if (parts.length > 2)
    errors.push(invalidValue(apiVersionPath, apiVersion, `unexpected GroupVersion string: ${apiVersion}`));
  else {
    if (group !== "") errors.push(...checkName(dnsSubdomainProblems, group, apiVersionPath));
    if (version === "") errors.push(invalidValue(apiVersionPath, apiVersion, "version must be specified"));
    else errors.push(...checkName(dns1035LabelProblems, version, apiVersionPath));
  }
  if (kind === "") errors.push(requiredValue(`${path}.kind`));
  else
    for (const problem of dns1035LabelProblems(kind.toLowerCase()))
      errors.push(invalidValue(`${path}.kind`, kind, `may have mixed case, but should otherwise match: ${problem}`));
  return errors;
}

function validateParamRef(ref: DeepReadonly<ParamRef>, path: string): Errors {
  const { name = "", selector, parameterNotFoundAction } = ref;
  const errors = name === "" ? [] : checkName(pathSegmentProblems, name, `${path}.name`);
  const conflictMessage = "name and selector are mutually exclusive";
  if (name !== "" && selector !== undefined)
    errors.push(forbiddenValue(`${path}.name`, conflictMessage), forbiddenValue(`${path}.selector`, conflictMessage));
  if (selector !== undefined) errors.push(...validateLabelSelector(selector, `${path}.selector`));
  if (name === "" && selector === undefined)
    errors.push(requiredValue(path, "one of name or selector must be specified"));
  const actionPath = `${path}.parameterNotFoundAction`;
  return [...errors, ...checkOneOf(parameterNotFoundAction, ["Allow", "Deny"], actionPath, "required")];
}

function validateMatchResources(match: DeepReadonly<MatchResources>, path: string): Errors {
  const { namespaceSelector, objectSelector, resourceRules = [], excludeResourceRules = [] } = match;
  const errors = checkOneOf(match.matchPolicy, ["Equivalent", "Exact"], `${path}.matchPolicy`, "required");
  if (namespaceSelector) errors.push(...validateLabelSelector(namespaceSelector, `${path}.namespaceSelector`));
  if (objectSelector) errors.push(...validateLabelSelector(objectSelector, `${path}.labelSelector`));
  for (const [index, rule] of resourceRules.entries())
    errors.push(...validateNamedRule(rule, `${path}.resourceRules[${index}]`));
  for (const [index, rule] of excludeResourceRules.entries())
    errors.push(...validateNamedRule(rule, `${path}.excludeResourceRules[${index}]`));
  return errors;
}

function validateNamedRule(rule: DeepReadonly<NamedRuleWithOperations>, path: string): Errors {
  const errors: Errors = [];
  const names = rule.resourceNames ?? [];
  for (const [index, name] of names.entries()) {
    const namePath = `${path}.resourceNames[${index}]`;
    errors.push(...checkName(pathSegmentProblems, name, namePath));
    if (names.indexOf(name) < index) errors.push(duplicateValue(namePath, name));
  }
  return [...errors, ...validateRule(rule, path)];
}

/** Formats the ParamKind column. */
export function paramKindText(kind: DeepReadonly<ParamKind> | undefined): string {
  return kind === undefined ? "<unset>" : `${kind.apiVersion ?? ""}/${kind.kind ?? ""}`;
}
export function paramRefText(ref: DeepReadonly<ParamRef> | undefined): string {
  if (ref === undefined) return "<unset>";
  const name = ref.name || "*";
  return ref.namespace ? `${ref.namespace}/${name}` : name;
}
