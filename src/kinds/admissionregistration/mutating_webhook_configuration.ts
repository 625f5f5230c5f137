import { defineKind } from "../kind.ts";
import { ageColumn, nameColumn } from "../machinery/columns.ts";
import { ObjectMeta } from "../meta/meta.ts";
import { type Infer, list, message, optional, string } from "../schema.ts";
import { MutatingWebhook, setWebhookDefaults } from "./webhook.ts";
import { validateWebhooks } from "./webhook_validation.ts";

export const MutatingWebhookConfiguration = message(
  "io.k8s.api.admissionregistration.v1.MutatingWebhookConfiguration",
  {
    apiVersion: optional([], string),
    kind: optional([], string),
    metadata: optional(1, ObjectMeta),
    webhooks: optional(2, list(MutatingWebhook), {
      patchMergeKey: "name",
      patchStrategy: "merge",
      listType: "map",
      listMapKeys: ["name"],
    }),
  },
);
export type MutatingWebhookConfiguration = Infer<typeof MutatingWebhookConfiguration>;

export const mutatingWebhookConfigurationKind = defineKind<typeof MutatingWebhookConfiguration>({
  group: "admissionregistration.k8s.io",
  version: "v1",
  kind: "MutatingWebhookConfiguration",
  plural: "mutatingwebhookconfigurations",
  singular: "mutatingwebhookconfiguration",
  categories: ["api-extensions"],
  namespaced: false,
  schema: MutatingWebhookConfiguration,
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
    for (const webhook of webhooks) {
      setWebhookDefaults(webhook);
      webhook.reinvocationPolicy ??= "Never";
    }
  },
  validate: ({ webhooks = [] }) => validateWebhooks(webhooks),
});
