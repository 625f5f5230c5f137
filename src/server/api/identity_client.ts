import type { Identity } from "../../api/core.ts";
import type { ApiHandler } from "../../api/http/app.ts";
import type { ApiRequest, RestClient } from "../../client/rest/api_connection.ts";
import { parseWarningHeader } from "../../client/rest/warnings.ts";
import { bodyChunks, notifyWritten } from "../../env/http.ts";
import { parseStatusError } from "../../kinds/meta/read_status.ts";
import { parseJson, stringifyJson } from "../../lib/json/text.ts";

export interface IdentityClientOptions {
  /** Appears in the audit log, and is the default field manager of writes (default: "wherry"). */
  readonly userAgent?: string | undefined;
  /** The source IP in the audit log (default: 127.0.0.1). */
  readonly address?: string | undefined;
  /** The original client's address. Set only if the request came through the ingress proxy. */
  readonly forwardedFor?: string | undefined;
  /** When aborted, all further requests fail and the open streams end. */
  readonly signal?: AbortSignal | undefined;
}

export type IdentityClientFactory = (identity: Identity, options?: IdentityClientOptions) => RestClient;

const server = "https://localhost";

/**
 * Returns an in-process API client that acts as `identity`. Its requests skip authentication, but pass through all
 * other layers of the HTTP handler: flow control, authorization, admission and the audit log.
 */
export function identityClient(
  handler: Pick<ApiHandler, "fetchAs">,
  identity: Identity,
  { userAgent = "wherry", address = "127.0.0.1", forwardedFor, signal: clientSignal }: IdentityClientOptions = {},
): RestClient {
  /**
   * Reads the response body to its end, which releases the request's flow-control seat and completes its audit event.
   */
  const readTextAndFinish = (response: Response) => response.text().finally(() => notifyWritten(response));

  const send = async (request: ApiRequest, signal: AbortSignal | undefined) => {
    clientSignal?.throwIfAborted();
    signal?.throwIfAborted();
    const { method, path, query = [], accept = "application/json", contentType = "application/json", body } = request;
    const search = query.map((pair) => pair.map(encodeURIComponent).join("=")).join("&");
    const outgoing = new Request(`${server}${path}${search === "" ? "" : `?${search}`}`, {
      method,
      signal: signal ?? null,
      headers: { accept, "user-agent": userAgent, ...(body === undefined ? {} : { "content-type": contentType }) },
      ...(body === undefined ? {} : { body: stringifyJson(body) }),
    });
    const response = await handler.fetchAs(identity, outgoing, { address, ...(forwardedFor ? { forwardedFor } : {}) });
    for (const text of parseWarningHeader(response.headers.get("warning") ?? "")) request.warn?.(text);
    if (!response.ok) throw parseStatusError(response.status, await readTextAndFinish(response));
    return response;
  };

  return {
    server,
    json: async (request, signal) => parseJson(await readTextAndFinish(await send(request, signal))),
    stream: async (request, requestSignal) => {
      const signal = AbortSignal.any([clientSignal, requestSignal].filter((candidate) => candidate !== undefined));
      const response = await send(request, signal);
      return (async function* () {
        try {
          yield* bodyChunks(response.body?.pipeThrough(new TransformStream(), { signal }) ?? null);
        } finally {
          notifyWritten(response);
        }
      })();
    },
  };
}
