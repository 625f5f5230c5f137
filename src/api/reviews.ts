/** The review APIs of authentication.k8s.io and authorization.k8s.io, such as TokenReview and SubjectAccessReview. */

import { type SelfSubjectReview, selfSubjectReviewKind } from "../kinds/authentication/self_subject_review.ts";
import { tokenReviewKind, type UserInfo } from "../kinds/authentication/token_review.ts";
import { localSubjectAccessReviewKind } from "../kinds/authorization/local_subject_access_review.ts";
import { selfSubjectAccessReviewKind } from "../kinds/authorization/self_subject_access_review.ts";
import { selfSubjectRulesReviewKind } from "../kinds/authorization/self_subject_rules_review.ts";
import {
  type SubjectAccessReviewSpec,
  type SubjectAccessReviewStatus,
  subjectAccessReviewKind,
} from "../kinds/authorization/subject_access_review.ts";
import type { AnyKind } from "../kinds/kind.ts";
import { checkObject } from "../kinds/machinery/check.ts";
import { badRequest, type FieldError, invalid, invalidValue } from "../kinds/meta/status_error.ts";
import { type BearerTokens, InvalidToken } from "./authentication/bearer_tokens.ts";
import type { Attributes, Authorizer } from "./authorization.ts";
import type { Identity } from "./core.ts";
import type { Procedure, Procedures } from "./registry/registry.ts";

/**
 * Returns the review handlers, keyed by "PLURAL.GROUP". If `tokens` is undefined, every TokenReview reports its token
 * as unauthenticated.
 */
export function reviewProcedures(tokens: BearerTokens | undefined): Procedures {
  const all: readonly [AnyKind, Procedure][] = [
    [selfSubjectReviewKind, reviewSelf],
    [tokenReviewKind, (_registry, _scope, { body }) => reviewToken(tokens, body)],
    [subjectAccessReviewKind, reviewAccess],
    [localSubjectAccessReviewKind, reviewLocalAccess],
    [selfSubjectAccessReviewKind, reviewOwnAccess],
    [selfSubjectRulesReviewKind, reviewRules],
  ];
  return new Map(all.map(([{ plural, group }, procedure]) => [`${plural}.${group}`, procedure]));
}

const reviewSelf: Procedure = async (_registry, { identity }, { body }): Promise<SelfSubjectReview> => {
  const { object } = checkObject(selfSubjectReviewKind, body);
  return { ...object, status: { userInfo: userInfoOf(identity) } };
};

function userInfoOf({ name, uid, groups, extra = {} }: Identity): UserInfo {
  const extraEntries = Object.entries(extra).map(([key, values]): [string, string[]] => [key, [...values]]);
  return {
    username: name,
    ...(uid === undefined ? {} : { uid }),
    groups: [...groups],
    ...(extraEntries.length === 0 ? {} : { extra: Object.fromEntries(extraEntries) }),
  };
}

async function reviewToken(tokens: BearerTokens | undefined, body: unknown): Promise<object> {
  const { object } = checkObject(tokenReviewKind, body);
  const { token = "", audiences = [] } = object.spec;
  if (token === "") throw badRequest("token is required for TokenReview in authentication");
  try {
    const verified = await tokens?.review(token, audiences);
    if (verified === undefined) return { ...object, status: { user: {} } };
    const { identity, audiences: matchedAudiences } = verified;
    return { ...object, status: { authenticated: true, user: userInfoOf(identity), audiences: [...matchedAudiences] } };
  } catch (error) {
    if (!(error instanceof InvalidToken)) throw error;
    return { ...object, status: { user: {}, error: `[invalid bearer token, ${error.message}]` } };
  }
}

const reviewAccess: Procedure = async ({ authorizer }, _scope, { body }) => {
  const { object } = checkObject(subjectAccessReviewKind, body);
  const errors = validateSpec(object.spec);
  if (errors.length > 0) throw invalid(subjectAccessReviewKind, "", errors);
  return { ...object, status: accessReviewStatus(authorizer, object.spec, subjectOf(object.spec)) };
};

