import { toJson } from "../../../cel/json.ts";
import { CelError, type Value } from "../../../cel/values.ts";
import type { MutatingAdmissionPolicySpec } from "../../../kinds/admissionregistration/mutating_admission_policy.ts";
import type { MutatingAdmissionPolicyBindingSpec } from "../../../kinds/admissionregistration/mutating_admission_policy_binding.ts";
import type { AnyKind } from "../../../kinds/kind.ts";
import { jsonPatch } from "../../../kinds/machinery/patch/json_patch.ts";
import { PatchError } from "../../../kinds/machinery/patch/patch_error.ts";
import { StatusError } from "../../../kinds/meta/status_error.ts";
import { type Field, fieldType, type Type } from "../../../kinds/schema.ts";
import { isRecord } from "../../../lib/record.ts";
import { mergeConfiguration } from "../../fields/configuration.ts";
import { copyJson } from "../../registry/object.ts";
import { type AdmissionRequest, admissionForbidden } from "../admission.ts";
import type { ReinvocationState } from "../reinvocation.ts";
import { replaceAndConvertBack } from "../request_versions.ts";
import { type CompiledMutatingPolicy, compileMutatingPolicy } from "./compiled.ts";
import { CostBudget, type RequestValues } from "./expressions.ts";
import { type Invocation, invocationsFor, type PolicyOptions } from "./invocations.ts";
import { allConditionsMatch, celValuesFor } from "./match.ts";
import { checkTypeNames } from "./patch_types.ts";
import type { BoundPolicy } from "./policy_source.ts";
import { PolicyVariables } from "./policy_variables.ts";

/** Applies MutatingAdmissionPolicies. This module is loaded lazily, once a policy has a binding. */

/** A policy together with its bindings. */
export type BoundMutatingPolicy = BoundPolicy<MutatingAdmissionPolicySpec, MutatingAdmissionPolicyBindingSpec>;
type PolicyInvocation = Invocation<MutatingAdmissionPolicySpec, MutatingAdmissionPolicyBindingSpec>;

/** Caches compiled policies by spec object. Each revision of a policy has a different spec object. */
const compiledPolicies = new WeakMap<MutatingAdmissionPolicySpec, CompiledMutatingPolicy>();

/**
 * Applies the policies in order, so that each policy sees the changes of the previous ones. Throws StatusError if a
 * policy fails and its failurePolicy is not Ignore. `reinvocation` tracks which policies must run again if admission
 * makes a second pass.
 */
export async function mutateObject(
  boundPolicies: readonly BoundMutatingPolicy[],
  request: AdmissionRequest,
  options: PolicyOptions,
  reinvocation: ReinvocationState<string>,
): Promise<void> {
  const passTracker = reinvocation.beginPass(request);
  const problems: string[] = [];
  let values: RequestValues | undefined;
  for await (const invocation of invocationsFor(boundPolicies, request, options)) {
    const { policy, matchedKind, binding, params } = invocation;
    const invocationKey = JSON.stringify([
      policy.name,
      binding?.name,
      params?.metadata.namespace,
      params?.metadata.name,
    ]);
    if (!passTracker.shouldRun(invocationKey)) continue;
    values = await celValuesFor(request, matchedKind, values, options);
    const earlierProblemCount = problems.length;
    const changed = await applyPolicy(invocation, request, values, (text) => problems.push(text));
    // With failurePolicy Ignore, drop the errors that this policy has just added.
    if (policy.spec.failurePolicy === "Ignore") problems.length = earlierProblemCount;
    passTracker.recordCall(invocationKey, changed, policy.spec.reinvocationPolicy);
  }
  passTracker.endPass();
  const [firstProblem] = problems;
  if (firstProblem === undefined) return;
  const { details } = admissionForbidden(
    request,
    firstProblem,
    problems.map((message) => ({ message })),
  );
  throw new StatusError(403, "Invalid", firstProblem, details);
}

