import { defineKind } from "../kind.ts";
import { ageColumn, nameColumn } from "../machinery/columns.ts";
import { ObjectMeta } from "../meta/meta.ts";
import { type Infer, list, message, optional, string } from "../schema.ts";
import { setWebhookDefaults, ValidatingWebhook } from "./webhook.ts";
import { validateWebhooks } from "./webhook_validation.ts";

export const ValidatingWebhookConfiguration = message(
  "io.k8s.api.admissionregistration.v1.ValidatingWebhookConfiguration",
  {
    apiVersion: optional([], string),
    kind: optional([], string),
    metadata: optional(1, ObjectMeta),
    webhooks: optional(2, list(ValidatingWebhook), {
      patchMergeKey: "name",
      patchStrategy: "merge",
      listType: "map",
      listMapKeys: ["name"],
    }),
  },
);
export type ValidatingWebhookConfiguration = Infer<typeof ValidatingWebhookConfiguration>;

export const validatingWebhookConfigurationKind = defineKind<typeof ValidatingWebhookConfiguration>({
  group: "admissionregistration.k8s.io",
  version: "v1",
  kind: "ValidatingWebhookConfiguration",
  plural: "validatingwebhookconfigurations",
  singular: "validatingwebhookconfiguration",
  categories: ["api-extensions"],
  namespaced: false,
  schema: ValidatingWebhookConfiguration,
  generation: true,
  columns: [
    nameColumn,
    {
      name: "Webhooks",
      type: "integer",
      description: "The number of webhooks.",
      cell: ({ webhooks = [] }) => webhooks.length,
    },
    ageColumn,
  ],
  defaults({ webhooks = [] }) {
    for (const webhook of webhooks) setWebhookDefaults(webhook);
  },
  validate: ({ webhooks = [] }) => validateWebhooks(webhooks),
});
