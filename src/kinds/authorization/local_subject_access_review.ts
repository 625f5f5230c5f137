import { defineKind } from "../kind.ts";
import { ageColumn, nameColumn } from "../machinery/columns.ts";
import { ObjectMeta } from "../meta/meta.ts";
import { type Infer, message, optional, required, string } from "../schema.ts";
import { SubjectAccessReviewSpec, SubjectAccessReviewStatus } from "./subject_access_review.ts";

export const LocalSubjectAccessReview = message("io.k8s.api.authorization.v1.LocalSubjectAccessReview", {
  apiVersion: optional([], string),
  kind: optional([], string),
  metadata: optional(1, ObjectMeta),
  spec: required(2, SubjectAccessReviewSpec),
  status: optional(3, SubjectAccessReviewStatus),
});
export type LocalSubjectAccessReview = Infer<typeof LocalSubjectAccessReview>;

export const localSubjectAccessReviewKind = defineKind<typeof LocalSubjectAccessReview>({
  group: "authorization.k8s.io",
  version: "v1",
  kind: "LocalSubjectAccessReview",
  plural: "localsubjectaccessreviews",
  singular: "localsubjectaccessreview",
  namespaced: true,
  schema: LocalSubjectAccessReview,
  verbs: ["create"],
  columns: [nameColumn, ageColumn],
});
