import { LabelSelector } from "../meta/meta.ts";
import { bytes, type Infer, int32, list, message, optional, required, string } from "../schema.ts";
import { MatchCondition } from "./match_condition.ts";
import { RuleWithOperations, setRuleDefaults } from "./rule.ts";

export const ServiceReference = message("io.k8s.api.admissionregistration.v1.ServiceReference", {
  name: required(2, string),
  namespace: required(1, string),
  path: optional(3, string),
  port: optional(4, int32),
});
export type ServiceReference = Infer<typeof ServiceReference>;

export const WebhookClientConfig = message("io.k8s.api.admissionregistration.v1.WebhookClientConfig", {
  caBundle: optional(2, bytes),
  service: optional(1, ServiceReference),
  url: optional(3, string),
});
export type WebhookClientConfig = Infer<typeof WebhookClientConfig>;

const mergeByName = {
  patchMergeKey: "name",
  patchStrategy: "merge",
  listType: "map",
  listMapKeys: ["name"],
} as const;

export const MutatingWebhook = message("io.k8s.api.admissionregistration.v1.MutatingWebhook", {
  admissionReviewVersions: required(8, list(string), { listType: "atomic" }),
  clientConfig: required(2, WebhookClientConfig),
  failurePolicy: optional(4, string),
  matchConditions: optional(12, list(MatchCondition), mergeByName),
  matchPolicy: optional(9, string),
  name: required(1, string),
  namespaceSelector: optional(5, LabelSelector),
  objectSelector: optional(11, LabelSelector),
  reinvocationPolicy: optional(10, string),
  rules: optional(3, list(RuleWithOperations), { listType: "atomic" }),
  sideEffects: required(6, string),
  timeoutSeconds: optional(7, int32),
});
export type MutatingWebhook = Infer<typeof MutatingWebhook>;

export const ValidatingWebhook = message("io.k8s.api.admissionregistration.v1.ValidatingWebhook", {
  admissionReviewVersions: required(8, list(string), { listType: "atomic" }),
  clientConfig: required(2, WebhookClientConfig),
  failurePolicy: optional(4, string),
  matchConditions: optional(11, list(MatchCondition), mergeByName),
  matchPolicy: optional(9, string),
  name: required(1, string),
  namespaceSelector: optional(5, LabelSelector),
  objectSelector: optional(10, LabelSelector),
  rules: optional(3, list(RuleWithOperations), { listType: "atomic" }),
  sideEffects: required(6, string),
  timeoutSeconds: optional(7, int32),
});
export type ValidatingWebhook = Infer<typeof ValidatingWebhook>;

export function setWebhookDefaults(webhook: MutatingWebhook | ValidatingWebhook): void {
  webhook.failurePolicy ??= "Fail";
  webhook.matchPolicy ??= "Equivalent";
  webhook.namespaceSelector ??= {};
  webhook.objectSelector ??= {};
  webhook.timeoutSeconds ??= 10;
  for (const rule of webhook.rules ?? []) setRuleDefaults(rule);
  if (webhook.clientConfig.service !== undefined) webhook.clientConfig.service.port ??= 443;
}
