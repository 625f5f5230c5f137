import { defineKind } from "../kind.ts";
import { ageColumn, nameColumn } from "../machinery/columns.ts";
import { FieldSelectorRequirement, LabelSelectorRequirement, ObjectMeta } from "../meta/meta.ts";
import { boolean, type Infer, list, map, message, optional, required, string } from "../schema.ts";

export const FieldSelectorAttributes = message("io.k8s.api.authorization.v1.FieldSelectorAttributes", {
  rawSelector: optional(1, string),
  requirements: optional(2, list(FieldSelectorRequirement), { listType: "atomic" }),
});
export type FieldSelectorAttributes = Infer<typeof FieldSelectorAttributes>;

export const LabelSelectorAttributes = message("io.k8s.api.authorization.v1.LabelSelectorAttributes", {
  rawSelector: optional(1, string),
  requirements: optional(2, list(LabelSelectorRequirement), { listType: "atomic" }),
});
export type LabelSelectorAttributes = Infer<typeof LabelSelectorAttributes>;

export const NonResourceAttributes = message("io.k8s.api.authorization.v1.NonResourceAttributes", {
  path: optional(1, string),
  verb: optional(2, string),
});
export type NonResourceAttributes = Infer<typeof NonResourceAttributes>;

export const ResourceAttributes = message("io.k8s.api.authorization.v1.ResourceAttributes", {
  fieldSelector: optional(8, FieldSelectorAttributes),
  group: optional(3, string),
  labelSelector: optional(9, LabelSelectorAttributes),
  name: optional(7, string),
  namespace: optional(1, string),
  resource: optional(5, string),
  subresource: optional(6, string),
  verb: optional(2, string),
  version: optional(4, string),
});
export type ResourceAttributes = Infer<typeof ResourceAttributes>;

export const SubjectAccessReviewSpec = message("io.k8s.api.authorization.v1.SubjectAccessReviewSpec", {
  extra: optional(5, map(list(string))),
  groups: optional(4, list(string), { listType: "atomic" }),
  nonResourceAttributes: optional(2, NonResourceAttributes),
  resourceAttributes: optional(1, ResourceAttributes),
  uid: optional(6, string),
  user: optional(3, string),
});
export type SubjectAccessReviewSpec = Infer<typeof SubjectAccessReviewSpec>;

export const SubjectAccessReviewStatus = message("io.k8s.api.authorization.v1.SubjectAccessReviewStatus", {
  allowed: required(1, boolean),
  denied: optional(4, boolean),
  evaluationError: optional(3, string),
  reason: optional(2, string),
});
export type SubjectAccessReviewStatus = Infer<typeof SubjectAccessReviewStatus>;

export const SubjectAccessReview = message("io.k8s.api.authorization.v1.SubjectAccessReview", {
  apiVersion: optional([], string),
  kind: optional([], string),
  metadata: optional(1, ObjectMeta),
  spec: required(2, SubjectAccessReviewSpec),
  status: optional(3, SubjectAccessReviewStatus),
});
export type SubjectAccessReview = Infer<typeof SubjectAccessReview>;

export const subjectAccessReviewKind = defineKind<typeof SubjectAccessReview>({
  group: "authorization.k8s.io",
  version: "v1",
  kind: "SubjectAccessReview",
  plural: "subjectaccessreviews",
  singular: "subjectaccessreview",
  namespaced: false,
  schema: SubjectAccessReview,
  verbs: ["create"],
  columns: [nameColumn, ageColumn],
});
