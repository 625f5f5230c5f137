import type { Value } from "../../../cel/values.ts";
import type {
  ValidatingAdmissionPolicySpec,
  Validation,
} from "../../../kinds/admissionregistration/validating_admission_policy.ts";
import type { ValidatingAdmissionPolicyBindingSpec } from "../../../kinds/admissionregistration/validating_admission_policy_binding.ts";
import { StatusError } from "../../../kinds/meta/status_error.ts";
import type { DeepReadonly } from "../../../kinds/schema.ts";
import { type AdmissionRequest, admissionForbidden } from "../admission.ts";
import { type CompiledValidatingPolicy, compileValidatingPolicy } from "./compiled.ts";
import { BudgetExceeded, CostBudget, type Expression, type RequestValues } from "./expressions.ts";
import { type Invocation, invocationsFor, type PolicyOptions } from "./invocations.ts";
import { allConditionsMatch, celValuesFor } from "./match.ts";
import type { BoundPolicy } from "./policy_source.ts";
import { PolicyVariables } from "./policy_variables.ts";

/** Evaluates ValidatingAdmissionPolicies. This module is loaded lazily, once a policy has a binding. */

/** A policy together with its bindings. */
export type BoundValidatingPolicy = BoundPolicy<ValidatingAdmissionPolicySpec, ValidatingAdmissionPolicyBindingSpec>;
type PolicyInvocation = Invocation<ValidatingAdmissionPolicySpec, ValidatingAdmissionPolicyBindingSpec>;

/** Caches compiled policies by spec object. Each revision of a policy has a different spec object. */
const compiledPolicies = new WeakMap<ValidatingAdmissionPolicySpec, CompiledValidatingPolicy>();

/** A failed validation or an evaluation error. */
interface Failure {
  readonly message: string;
  /** The reason of the failed validation. Absent for an evaluation error. */
  readonly reason?: string | undefined;
  /** The index in spec.validations, or 0 if the failure does not belong to one validation. */
  readonly index: number;
}

const statusCodeByReason: Readonly<Record<string, number>> = {
  Forbidden: 403,
  Unauthorized: 401,
  RequestEntityTooLarge: 413,
  Invalid: 422,
};

/** Evaluates all matching policies in name order. Throws a StatusError for the first denial. */
export async function enforce(
  boundPolicies: readonly BoundValidatingPolicy[],
  request: AdmissionRequest,
  options: PolicyOptions,
): Promise<void> {
  const enforcement = new Enforcement(request, options);
  for await (const invocation of invocationsFor(boundPolicies, request, options))
    await enforcement.evaluate(invocation);
  enforcement.finish();
}

class Enforcement {
  readonly #request: AdmissionRequest;
  readonly #options: PolicyOptions;
  #requestValues: RequestValues | undefined;
  readonly #denials: { readonly text: string; readonly reason: string }[] = [];
  readonly #auditedFailures: object[] = [];
  /** The values of the audit annotations, keyed by "POLICY/KEY". */
  readonly #annotations = new Map<string, Set<string>>();

  constructor(request: AdmissionRequest, options: PolicyOptions) {
    this.#request = request;
    this.#options = options;
  }

