import { defineKind } from "../kind.ts";
import { ageColumn, nameColumn } from "../machinery/columns.ts";
import { ObjectMeta } from "../meta/meta.ts";
import { boolean, type Infer, list, message, optional, required, string } from "../schema.ts";

export const NonResourceRule = message("io.k8s.api.authorization.v1.NonResourceRule", {
  nonResourceURLs: optional(2, list(string), { listType: "atomic" }),
  verbs: required(1, list(string), { listType: "atomic" }),
});
export type NonResourceRule = Infer<typeof NonResourceRule>;

export const ResourceRule = message("io.k8s.api.authorization.v1.ResourceRule", {
  apiGroups: optional(2, list(string), { listType: "atomic" }),
  resourceNames: optional(4, list(string), { listType: "atomic" }),
  resources: optional(3, list(string), { listType: "atomic" }),
  verbs: required(1, list(string), { listType: "atomic" }),
});
export type ResourceRule = Infer<typeof ResourceRule>;

export const SelfSubjectRulesReviewSpec = message("io.k8s.api.authorization.v1.SelfSubjectRulesReviewSpec", {
  namespace: optional(1, string),
});
export type SelfSubjectRulesReviewSpec = Infer<typeof SelfSubjectRulesReviewSpec>;

export const SubjectRulesReviewStatus = message("io.k8s.api.authorization.v1.SubjectRulesReviewStatus", {
  evaluationError: optional(4, string),
  incomplete: required(3, boolean),
  nonResourceRules: required(2, list(NonResourceRule), { listType: "atomic" }),
  resourceRules: required(1, list(ResourceRule), { listType: "atomic" }),
});
export type SubjectRulesReviewStatus = Infer<typeof SubjectRulesReviewStatus>;

export const SelfSubjectRulesReview = message("io.k8s.api.authorization.v1.SelfSubjectRulesReview", {
  apiVersion: optional([], string),
  kind: optional([], string),
  metadata: optional(1, ObjectMeta),
  spec: required(2, SelfSubjectRulesReviewSpec),
  status: optional(3, SubjectRulesReviewStatus),
});
export type SelfSubjectRulesReview = Infer<typeof SelfSubjectRulesReview>;

export const selfSubjectRulesReviewKind = defineKind<typeof SelfSubjectRulesReview>({
  group: "authorization.k8s.io",
  version: "v1",
  kind: "SelfSubjectRulesReview",
  plural: "selfsubjectrulesreviews",
  singular: "selfsubjectrulesreview",
  namespaced: false,
  schema: SelfSubjectRulesReview,
  verbs: ["create"],
  columns: [nameColumn, ageColumn],
});
