import { type Infer, list, map, message, optional, quantity, required, string } from "../../schema.ts";

export const LimitRangeItem = message("io.k8s.api.core.v1.LimitRangeItem", {
  default: optional(4, map(quantity)),
  defaultRequest: optional(5, map(quantity)),
  max: optional(2, map(quantity)),
  maxLimitRequestRatio: optional(6, map(quantity)),
  min: optional(3, map(quantity)),
  type: required(1, string),
});
export type LimitRangeItem = Infer<typeof LimitRangeItem>;

export const LimitRangeSpec = message("io.k8s.api.core.v1.LimitRangeSpec", {
  limits: required(1, list(LimitRangeItem), { listType: "atomic" }),
});
export type LimitRangeSpec = Infer<typeof LimitRangeSpec>;