  async evaluate(invocation: PolicyInvocation): Promise<void> {
    const { policy, binding, params, configurationError } = invocation;
    const failsOpen = policy.spec.failurePolicy === "Ignore";
    if (configurationError !== undefined || binding === undefined) {
      if (!failsOpen) this.#deny(invocation, { message: configurationError ?? "", index: 0 });
      return;
    }
    const values = await celValuesFor(this.#request, invocation.matchedKind, this.#requestValues, this.#options);
    this.#requestValues = values;
    const { authorizerCache } = values;
    const compiledPolicy = compiledPolicies.get(policy.spec) ?? compileValidatingPolicy(policy.spec);
    compiledPolicies.set(policy.spec, compiledPolicy);
    const requestScope = values.variables(params);
    try {
      if (!(await allConditionsMatch(compiledPolicy.conditions, requestScope, authorizerCache))) return;
      const budget = new CostBudget(authorizerCache);
      const scope = { ...requestScope, variables: new PolicyVariables(compiledPolicy.variables, requestScope, budget) };
      for (const [index, compiledValidation] of compiledPolicy.validations.entries()) {
        const result = await budget.evaluate(compiledValidation.expression, scope);
        if ("error" in result) {
          if (!failsOpen) this.#applyValidationActions(invocation, { message: result.error, index });
        } else if (result.value !== true) {
          const message =
            (await evaluateMessage(compiledValidation.message, scope, budget)) ||
            defaultMessage(compiledValidation.validation);
          this.#applyValidationActions(invocation, { message, reason: compiledValidation.validation.reason, index });
        }
      }
      await this.#evaluateAuditAnnotations(invocation, compiledPolicy, requestScope);
    } catch (error) {
      // If a match condition fails to evaluate or the cost budget runs out, report a single failure for the whole
      // policy.
      if (error instanceof StatusError) throw error;
      if (!(error instanceof Error)) throw error;
      if (!failsOpen) this.#applyValidationActions(invocation, { message: error.message, index: 0 });
    }
  }

  /** Applies the binding's validationActions: Deny, Warn and Audit. */
  #applyValidationActions(invocation: PolicyInvocation, failure: Failure): void {
    const { policy, binding } = invocation;
    const { message, index } = failure;
    const validationActions = binding?.spec.validationActions ?? [];
    if (validationActions.includes("Deny")) this.#deny(invocation, failure);
    if (validationActions.includes("Warn"))
      this.#request.warnings.push(
        `Validation failed for ValidatingAdmissionPolicy '${policy.name}' with binding '${binding?.name}': ${message}`,
      );
    if (validationActions.includes("Audit"))
      this.#auditedFailures.push({
        message,
        policy: policy.name,
        binding: binding?.name,
        expressionIndex: index,
        validationActions,
      });
  }

  #deny({ policy, binding }: PolicyInvocation, { message, reason = "Invalid" }: Failure): void {
    const bindingClause = binding === undefined ? "" : ` with binding '${binding.name}'`;
    this.#denials.push({
      text: `ValidatingAdmissionPolicy '${policy.name}'${bindingClause} denied request: ${message}`,
      reason,
    });
  }

  async #evaluateAuditAnnotations(
    invocation: PolicyInvocation,
    { annotations, variables }: CompiledValidatingPolicy,
    requestScope: Record<string, Value | undefined>,
  ) {
    if (annotations.length === 0 || this.#requestValues === undefined) return;
    const budget = new CostBudget(this.#requestValues.authorizerCache);
    const scope = { ...requestScope, variables: new PolicyVariables(variables, requestScope, budget) };
    for (const { annotation, value } of annotations) {
      const result = await budget.evaluate(value, scope);
      if ("error" in result) {
        // As in Kubernetes, this error denies the request regardless of the binding's actions.
        if (invocation.policy.spec.failurePolicy !== "Ignore")
          this.#deny(invocation, { message: result.error, index: 0 });
      } else if (typeof result.value === "string" && result.value.trim() !== "") {
        const key = `${invocation.policy.name}/${annotation.key}`;
        const values = this.#annotations.get(key) ?? new Set();
        this.#annotations.set(key, values.add(result.value.trim().slice(0, maxAnnotationLength)));
      }
    }
  }

  /** Records the audit annotations, then throws for the first denial. */
  finish(): void {
    const { auditAnnotations } = this.#request;
    for (const [key, values] of this.#annotations) auditAnnotations.set(key, [...values].join(", "));
    if (this.#auditedFailures.length > 0)
      auditAnnotations.set(
        "validation.policy.admission.k8s.io/validation_failure",
        JSON.stringify(this.#auditedFailures.slice(0, maxAuditedFailures)),
      );
    const [firstDenial] = this.#denials;
    if (firstDenial === undefined) return;
    const { message, details } = admissionForbidden(this.#request, firstDenial.text, [{ message: firstDenial.text }]);
    throw new StatusError(statusCodeByReason[firstDenial.reason] ?? 422, firstDenial.reason, message, details);
  }
}

const maxAnnotationLength = 10 * 1024;
const maxAuditedFailures = 50;
const maxMessageLength = 5 * 1024;

/** Evaluates a messageExpression. Returns "" if it fails or its result is not a usable message. */
async function evaluateMessage(
  expression: Expression | undefined,
  scope: Record<string, Value | undefined>,
  budget: CostBudget,
) {
  if (expression === undefined) return "";
  let result: Awaited<ReturnType<CostBudget["evaluate"]>>;
  try {
    result = await budget.evaluate(expression, scope);
  } catch (error) {
    if (error instanceof BudgetExceeded)
      throw new Error(`failed messageExpression: ${error.message}`, { cause: error });
    throw error;
  }
  const message = "error" in result || typeof result.value !== "string" ? "" : result.value.trim();
  return message.length > maxMessageLength || message.includes("\n") ? "" : message;
}

function defaultMessage({ message, expression }: DeepReadonly<Validation>): string {
  return message?.trim() || `failed expression: ${expression.trim()}`;
}