const reviewLocalAccess: Procedure = async ({ authorizer }, { namespace = "" }, { body }) => {
  const { object } = checkObject(localSubjectAccessReviewKind, body);
  const { spec } = object;
  const errors = validateSpec(spec);
  const requestedNamespace = spec.resourceAttributes?.namespace ?? "";
  const path = "spec.resourceAttributes.namespace";
  if (spec.resourceAttributes && requestedNamespace !== (object.metadata?.namespace ?? namespace))
    errors.push(invalidValue(path, requestedNamespace, "must match metadata.namespace"));
  if (spec.nonResourceAttributes)
    errors.push(invalidValue("spec.nonResourceAttributes", null, "disallowed on this kind of request"));
  if (errors.length > 0) throw invalid(localSubjectAccessReviewKind, "", errors);
  if (requestedNamespace !== namespace) throw badRequest(`${path} must match namespace: ${namespace}`);
  return { ...object, status: accessReviewStatus(authorizer, spec, subjectOf(spec)) };
};

const reviewOwnAccess: Procedure = async ({ authorizer }, { identity }, { body }) => {
  const { object } = checkObject(selfSubjectAccessReviewKind, body);
  const errors = validateAttributes(object.spec);
  if (errors.length > 0) throw invalid(selfSubjectAccessReviewKind, "", errors);
  return { ...object, status: accessReviewStatus(authorizer, object.spec, identity) };
};

const reviewRules: Procedure = async ({ authorizer }, { identity }, { body }) => {
  const { object } = checkObject(selfSubjectRulesReviewKind, body);
  const { namespace = "" } = object.spec;
  if (namespace === "") throw badRequest("no namespace on request");
  const { rules, problems } = authorizer.rulesOf(identity, namespace);
  const resourceRules = rules.filter(({ resources = [] }) => resources.length > 0);
  const nonResourceRules = rules.filter(({ nonResourceURLs = [] }) => nonResourceURLs.length > 0);
  return {
    ...object,
    status: {
      resourceRules,
      nonResourceRules,
      incomplete: problems.length > 0,
      ...(problems.length === 0 ? {} : { evaluationError: problems.join(", ") }),
    },
  };
};

type AccessAttributes = Pick<SubjectAccessReviewSpec, "resourceAttributes" | "nonResourceAttributes">;

function subjectOf({ user = "", groups = [], uid, extra }: SubjectAccessReviewSpec): Identity {
  return { name: user, groups, ...(uid === undefined ? {} : { uid }), ...(extra === undefined ? {} : { extra }) };
}

function accessReviewStatus(
  authorizer: Authorizer,
  spec: AccessAttributes,
  identity: Identity,
): SubjectAccessReviewStatus {
  const { allowed, reason = "" } = authorizer.decide(attributesOf(spec, identity));
  return { allowed, ...(reason === "" ? {} : { reason }) };
}

function attributesOf({ resourceAttributes, nonResourceAttributes }: AccessAttributes, identity: Identity): Attributes {
  if (resourceAttributes === undefined) {
    const { verb = "", path = "" } = nonResourceAttributes ?? {};
    return { identity, verb, path };
  }
  const { verb = "", group = "", resource = "", subresource, namespace, name, fieldSelector } = resourceAttributes;
  const { rawSelector, requirements = [] } = fieldSelector ?? {};
  const equalityTerms = requirements.flatMap(({ key, operator, values = [] }) =>
    operator === "In" && values.length === 1 ? [`${key}=${values[0]}`] : [],
  );
  const selector = rawSelector ?? equalityTerms.join(",");
  return {
    identity,
    verb,
    group,
    resource,
    subresource,
    namespace,
    name,
    ...(selector === "" ? {} : { fieldSelector: selector }),
  };
}

function validateSpec(spec: SubjectAccessReviewSpec): FieldError[] {
  const errors = validateAttributes(spec);
  if (!spec.user && !spec.groups?.length)
    errors.push(invalidValue("spec.user", spec.user ?? "", "at least one of user or group must be specified"));
  return errors;
}

function validateAttributes({ resourceAttributes, nonResourceAttributes }: AccessAttributes): FieldError[] {
  if ((resourceAttributes === undefined) !== (nonResourceAttributes === undefined)) return [];
  const why = "exactly one of nonResourceAttributes or resourceAttributes must be specified";
  return [invalidValue("spec", nonResourceAttributes ?? null, why)];
}