/** Resolves to true if the policy changed the object. */
async function applyPolicy(
  { policy, binding, params, configurationError }: PolicyInvocation,
  request: AdmissionRequest,
  values: RequestValues,
  reportError: (text: string) => void,
): Promise<boolean> {
  const deny = (reason: string) =>
    reportError(
      binding === undefined
        ? `policy ${JSON.stringify(policy.name)} denied request: ${reason}`
        : `policy '${policy.name}' with binding '${binding.name}' denied request: ${reason}`,
    );
  if (configurationError !== undefined) {
    deny(configurationError);
    return false;
  }
  const compiledPolicy = compiledPolicies.get(policy.spec) ?? compileMutatingPolicy(policy.spec);
  compiledPolicies.set(policy.spec, compiledPolicy);
  let changed = false;
  try {
    if (!(await allConditionsMatch(compiledPolicy.conditions, values.variables(params), values.authorizerCache)))
      return false;
    for (const { patchType, expression } of compiledPolicy.mutations) {
      if (values.request.object === undefined) break;
      const budget = new CostBudget(values.authorizerCache);
      const requestScope = values.variables(params);
      const scope = { ...requestScope, variables: new PolicyVariables(compiledPolicy.variables, requestScope, budget) };
      const result = await budget.evaluate(expression, scope);
      if ("error" in result) deny(result.error);
      else if (
        await replaceAndConvertBack(request, values.request, applyPatch(values.request, patchType, result.value))
      )
        changed = true;
    }
  } catch (error) {
    if (!(error instanceof Error)) throw error;
    deny(error.message);
  }
  return changed;
}

/** Returns the patched object. Throws an Error if the patch cannot be applied. */
function applyPatch({ object, kind }: AdmissionRequest, patchType: string, value: Value): unknown {
  if (patchType === "ApplyConfiguration") {
    const config = plainJson(value);
    const typeMismatch = checkTypeNames(value);
    if (typeMismatch !== undefined) throw new Error(`type mismatch: ${typeMismatch}`);
    const atomicPaths = findAtomicPaths(kind, config);
    if (atomicPaths.length > 0)
      throw new Error(
        `error applying patch: invalid ApplyConfiguration: may not mutate atomic arrays, maps or structs: ${atomicPaths.join(", ")}`,
      );
    return mergeConfiguration(kind.schema, copyJson(object ?? {}), isRecord(config) ? config : {});
  }
  try {
    return jsonPatch(copyJson(object), plainJson(value));
  } catch (error) {
    // If a JSON Patch "test" operation fails, the whole patch is skipped without an error.
    if (error instanceof PatchError && /^testing value .* failed$/.test(error.message)) return copyJson(object);
    throw new Error(`JSON Patch: ${error instanceof Error ? error.message : String(error)}`, { cause: error });
  }
}

function plainJson(value: Value): unknown {
  const json = toJson(value);
  if (json instanceof CelError) throw new Error(json.message);
  return json;
}

/**
 * Returns the paths of atomic lists and maps in an apply configuration. The caller rejects them, because an atomic
 * value is replaced as a whole, which would silently drop the existing elements.
 */
function findAtomicPaths(kind: AnyKind, config: unknown): string[] {
  const atomicPaths: string[] = [];
  const visit = (type: Type, value: unknown, path: string, field: Field | undefined) => {
    const { listType, mapType } = field?.options ?? {};
    if (Array.isArray(value) && type.type === "list") {
      if (listType === undefined || listType === "atomic") atomicPaths.push(path);
      for (const [index, item] of value.entries()) visit(type.item, item, `${path}[${index}]`, undefined);
    } else if (isRecord(value)) {
      if (mapType === "atomic" || (type.type === "message" && type.mapType === "atomic")) atomicPaths.push(path);
      for (const [name, member] of Object.entries(value)) {
        const childField = type.type === "message" ? type.fields[name] : undefined;
        if (childField !== undefined) visit(fieldType(childField), member, `${path}.${name}`, childField);
      }
    }
  };
  visit(kind.schema, config, "", undefined);
  return atomicPaths;
}
