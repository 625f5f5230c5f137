import { pathOf } from "../../additions/console/requests.ts";
import { webhooksPrefix } from "../../additions/sources/sources_path.ts";
import type { HttpHandler } from "../../env/http.ts";

export type ReceiveWebhook = (request: Request) => Promise<Response>;

/**
 * Serves the push webhooks of Git sources in front of `inner`, on the API port and under the console's hostname. A
 * delivery has a signature instead of cluster credentials, and never reaches `inner`.
 */
export function withWebhooks(inner: HttpHandler, receive: ReceiveWebhook | undefined): HttpHandler {
  if (receive === undefined) return inner;
  return {
    fetch: (request, peer) =>
      pathOf(request.url).startsWith(webhooksPrefix) ? receive(request) : inner.fetch(request, peer),
    upgrade: (request, peer) => inner.upgrade(request, peer),
  };
}
