import type { ApiConnection } from "../../client/rest/api_connection.ts";
import { removeHopByHopHeaders, splice, wantsUpgrade } from "../../env/hop_by_hop.ts";
import type { HttpHandler, ProtocolSwitch } from "../../env/http.ts";
import { describeError } from "../../env/log.ts";

/** Access rules for the local API proxy, which forwards requests with the kubeconfig's credentials. */
export interface ApiProxyRules {
  /**
   * Whether a hostname (without the port) is allowed. The proxy checks both the Host header and the Origin header, and
   * responds with 403 if either is rejected.
   */
  acceptsHost(host: string): boolean;
  /** Called with the normalised path, so that encoding cannot bypass the rule. */
  acceptsPath(path: string): boolean;
  acceptsMethod(method: string): boolean;
  /** The path prefix under which the API is served, such as "/" or "/custom/". */
  readonly apiPrefix: string;
}

/**
 * Serves the API to local clients without authentication. A web page in a local browser could reach it too, through DNS
 * rebinding or a cross-origin request, so the Host and Origin headers are checked.
 */
export function apiProxyHandler(api: ApiConnection, rules: ApiProxyRules): HttpHandler {
  const forward = async (request: Request): Promise<Response | ProtocolSwitch> => {
    const { pathname, search } = new URL(request.url);
    const host = (request.headers.get("host") ?? "").replace(/:\d+$/, "");
    const origin = request.headers.get("origin");
    const hosts = origin === null ? [host] : [host, URL.parse(origin)?.hostname ?? ""];
    const normalisedPath = normalisePath(pathname);
    if (normalisedPath === undefined) return errorResponse(400, "Bad Request");
    if (!hosts.every(rules.acceptsHost) || !rules.acceptsPath(normalisedPath) || !rules.acceptsMethod(request.method))
      return errorResponse(403, "Forbidden");
    if (!pathname.startsWith(rules.apiPrefix)) return errorResponse(404, "404 page not found");
    const headers = new Headers(request.headers);
    const upgrade = wantsUpgrade(request) ? headers.get("upgrade") : null;
    removeHopByHopHeaders(headers);
    headers.delete("host");
    if (upgrade !== null) {
      headers.set("connection", "Upgrade");
      headers.set("upgrade", upgrade);
    }
    const path = `/${pathname.slice(rules.apiPrefix.length)}${search}`;
    const { method, signal, body } = request;
    try {
      const upstream = await api.relay({ path, method, headers, body, signal });
      const { upgradedConnection, status } = upstream;
      if (upgradedConnection)
        return { upgradeHeaders: upstream.headers, serveRaw: (connection) => splice(connection, upgradedConnection) };
      removeHopByHopHeaders(upstream.headers);
      const isEmpty = status === 204 || status === 205 || status === 304;
      return new Response(isEmpty ? null : upstream.body, { status, headers: upstream.headers });
    } catch (error) {
      return errorResponse(502, describeError(error));
    }
  };
  return {
    fetch: async (request) => {
      const result = await forward(request);
      return result instanceof Response ? result : new Response(null, { status: 502 });
    },
    upgrade: forward,
  };
}

/** Decodes percent escapes and collapses repeated slashes, as the API does. Undefined if an escape is malformed. */
function normalisePath(pathname: string): string | undefined {
  try {
    return decodeURIComponent(pathname).replace(/\/{2,}/g, "/");
  } catch {
    return undefined;
  }
}

function errorResponse(status: number, text: string): Response {
  return new Response(`${text}\n`, { status, headers: { "content-type": "text/plain; charset=utf-8" } });
}
