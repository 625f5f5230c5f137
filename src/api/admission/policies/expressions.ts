import { type Compiled, Environment, maxRequestCost, type Program } from "../../../cel/environment.ts";
import { AccessDecisionCache, type Variables } from "../../../cel/evaluation.ts";
import { fromJson } from "../../../cel/json.ts";
import { AuthorizerValue, type Authorizer as CelAuthorizer } from "../../../cel/libraries/authorizer.ts";
import {
  bool,
  dyn,
  int,
  listOf,
  mapOf,
  type ObjectType,
  objectOf,
  parseType,
  string,
  type Type,
  timestamp,
  typeText,
} from "../../../cel/types.ts";
import type { Value } from "../../../cel/values.ts";
import type { Authorizer } from "../../authorization.ts";
import type { Identity } from "../../core.ts";
import type { StoredObject } from "../../registry/object.ts";
import type { AdmissionRequest } from "../admission.ts";
import { reviewRequestFields } from "../webhook_review.ts";
import { findPatchStructType, patchLibrary } from "./patch_types.ts";

/** The variables of admission expressions: their types for compilation, and their values for each request. */

const kindType = objectOf("kubernetes.GroupVersionKind", { group: string, version: string, kind: string });
const resourceType = objectOf("kubernetes.GroupVersionResource", { group: string, version: string, resource: string });
const requestType = objectOf("kubernetes.AdmissionRequest", {
  kind: kindType,
  resource: resourceType,
  subResource: string,
  requestKind: kindType,
  requestResource: resourceType,
  requestSubResource: string,
  name: string,
  namespace: string,
  operation: string,
  userInfo: objectOf("kubernetes.UserInfo", {
    username: string,
    uid: string,
    groups: listOf(string),
    extra: mapOf(string, listOf(string)),
  }),
  dryRun: bool,
  options: dyn,
});
const namespaceType = objectOf("kubernetes.Namespace", {
  metadata: objectOf("kubernetes.NamespaceMetadata", {
    name: string,
    generateName: string,
    namespace: string,
    labels: mapOf(string, string),
    annotations: mapOf(string, string),
    uid: string,
    creationTimestamp: timestamp,
    deletionGracePeriodSeconds: int,
    deletionTimestamp: timestamp,
    generation: int,
    resourceVersion: string,
    finalizers: listOf(string),
  }),
  spec: objectOf("kubernetes.NamespaceSpec", { finalizers: listOf(string) }),
  status: objectOf("kubernetes.NamespaceStatus", {
    phase: string,
    conditions: listOf(
      objectOf("kubernetes.NamespaceCondition", {
        type: string,
        status: string,
        lastTransitionTime: timestamp,
        reason: string,
        message: string,
      }),
    ),
  }),
});

export interface EnvironmentOptions {
  /** Whether to declare the `params` variable. */
  readonly hasParams: boolean;
  /** The type of the policy's `variables`. */
  readonly variables?: ObjectType;
  /** Whether to enable Object{...} and JSONPatch{...}. */
  readonly allowsPatchTypes?: boolean;
  /** The concrete types of `object` and `params`. If given, field accesses are type-checked. */
  readonly types?: { readonly object: Type; readonly params: Type };
}

export function admissionEnvironment({
  hasParams,
  variables,
  allowsPatchTypes,
  types,
}: EnvironmentOptions): Environment {
  const declarations: [string, Type][] = [
    ["object", types?.object ?? dyn],
    ["oldObject", types?.object ?? dyn],
    ["namespaceObject", namespaceType],
    ["request", requestType],
    ["authorizer", parseType("kubernetes.authorization.Authorizer")],
    ["authorizer.requestResource", parseType("kubernetes.authorization.ResourceCheck")],
  ];
  if (hasParams) declarations.push(["params", types?.params ?? dyn]);
  if (variables) declarations.push(["variables", variables]);
  return new Environment({
    variables: new Map(declarations),
    ...(allowsPatchTypes ? { libraries: [patchLibrary], struct: findPatchStructType } : {}),
  });
}

/**
 * A compiled expression. If compilation failed, `program` is undefined, and every evaluation reports `compileError`.
 * Otherwise `compileError` is empty.
 */
export interface Expression {
  readonly source: string;
  readonly program: Program | undefined;
  readonly compileError: string;
}

/**
 * Compiles an expression and checks its result type. `allowedTypes` lists the allowed types, as `typeText` formats
 * them. An empty list allows any type.
 */
