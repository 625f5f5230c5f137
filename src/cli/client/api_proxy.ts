import type { ApiConnection } from "../../client/rest/api_connection.ts";
import { splice, wantsUpgrade, withoutHopByHop } from "../../env/hop_by_hop.ts";
import type { HttpHandler, ProtocolSwitch } from "../../env/http.ts";
import { describeError } from "../../env/log.ts";

/** Access rules for the local API proxy, which forwards requests with the kubeconfig's credentials. */
export interface ApiProxyRules {
  /** Whatever is false for these, is refused. Hosts are without their ports: the one that was called, and that of the page which calls. */
  acceptsHost(host: string): boolean;
  /** The path as the API understands it, however it was written. */
  acceptsPath(path: string): boolean;
  acceptsMethod(method: string): boolean;
  /** "/" or "/custom/": what stands before the API's own paths. */
  readonly apiPrefix: string;
}

/**
 * The API without credentials, for programs on this machine. A page of some website in a browser here could ask it too, by a name of its own that leads
 * to this machine, or by ours without being shown the answer: hence the rule about hosts.
 */
export function apiProxyHandler(api: ApiConnection, rules: ApiProxyRules): HttpHandler {
  const handOn = async (request: Request): Promise<Response | ProtocolSwitch> => {
    const { pathname, search } = new URL(request.url);
    const host = (request.headers.get("host") ?? "").replace(/:\d+$/, "");
    const origin = request.headers.get("origin");
    const hosts = origin === null ? [host] : [host, URL.parse(origin)?.hostname ?? ""];
    const asked = understood(pathname);
    if (asked === undefined) return errorResponse(400, "Bad Request");
    if (!hosts.every(rules.acceptsHost) || !rules.acceptsPath(asked) || !rules.acceptsMethod(request.method))
      return errorResponse(403, "Forbidden");
    if (!pathname.startsWith(rules.apiPrefix)) return errorResponse(404, "404 page not found");
    const headers = new Headers(request.headers);
    const upgrade = wantsUpgrade(request) ? headers.get("upgrade") : null;
    withoutHopByHop(headers);
    headers.delete("host");
    if (upgrade !== null) {
      headers.set("connection", "Upgrade");
      headers.set("upgrade", upgrade);
    }
    const path = `/${pathname.slice(rules.apiPrefix.length)}${search}`;
    const { method, signal, body } = request;
    try {
      const answer = await api.relay({ path, method, headers, body, signal });
      const { switched, status } = answer;
      if (switched) return { switchTo: answer.headers, serveRaw: (connection) => splice(connection, switched) };
      withoutHopByHop(answer.headers);
      const isEmpty = status === 204 || status === 205 || status === 304;
      return new Response(isEmpty ? null : answer.body, { status, headers: answer.headers });
    } catch (error) {
      return errorResponse(502, describeError(error));
    }
  };
  return {
    fetch: async (request) => {
      const answer = await handOn(request);
      return answer instanceof Response ? answer : new Response(null, { status: 502 });
    },
    upgrade: handOn,
  };
}

/** Without escapes and empty parts, which the API passes over. undefined: a broken escape. */
function understood(pathname: string): string | undefined {
  try {
    return decodeURIComponent(pathname).replace(/\/{2,}/g, "/");
  } catch {
    return undefined;
  }
}

function errorResponse(status: number, text: string): Response {
  return new Response(`${text}\n`, { status, headers: { "content-type": "text/plain; charset=utf-8" } });
}
