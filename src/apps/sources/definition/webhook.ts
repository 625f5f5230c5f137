/**
 * The types for push webhooks. A webhook makes a Git source (a repository that Wherry deploys from) poll immediately.
 */
import { z } from "zod";

/** "gitea" includes Forgejo. */
export const Provider = z.enum(["github", "gitlab", "gitea"]);
export type Provider = z.infer<typeof Provider>;

/** An authenticated request from the provider. `result` is the message that the provider received in response. */
export const Delivery = z.object({ at: z.string(), provider: z.string(), result: z.string() });
export type Delivery = z.infer<typeof Delivery>;

/** The webhook state that anyone who can read the source may see. It omits the secret. */
export const WebhookSummary = z.object({ lastDelivery: Delivery.optional() });

export const StoredWebhook = WebhookSummary.extend({
  secret: z.string().min(1),
  /** Counts the deliveries that requested a poll. The leader polls whenever it increases. */
  pushCount: z.number(),
  /** Hashes of the most recent deliveries, newest first. They are used to detect duplicates. */
  fingerprints: z.array(z.string()),
});
export type StoredWebhook = z.infer<typeof StoredWebhook>;

/** The body of a POST to NAME/webhook. An empty body enables the webhook, and keeps an existing secret. */
export const WebhookChange = z
  .strictObject({
    rotate: z.boolean().optional(),
    secret: z
      .string()
      .trim()
      .regex(/^[!-~]{16,200}$/, "must be 16 to 200 ASCII characters without spaces")
      .optional(),
  })
  .refine(({ rotate, secret }) => !rotate || secret === undefined, "give either rotate or a secret, not both");
export type WebhookChange = z.infer<typeof WebhookChange>;

/** The values that the user enters in the Git provider's webhook settings. */
export const WebhookSetup = z.object({
  /** The path of the webhook URL. It is served on the API port of every server. */
  path: z.string(),
  /**
   * The full webhook URL, which uses the web console's hostname. Missing unless the console has a hostname with a valid
   * certificate.
   */
  url: z.string().optional(),
  secret: z.string(),
});
export type WebhookSetup = z.infer<typeof WebhookSetup>;
