import { ObjectMeta } from "../meta/meta.ts";
import { type Infer, int64, list, map, message, optional, required, string, time } from "../schema.ts";

export const BoundObjectReference = message("io.k8s.api.authentication.v1.BoundObjectReference", {
  apiVersion: optional(2, string),
  kind: optional(1, string),
  name: optional(3, string),
  uid: optional(4, string),
});
export type BoundObjectReference = Infer<typeof BoundObjectReference>;

export const TokenRequestSpec = message("io.k8s.api.authentication.v1.TokenRequestSpec", {
  attestations: optional(5, map(list(string))),
  audiences: required(1, list(string), { listType: "atomic" }),
  boundObjectRef: optional(3, BoundObjectReference),
  expirationSeconds: optional(4, int64),
});
export type TokenRequestSpec = Infer<typeof TokenRequestSpec>;

export const TokenRequestStatus = message("io.k8s.api.authentication.v1.TokenRequestStatus", {
  expirationTimestamp: required(2, time),
  token: required(1, string),
});
export type TokenRequestStatus = Infer<typeof TokenRequestStatus>;

export const TokenRequest = message("io.k8s.api.authentication.v1.TokenRequest", {
  apiVersion: optional([], string),
  kind: optional([], string),
  metadata: optional(1, ObjectMeta),
  spec: required(2, TokenRequestSpec),
  status: optional(3, TokenRequestStatus),
});
export type TokenRequest = Infer<typeof TokenRequest>;
