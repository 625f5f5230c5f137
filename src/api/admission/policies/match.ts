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
import { Budget, type Expression, RequestValues } from "./expressions.ts";
import type { PolicyOptions } from "./invocations.ts";

/** What all conditions of a policy or webhook may cost for one request. */
const maxConditionsCost = 2_500_000;

/** Whether all hold. One that is false settles it, also where another fails; else throws an Error for those that fail. */
export async function allConditionsMatch(
  conditions: readonly Expression[],
  variables: Variables,
  answers: RequestValues["answers"],
): Promise<boolean> {
  const budget = new Budget(answers, maxConditionsCost);
  const problems: string[] = [];
  for (const condition of conditions) {
    const result = await budget.evaluate(condition, variables);
    if ("error" in result) problems.push(result.error);
    else if (result.value !== true) return false;
  }
  // As Go joins the errors of several.
  if (problems.length > 0) throw new Error(problems.length === 1 ? problems[0] : `[${problems.join(", ")}]`);
  return true;
}

/** The namespace of what the request is about; a namespace itself is in none. */
async function namespaceOf(request: AdmissionRequest, storage: ObjectStorage): Promise<StoredObject | undefined> {
  const { kind, namespace } = request;
  if (namespace === undefined || (kind.group === "" && kind.plural === "namespaces")) return undefined;
  return (await storage.get(objectKey({ group: "", plural: "namespaces" }, undefined, namespace)))?.object;
}

/** `last`: those of the call before, which are taken again where they are of the same version. */
export async function valuesFor(
  request: AdmissionRequest,
  kind: AnyKind,
  last: RequestValues | undefined,
  { storage, authorizer }: Pick<PolicyOptions, "storage" | "authorizer">,
): Promise<RequestValues> {
  if (last?.request.kind === kind) return last;
  return new RequestValues(await convertRequest(request, kind), await namespaceOf(request, storage), authorizer);
}

/** For webhooks. */
export class MatchConditionEvaluator implements MatchConditions {
  readonly #storage: ObjectStorage;
  readonly #authorizer: Authorizer;
  /** A webhook's conditions stay the same list until its configuration changes. */
  readonly #compiled = new WeakMap<readonly DeepReadonly<MatchCondition>[], readonly Expression[]>();

  constructor(storage: ObjectStorage, authorizer: Authorizer) {
    this.#storage = storage;
    this.#authorizer = authorizer;
  }

  async matches(conditions: readonly DeepReadonly<MatchCondition>[], request: AdmissionRequest): Promise<boolean> {
    const compiled = this.#compiled.get(conditions) ?? compileConditions(conditions);
    this.#compiled.set(conditions, compiled);
    const values = new RequestValues(request, await namespaceOf(request, this.#storage), this.#authorizer);
    return allConditionsMatch(compiled, values.variables(undefined), values.answers);
  }
}
