import type { MatchCondition } from "../../../kinds/admissionregistration/match_condition.ts";
import type {
  MutatingAdmissionPolicySpec,
  Mutation,
} from "../../../kinds/admissionregistration/mutating_admission_policy.ts";
import type { PolicySpec } from "../../../kinds/admissionregistration/policy_validation.ts";
import type {
  AuditAnnotation,
  ValidatingAdmissionPolicySpec,
  Validation,
} from "../../../kinds/admissionregistration/validating_admission_policy.ts";
import type { DeepReadonly } from "../../../kinds/schema.ts";
import { admissionEnvironment, compileExpression, type EnvironmentOptions, type Expression } from "./expressions.ts";
import { type CompiledVariables, compileVariables } from "./policy_variables.ts";

/** A policy with compiled expressions. If an expression fails to compile, its `Expression` contains the error. */
interface CompiledPolicy {
  readonly conditions: readonly Expression[];
  readonly variables: CompiledVariables;
}
export interface CompiledValidatingPolicy extends CompiledPolicy {
  readonly validations: readonly {
    readonly validation: DeepReadonly<Validation>;
    readonly expression: Expression;
    readonly message: Expression | undefined;
  }[];
  readonly annotations: readonly { readonly annotation: DeepReadonly<AuditAnnotation>; readonly value: Expression }[];
}
export interface CompiledMutatingPolicy extends CompiledPolicy {
  readonly mutations: readonly { readonly patchType: string; readonly expression: Expression }[];
}

export function compileConditions(
  conditions: readonly DeepReadonly<MatchCondition>[] = [],
  options: EnvironmentOptions = { hasParams: false },
): Expression[] {
  if (conditions.length === 0) return [];
  const environment = admissionEnvironment(options);
  return conditions.map(({ expression }) => compileExpression(environment, expression, ["bool"]));
}

function compileConditionsAndVariables(spec: DeepReadonly<PolicySpec>, options: EnvironmentOptions) {
  const conditions = compileConditions(spec.matchConditions, { hasParams: options.hasParams });
  const variables = compileVariables(spec.variables ?? [], options);
  return { conditions, variables, environment: admissionEnvironment({ ...options, variables: variables.type }) };
}

/**
 * Compiles a ValidatingAdmissionPolicy. If `types` gives the concrete types of `object` and `params`, field accesses
 * are type-checked.
 */
export function compileValidatingPolicy(
  spec: DeepReadonly<ValidatingAdmissionPolicySpec>,
  types?: EnvironmentOptions["types"],
): CompiledValidatingPolicy {
  const hasParams = spec.paramKind !== undefined;
  const { environment, ...shared } = compileConditionsAndVariables(spec, {
    hasParams,
    ...(types === undefined ? {} : { types }),
  });
  return {
    ...shared,
    validations: (spec.validations ?? []).map((validation) => {
      const { expression, messageExpression } = validation;
      return {
        validation,
        expression: compileExpression(environment, expression, ["bool"]),
        message: messageExpression ? compileExpression(environment, messageExpression, ["string"]) : undefined,
      };
    }),
    annotations: (spec.auditAnnotations ?? []).map((annotation) => ({
      annotation,
      value: compileExpression(environment, annotation.valueExpression, ["string", "null"]),
    })),
  };
}

const resultTypeByPatchType: Readonly<Record<string, string>> = {
  ApplyConfiguration: "Object",
  JSONPatch: "list(JSONPatch)",
};

function mutationExpression({ applyConfiguration, jsonPatch }: DeepReadonly<Mutation>): string {
  return (applyConfiguration ?? jsonPatch)?.expression ?? "";
}

export function compileMutatingPolicy(spec: DeepReadonly<MutatingAdmissionPolicySpec>): CompiledMutatingPolicy {
  const { environment, ...shared } = compileConditionsAndVariables(spec, {
    hasParams: spec.paramKind !== undefined,
    allowsPatchTypes: true,
  });
  return {
    ...shared,
    mutations: (spec.mutations ?? []).map((mutation) => ({
      patchType: mutation.patchType,
      expression: compileExpression(environment, mutationExpression(mutation), [
        resultTypeByPatchType[mutation.patchType] ?? "",
      ]),
    })),
  };
}
