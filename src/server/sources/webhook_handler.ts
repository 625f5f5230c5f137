import { webhooksPrefix } from "../../apps/sources/definition/sources_path.ts";
import { pathOf } from "../../console/requests.ts";
import type { HttpHandler } from "../../env/http.ts";

export type ReceiveWebhook = (request: Request) => Promise<Response>;

/**
 * Wraps `inner` with the route that receives push webhooks from Git providers. The route is served on the API port and
 * under the web console's hostname. Webhook requests never reach `inner`: they are authenticated by a signature instead
 * of cluster credentials.
 */
export function withWebhooks(inner: HttpHandler, receive: ReceiveWebhook | undefined): HttpHandler {
  if (receive === undefined) return inner;
  return {
    fetch: (request, peer) =>
      pathOf(request.url).startsWith(webhooksPrefix) ? receive(request) : inner.fetch(request, peer),
    upgrade: (request, peer) => inner.upgrade(request, peer),
  };
}
