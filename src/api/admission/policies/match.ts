import type { Variables } from "../../../cel/evaluation.ts";
import type { MatchCondition } from "../../../kinds/admissionregistration/match_condition.ts";
import type { AnyKind } from "../../../kinds/kind.ts";
import type { DeepReadonly } from "../../../kinds/schema.ts";
import type { Authorizer } from "../../authorization.ts";
import type { StoredObject } from "../../registry/object.ts";
import { objectKey } from "../../registry/storage/keys.ts";
import type { ObjectStorage } from "../../registry/storage/object_storage.ts";
import type { AdmissionRequest } from "../admission.ts";
import type { MatchConditions } from "../match_conditions.ts";
import { convertRequest } from "../request_versions.ts";
import { compileConditions } from "./compiled.ts";
import { CostBudget, type Expression, RequestValues } from "./expressions.ts";
import type { PolicyOptions } from "./invocations.ts";

/** The total cost limit for the match conditions of one policy or webhook, per request. */
const maxConditionsCost = 2_500_000;

/**
 * Returns true if all conditions are true, and false if any condition is false. Throws if no condition is false but at
 * least one fails to evaluate.
 */
export async function allConditionsMatch(
  conditions: readonly Expression[],
  variables: Variables,
  authorizerCache: RequestValues["authorizerCache"],
): Promise<boolean> {
  const budget = new CostBudget(authorizerCache, maxConditionsCost);
  const problems: string[] = [];
  for (const condition of conditions) {
    const result = await budget.evaluate(condition, variables);
    if ("error" in result) problems.push(result.error);
    else if (result.value !== true) return false;
  }
  // Join the errors in the same format as Kubernetes' aggregate errors.
  if (problems.length > 0) throw new Error(problems.length === 1 ? problems[0] : `[${problems.join(", ")}]`);
  return true;
}

/** The Namespace of the request's object. Undefined for cluster-scoped objects, including Namespaces. */
async function namespaceOf(request: AdmissionRequest, storage: ObjectStorage): Promise<StoredObject | undefined> {
  const { kind, namespace } = request;
  if (namespace === undefined || (kind.group === "" && kind.plural === "namespaces")) return undefined;
  return (await storage.get(objectKey({ group: "", plural: "namespaces" }, undefined, namespace)))?.object;
}

/**
 * Returns the CEL variable values for the request, converted to the API version of `kind`. If `previousValues` is
 * already in that API version, it is returned unchanged.
 */
export async function celValuesFor(
  request: AdmissionRequest,
  kind: AnyKind,
  previousValues: RequestValues | undefined,
  { storage, authorizer }: Pick<PolicyOptions, "storage" | "authorizer">,
): Promise<RequestValues> {
  if (previousValues?.request.kind === kind) return previousValues;
  return new RequestValues(await convertRequest(request, kind), await namespaceOf(request, storage), authorizer);
}

/** Evaluates the match conditions of webhooks. */
export class MatchConditionEvaluator implements MatchConditions {
  readonly #storage: ObjectStorage;
  readonly #authorizer: Authorizer;
  /**
   * Caches the compiled conditions. The key is the webhook's matchConditions array, whose identity changes only when
   * the webhook configuration changes.
   */
  readonly #compiled = new WeakMap<readonly DeepReadonly<MatchCondition>[], readonly Expression[]>();

  constructor(storage: ObjectStorage, authorizer: Authorizer) {
    this.#storage = storage;
    this.#authorizer = authorizer;
  }

  async matches(conditions: readonly DeepReadonly<MatchCondition>[], request: AdmissionRequest): Promise<boolean> {
    const compiled = this.#compiled.get(conditions) ?? compileConditions(conditions);
    this.#compiled.set(conditions, compiled);
    const values = new RequestValues(request, await namespaceOf(request, this.#storage), this.#authorizer);
    return allConditionsMatch(compiled, values.variables(undefined), values.authorizerCache);
  }
}
