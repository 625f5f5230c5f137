import { messageType } from "../../../cel/message_type.ts";
import { dyn, type Type } from "../../../cel/types.ts";
import type { MatchCondition } from "../../../kinds/admissionregistration/match_condition.ts";
import type { MutatingAdmissionPolicySpec } from "../../../kinds/admissionregistration/mutating_admission_policy.ts";
import type { NamedRuleWithOperations } from "../../../kinds/admissionregistration/policy_messages.ts";
import type {
  ExpressionWarning,
  ValidatingAdmissionPolicySpec,
} from "../../../kinds/admissionregistration/validating_admission_policy.ts";
import type { AnyKind } from "../../../kinds/kind.ts";
import { type FieldError, invalidValue } from "../../../kinds/meta/status_error.ts";
import type { KindRegistry } from "../../../kinds/registry.ts";
import type { DeepReadonly } from "../../../kinds/schema.ts";
import {
  type CompiledValidatingPolicy,
  compileConditions,
  compileMutatingPolicy,
  compileValidatingPolicy,
} from "./compiled.ts";
import type { Expression } from "./expressions.ts";
import { formatKind } from "./invocations.ts";

/**
 * Reports CEL compilation errors when a policy or webhook configuration is written. Empty expressions are skipped,
 * because the regular field validation already rejects them.
 */

type ExpressionWithPath = readonly [path: string, expression: Expression | undefined];

function problemsOf(expressions: readonly ExpressionWithPath[]): FieldError[] {
  return expressions.flatMap(([path, expression]) =>
    expression === undefined || expression.compileError === "" || expression.source.trim() === ""
      ? []
      : [invalidValue(path, expression.source, expression.compileError)],
  );
}

const conditionsWithPaths = (path: string, conditions: readonly Expression[]) =>
  conditions.map((condition, index): ExpressionWithPath => [`${path}[${index}].expression`, condition]);

export function conditionProblems(conditions: readonly DeepReadonly<MatchCondition>[], path: string): FieldError[] {
  return problemsOf(conditionsWithPaths(path, compileConditions(conditions)));
}

function validationsWithPaths({ validations }: CompiledValidatingPolicy): ExpressionWithPath[] {
  return validations.flatMap(({ expression, message }, index): ExpressionWithPath[] => [
    [`spec.validations[${index}].expression`, expression],
    [`spec.validations[${index}].messageExpression`, message],
  ]);
}

const variablesWithPaths = (variables: ReadonlyMap<string, Expression>) =>
  [...variables.values()].map(
    (variable, index): ExpressionWithPath => [`spec.variables[${index}].expression`, variable],
  );

export function validatingPolicyProblems(spec: DeepReadonly<ValidatingAdmissionPolicySpec>): FieldError[] {
  const compiled = compileValidatingPolicy(spec);
  return problemsOf([
    ...conditionsWithPaths("spec.matchConditions", compiled.conditions),
    ...variablesWithPaths(compiled.variables.expressions),
    ...validationsWithPaths(compiled),
    ...compiled.annotations.map(
      ({ value }, index): ExpressionWithPath => [`spec.auditAnnotations[${index}].valueExpression`, value],
    ),
  ]);
}

export function mutatingPolicyProblems(spec: DeepReadonly<MutatingAdmissionPolicySpec>): FieldError[] {
  const { conditions, variables, mutations } = compileMutatingPolicy(spec);
  return problemsOf([
    ...conditionsWithPaths("spec.matchConditions", conditions),
    ...variablesWithPaths(variables.expressions),
    ...mutations.map(({ patchType, expression }, index): ExpressionWithPath => {
      const field = patchType === "JSONPatch" ? "jsonPatch" : "applyConfiguration";
      return [`spec.mutations[${index}].${field}.expression`, expression];
    }),
  ]);
}

/** The maximum number of kinds that are type-checked per policy. */
const maxCheckedKinds = 10;

/**
 * Type-checks a policy against the kinds that it matches, to find mistakes such as unknown fields. These mistakes do
 * not make the policy invalid, and are reported as warnings in its status. Kinds that are matched by a wildcard are not
 * checked.
 */
export function typeCheckWarnings(
  spec: DeepReadonly<ValidatingAdmissionPolicySpec>,
  kinds: KindRegistry,
): ExpressionWarning[] {
  const { apiVersion = "", kind = "" } = spec.paramKind ?? {};
  const paramKind = kinds.byKind(apiVersion, kind);
  const params: Type = paramKind ? messageType(paramKind.schema) : dyn;
  const warningsByPath = new Map<string, string[]>();
  for (const matchedKind of matchedKinds(spec.matchConstraints?.resourceRules ?? [], kinds)) {
    const compiled = compileValidatingPolicy(spec, { object: messageType(matchedKind.schema), params });
    for (const [path, expression] of validationsWithPaths(compiled)) {
      // Report only "compilation failed" errors. `compileError` can also describe a wrong result type, but
      // `validatingPolicyProblems` already rejects such a policy.
      const errors = /^compilation failed: ([\s\S]*)$/.exec(expression?.compileError ?? "")?.[1];
      if (errors !== undefined)
        warningsByPath.set(path, [...(warningsByPath.get(path) ?? []), `${formatKind(matchedKind)}: ${errors}\n`]);
    }
  }
  return [...warningsByPath].map(([fieldRef, warnings]) => ({ fieldRef, warning: warnings.join("\n") }));
}

function matchedKinds(rules: readonly DeepReadonly<NamedRuleWithOperations>[], kinds: KindRegistry): AnyKind[] {
  const found = new Set<AnyKind>();
  for (const { apiGroups = [], apiVersions = [], resources = [] } of rules) {
    if (apiGroups.includes("*") || apiVersions.includes("*")) continue;
    for (const group of apiGroups)
      for (const version of apiVersions)
        for (const resource of resources) {
          const kind = kinds.byResource(group, version, resource);
          if (kind !== undefined) found.add(kind);
        }
  }
  const sortKey = (kind: AnyKind) => `${kind.group} ${kind.version} ${kind.kind}`;
  return [...found].sort((a, b) => (sortKey(a) < sortKey(b) ? -1 : 1)).slice(0, maxCheckedKinds);
}
