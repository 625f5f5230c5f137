import { defineKind } from "../kind.ts";
import { ageColumn, nameColumn } from "../machinery/columns.ts";
import { ObjectMeta } from "../meta/meta.ts";
import { boolean, type Infer, list, map, message, optional, required, string } from "../schema.ts";

export const TokenReviewSpec = message("io.k8s.api.authentication.v1.TokenReviewSpec", {
  audiences: optional(2, list(string), { listType: "atomic" }),
  token: optional(1, string),
});
export type TokenReviewSpec = Infer<typeof TokenReviewSpec>;

export const UserInfo = message("io.k8s.api.authentication.v1.UserInfo", {
  extra: optional(4, map(list(string))),
  groups: optional(3, list(string), { listType: "atomic" }),
  uid: optional(2, string),
  username: optional(1, string),
});
export type UserInfo = Infer<typeof UserInfo>;

export const TokenReviewStatus = message("io.k8s.api.authentication.v1.TokenReviewStatus", {
  audiences: optional(4, list(string), { listType: "atomic" }),
  authenticated: optional(1, boolean),
  error: optional(3, string),
  user: optional(2, UserInfo),
});
export type TokenReviewStatus = Infer<typeof TokenReviewStatus>;

export const TokenReview = message("io.k8s.api.authentication.v1.TokenReview", {
  apiVersion: optional([], string),
  kind: optional([], string),
  metadata: optional(1, ObjectMeta),
  spec: required(2, TokenReviewSpec),
  status: optional(3, TokenReviewStatus),
});
export type TokenReview = Infer<typeof TokenReview>;

export const tokenReviewKind = defineKind<typeof TokenReview>({
  group: "authentication.k8s.io",
  version: "v1",
  kind: "TokenReview",
  plural: "tokenreviews",
  singular: "tokenreview",
  namespaced: false,
  schema: TokenReview,
  verbs: ["create"],
  columns: [nameColumn, ageColumn],
});
