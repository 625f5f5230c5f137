/**
 * Enables and disables a Git source's push webhook. Both functions take a `readAuthorizedSource` callback, which must
 * check the user's permissions and return the source.
 */
import type { SourceContext } from "../definition/context.ts";
import { encodeValue, type StoredSource } from "../definition/stored_source.ts";
import { updateSource } from "../definition/update_source.ts";
import type { WebhookChange, WebhookSetup } from "../definition/webhook.ts";
import { webhookPath } from "./webhook_path.ts";

export async function enableWebhook(
  { client, random, signingKey }: SourceContext,
  readAuthorizedSource: () => Promise<StoredSource>,
  change: WebhookChange,
): Promise<WebhookSetup> {
  // GitLab requires this format for a signing token. The other providers accept any text.
  const secret = change.secret ?? `whsec_${Buffer.from(random.bytes(32)).toString("base64")}`;
  const keepsSecret = !change.rotate && change.secret === undefined;
  const { name, webhook } = await updateSource(client, readAuthorizedSource, ({ webhook: before }) =>
    before !== undefined && (keepsSecret || before.secret === secret)
      ? {}
      : { webhook: encodeValue({ secret, pushCount: before?.pushCount ?? 0, fingerprints: [] }) },
  );
  return { path: webhookPath(signingKey, name), secret: webhook?.secret ?? secret };
}

export const disableWebhook = (
  { client }: SourceContext,
  readAuthorizedSource: () => Promise<StoredSource>,
): Promise<StoredSource> => updateSource(client, readAuthorizedSource, () => ({ webhook: null }));
