/**
 * The HTTP routes that configure a Git source's webhook, commit statuses and previews. A Git source is a repository
 * that Wherry deploys from, and its provider is the hosting service, such as GitHub.
 */

import { jsonResponse, methodNotAllowed } from "../../api/http/respond.ts";
import { readJson } from "../../api/http/wherry/json_body.ts";
import { readAppsDomain, requireDomain } from "../../apps/model/settings/auto_host.ts";
import { disableCommitStatus, enableCommitStatus } from "../../apps/sources/commit_status/status_settings.ts";
import { CommitStatusRequest } from "../../apps/sources/definition/commit_status.ts";
import type { SourceContext } from "../../apps/sources/definition/context.ts";
import { PreviewChange } from "../../apps/sources/definition/previews.ts";
import { type StoredSource, toApiSource } from "../../apps/sources/definition/stored_source.ts";
import { WebhookChange } from "../../apps/sources/definition/webhook.ts";
import { SourceError } from "../../apps/sources/git/source_error.ts";
import { withPreviewLogin } from "../../apps/sources/previews/preview_login.ts";
import { changePreviews } from "../../apps/sources/previews/preview_settings.ts";
import { SourceService } from "../../apps/sources/source_service.ts";
import { disableWebhook, enableWebhook } from "../../apps/sources/webhooks/webhook_settings.ts";
import type { HttpClient } from "../../env/http.ts";
import { StatusError } from "../../kinds/meta/status_error.ts";
import { autoHost } from "../../wherry_api/networking/apps_domain.ts";
import type { Caller } from "../api/caller_routes.ts";
import { readConsoleHost } from "../console/console_host.ts";

export async function serveProviderSettings(
  context: SourceContext & { readonly httpClient: HttpClient },
  request: Request,
  { identity, api }: Caller,
): Promise<Response> {
  const service = new SourceService(context, { ...identity, groups: [...identity.groups] });
  const [name = "", setting] = new URL(request.url).pathname.split("/").slice(4);
  const loadSource = () => service.getForUpdate(name);
  const sourceResponse = (source: StoredSource) => jsonResponse(200, toApiSource(source));
  try {
    switch (`${request.method} ${setting}`) {
      case "POST webhook": {
        const setup = await enableWebhook(context, loadSource, await readJson(request, WebhookChange));
        const host = await readConsoleHost(context.client, context.clock.now());
        return jsonResponse(200, { ...setup, url: host && `https://${host}${setup.path}` });
      }
      case "DELETE webhook":
        return sourceResponse(await disableWebhook(context, loadSource));
      case "PUT commit-status": {
        const body = await readJson(request, CommitStatusRequest);
        return sourceResponse(await enableCommitStatus(context, loadSource, body, request.signal));
      }
      case "DELETE commit-status":
        return sourceResponse(await disableCommitStatus(context, loadSource));
      case "PATCH previews": {
        const change = await readJson(request, PreviewChange);
        if (change.domain === autoHost) change.domain = requireDomain(await readAppsDomain(api));
        const changed = await changePreviews(context, () => service.getForPreviews(name), change);
        return jsonResponse(200, withPreviewLogin(context.signingKey, changed, toApiSource(changed)));
      }
      case "DELETE previews":
        return sourceResponse(await changePreviews(context, loadSource, null));
      default:
        throw methodNotAllowed();
    }
  } catch (error) {
    if (!(error instanceof SourceError)) throw error;
    throw new StatusError(error.reason === "Forbidden" ? 403 : 422, error.reason, error.message);
  }
}
