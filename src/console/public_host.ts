/**
 * Restricts requests to the console's public hostname, which may be reachable from the internet. The ingress proxy
 * forwards these requests, and marks them with `consoleHostHeader`.
 */
import type { HttpHandler, Peer } from "../env/http.ts";
import { parseIp } from "../lib/ip.ts";
import { consoleHostHeader } from "../wherry_api/networking/console_ingress.ts";
import { isConsolePath, messageResponse, pathOf, sessionKeyOfRequest, sessionKeyOfWebSocket } from "./requests.ts";
import type { SessionCookie } from "./session_cookie.ts";

/**
 * The routes that nodes use to join and connect. They are blocked even for signed-in users. Otherwise, anyone with a
 * join token could sign in with that token, and then join a node from the internet.
 */
const nodeRoutes = /\/wherry\/+v1\/+(join|agent)\b/;

/**
 * Wraps the API port's HTTP handler. This wrapper must see each request before any handler that accepts cluster
 * credentials. Requests for other hostnames pass through unchanged.
 */
export function withPublicHostRestrictions(inner: HttpHandler, cookie: SessionCookie): HttpHandler {
  /** Removes the Authorization header, and returns a response if the request must not reach the API. */
  const screenRequest = (request: Request, sessionKey: string | undefined): Response | undefined => {
    request.headers.delete("authorization");
    const path = pathOf(request.url);
    if (path === "/") return new Response(null, { status: 302, headers: { location: "/console/" } });
    if (nodeRoutes.test(decodeAsciiEscapes(path)))
      return messageResponse(404, "Nodes cannot connect through the console's hostname. Use a server's address.");
    if (cookie.tokenOf(request, sessionKey) !== undefined) return undefined;
    return messageResponse(401, "This hostname serves only the web console. Sign in at /console/.");
  };
  return {
    fetch(request, peer) {
      if (!request.headers.has(consoleHostHeader)) return inner.fetch(request, peer);
      const response = screenRequest(request, sessionKeyOfRequest(request));
      if (response !== undefined && !isConsolePath(pathOf(request.url))) return Promise.resolve(response);
      return inner.fetch(request, proxiedPeer(request, peer));
    },
    upgrade(request, peer) {
      if (!request.headers.has(consoleHostHeader)) return inner.upgrade(request, peer);
      const response = screenRequest(request, sessionKeyOfWebSocket(request));
      return response === undefined ? inner.upgrade(request, proxiedPeer(request, peer)) : Promise.resolve(response);
    },
  };
}

/**
 * The peer of a proxied request. Any client certificate is omitted, because it would be the proxy's and not the user's.
 */
function proxiedPeer({ headers }: Request, { address }: Peer): Peer {
  const client = headers.get("x-real-ip") ?? "";
  return parseIp(client) === undefined ? { address } : { address, forwardedFor: client };
}

const decodeAsciiEscapes = (path: string) => path.replace(/%([0-7][0-9a-f])/gi, (byte) => decodeURIComponent(byte));