export function compileExpression(
  environment: Environment,
  source: string,
  allowedTypes: readonly string[],
): Expression {
  const compiled: Compiled = environment.compile(source);
  if ("problems" in compiled)
    return { source, program: undefined, compileError: `compilation failed: ${compiled.problems}` };
  const actualType = typeText(compiled.program.type);
  if (allowedTypes.length === 0 || allowedTypes.includes(actualType))
    return { source, program: compiled.program, compileError: "" };
  const expected =
    allowedTypes.length === 1 ? allowedTypes[0] : `one of [${allowedTypes.join(" ")}]`.replace("null", "null_type");
  return { source, program: undefined, compileError: `must evaluate to ${expected} but got ${actualType}` };
}

/** The values that all expressions share for one request. */
export class RequestValues {
  /** Caches the results of `authorizer` checks in expressions. */
  readonly authorizerCache = new AccessDecisionCache();
  /** The request, converted to the API version that the policy or webhook matches. */
  readonly request: AdmissionRequest;
  readonly #namespace: StoredObject | undefined;
  readonly #authorizer: CelAuthorizer;

  constructor(request: AdmissionRequest, namespace: StoredObject | undefined, authorizer: Authorizer) {
    this.request = request;
    this.#namespace = namespace;
    this.#authorizer = authorizerFor(request.identity, authorizer);
  }

  /**
   * Builds the values of the CEL variables. They are not cached, because mutating policies change the object between
   * evaluations.
   */
  variables(params: StoredObject | undefined): Record<string, Value | undefined> {
    const { request } = this;
    const { requestKind: kind = request.kind, subresource, namespace, name } = request;
    const resource = {
      group: kind.group,
      resource: kind.plural,
      ...(subresource === undefined ? {} : { subresource }),
      ...(namespace === undefined ? {} : { namespace }),
      ...(name === "" ? {} : { name }),
    };
    return {
      object: fromJson(request.object),
      oldObject: fromJson(request.old),
      request: fromJson(reviewRequestFields(request), requestType),
      namespaceObject: fromJson(this.#namespace, namespaceType),
      params: fromJson(params),
      authorizer: new AuthorizerValue("Authorizer", this.#authorizer, {}),
      "authorizer.requestResource": new AuthorizerValue("ResourceCheck", this.#authorizer, resource),
    };
  }
}

function authorizerFor(identity: Identity, authorizer: Authorizer): CelAuthorizer {
  return ({ verb, group = "", resource = "", subresource, namespace, name, path, serviceAccount }) => {
    const user = serviceAccount === undefined ? identity : serviceAccountIdentity(serviceAccount);
    if (path !== undefined) return authorizer.decide({ identity: user, verb, path });
    return authorizer.decide({ identity: user, verb, group, resource, subresource, namespace, name });
  };
}

/** The identity of the ServiceAccount "NAMESPACE:NAME". */
function serviceAccountIdentity(account: string): Identity {
  const [namespace = ""] = account.split(":");
  const groups = ["system:serviceaccounts", `system:serviceaccounts:${namespace}`, "system:authenticated"];
  return { name: `system:serviceaccount:${account}`, groups };
}

export type EvaluationResult = { readonly value: Value } | { readonly error: string };

/** The cost budget is exhausted, so no further expressions are evaluated. */
export class BudgetExceeded extends Error {
  override readonly name = "BudgetExceeded";
  constructor() {
    super("validation failed due to running out of cost budget, no further validation rules will be run");
  }
}

/** Evaluates expressions against a shared cost budget. */
export class CostBudget {
  #remainingCost: number;
  readonly #authorizerCache: AccessDecisionCache;

  constructor(authorizerCache: AccessDecisionCache, cost = maxRequestCost) {
    this.#authorizerCache = authorizerCache;
    this.#remainingCost = cost;
  }

  get authorizerCache(): AccessDecisionCache {
    return this.#authorizerCache;
  }

  /** Subtracts `cost` from the budget. Throws BudgetExceeded if the budget runs out. */
  spend(cost: number): void {
    this.#remainingCost -= cost;
    if (this.#remainingCost < 0) throw new BudgetExceeded();
  }

  /** Evaluates an expression and charges its cost. Throws BudgetExceeded if the budget runs out. */
  async evaluate({ source, program, compileError }: Expression, variables: Variables): Promise<EvaluationResult> {
    if (program === undefined) return { error: `compilation error: ${compileError}` };
    const result = await program.runAsync(variables, { decisions: this.#authorizerCache });
    this.spend(result.cost);
    return "error" in result ? { error: `expression '${source}' resulted in error: ${result.error}` } : result;
  }
}
