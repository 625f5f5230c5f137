import { defineKind } from "../kind.ts";
import { ageColumn, nameColumn } from "../machinery/columns.ts";
import { ObjectMeta } from "../meta/meta.ts";
import { type Infer, message, optional, string } from "../schema.ts";
import { UserInfo } from "./token_review.ts";

export const SelfSubjectReviewStatus = message("io.k8s.api.authentication.v1.SelfSubjectReviewStatus", {
  userInfo: optional(1, UserInfo),
});
export type SelfSubjectReviewStatus = Infer<typeof SelfSubjectReviewStatus>;

export const SelfSubjectReview = message("io.k8s.api.authentication.v1.SelfSubjectReview", {
  apiVersion: optional([], string),
  kind: optional([], string),
  metadata: optional(1, ObjectMeta),
  status: optional(2, SelfSubjectReviewStatus),
});
export type SelfSubjectReview = Infer<typeof SelfSubjectReview>;

export const selfSubjectReviewKind = defineKind<typeof SelfSubjectReview>({
  group: "authentication.k8s.io",
  version: "v1",
  kind: "SelfSubjectReview",
  plural: "selfsubjectreviews",
  singular: "selfsubjectreview",
  namespaced: false,
  schema: SelfSubjectReview,
  verbs: ["create"],
  columns: [nameColumn, ageColumn],
});
