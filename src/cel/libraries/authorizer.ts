import { fixedCost } from "../cost.ts";
import { type AccessDecision, type CallContext, Library } from "../functions.ts";
import { CelError, ObjectValue } from "../values.ts";

/** An authorization check for an RBAC resource or a URL path, requested by a CEL expression. */
export interface AccessCheck {
  readonly verb: string;
  /** The "namespace:name" of a service account to check instead of the requesting user. */
  readonly serviceAccount?: string;
  readonly path?: string;
  readonly group?: string;
  readonly resource?: string;
  readonly subresource?: string;
  readonly namespace?: string;
  readonly name?: string;
  readonly fieldSelector?: string;
  readonly labelSelector?: string;
}

/**
 * The function behind the CEL variable `authorizer`. If it returns a promise, the evaluation is suspended (see
 * ../DESIGN.md).
 */
export type Authorizer = (attributes: AccessCheck) => AccessDecision | Promise<AccessDecision>;

const typePrefix = "kubernetes.authorization.";

/** An authorizer, or a partly built check. Each builder call returns a new value. */
export class AuthorizerValue extends ObjectValue {
  readonly typeName: string;
  readonly authorizer: Authorizer;
  readonly attributes: Omit<AccessCheck, "verb">;
  constructor(
    type: "Authorizer" | "PathCheck" | "GroupCheck" | "ResourceCheck",
    authorizer: Authorizer,
    attributes: Omit<AccessCheck, "verb">,
  ) {
    super();
    this.typeName = typePrefix + type;
    this.authorizer = authorizer;
    this.attributes = attributes;
  }
  equals(other: ObjectValue): boolean {
    return other === this;
  }
}

class DecisionValue extends ObjectValue {
  readonly typeName = `${typePrefix}Decision`;
  readonly decision: AccessDecision;
  constructor(decision: AccessDecision) {
    super();
    this.decision = decision;
  }
  equals(other: ObjectValue): boolean {
    return other === this;
  }
}

function check({ authorizer, attributes }: AuthorizerValue, verb: string, context: CallContext): DecisionValue {
  const request = { ...attributes, verb };
  return new DecisionValue(context.accessChecker.decide(JSON.stringify(request), () => authorizer(request)));
}

/**
 * The cost that Kubernetes assigns to one check. At this cost, only two checks fit within an expression's cost limit.
 */
const checkCost = fixedCost(350_000);
const resourceCheckType = `${typePrefix}ResourceCheck`;
const builderMethod =
  (type: "PathCheck" | "GroupCheck" | "ResourceCheck", field: keyof AccessCheck) =>
  ({ authorizer, attributes }: AuthorizerValue, value: string) =>
    new AuthorizerValue(type, authorizer, { ...attributes, [field]: value });

export const authorizerLibrary = new Library()
  .add(`${typePrefix}Authorizer.path(string) -> ${typePrefix}PathCheck`, builderMethod("PathCheck", "path"))
  .add(`${typePrefix}Authorizer.group(string) -> ${typePrefix}GroupCheck`, builderMethod("GroupCheck", "group"))
  .add(
    `${typePrefix}Authorizer.serviceAccount(string, string) -> ${typePrefix}Authorizer`,
    ({ authorizer }: AuthorizerValue, namespace: string, name: string) =>
      namespace === "" || name === ""
        ? new CelError("invalid service account: namespace and name must not be empty")
        : new AuthorizerValue("Authorizer", authorizer, { serviceAccount: `${namespace}:${name}` }),
  )
  .add(`${typePrefix}GroupCheck.resource(string) -> ${resourceCheckType}`, builderMethod("ResourceCheck", "resource"))
  .add(
    `${resourceCheckType}.subresource(string) -> ${resourceCheckType}`,
    builderMethod("ResourceCheck", "subresource"),
  )
  .add(`${resourceCheckType}.namespace(string) -> ${resourceCheckType}`, builderMethod("ResourceCheck", "namespace"))
  .add(`${resourceCheckType}.name(string) -> ${resourceCheckType}`, builderMethod("ResourceCheck", "name"))
  .add(
    `${resourceCheckType}.fieldSelector(string) -> ${resourceCheckType}`,
    builderMethod("ResourceCheck", "fieldSelector"),
  )
  .add(
    `${resourceCheckType}.labelSelector(string) -> ${resourceCheckType}`,
    builderMethod("ResourceCheck", "labelSelector"),
  )
  .add(
    [
      `${typePrefix}PathCheck.check(string) -> ${typePrefix}Decision`,
      `${resourceCheckType}.check(string) -> ${typePrefix}Decision`,
    ],
    check,
    checkCost,
  )
  .add(`${typePrefix}Decision.allowed() -> bool`, ({ decision }: DecisionValue) => decision.allowed)
  .add(`${typePrefix}Decision.reason() -> string`, ({ decision }: DecisionValue) => decision.reason ?? "")
  .add(`${typePrefix}Decision.errored() -> bool`, ({ decision }: DecisionValue) => decision.error !== undefined)
  .add(`${typePrefix}Decision.error() -> string`, ({ decision }: DecisionValue) => decision.error ?? "");
