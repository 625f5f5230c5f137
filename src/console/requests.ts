/**
 * HTTP helpers for the console's server side. The session key is a secret that the page must send together with the
 * session cookie, in a header or as a WebSocket subprotocol.
 */
import { sessionKeyHeader, sessionKeyProtocolPrefix } from "./app/model/session_key.ts";

const protocolsHeader = "sec-websocket-protocol";
const protocolsOf = ({ headers }: Request) => headers.get(protocolsHeader)?.split(/\s*,\s*/) ?? [];

export const sessionKeyOfRequest = ({ headers }: Request): string | undefined =>
  headers.get(sessionKeyHeader) ?? undefined;

export function sessionKeyOfWebSocket(request: Request): string | undefined {
  const offered = protocolsOf(request).find((protocol) => protocol.startsWith(sessionKeyProtocolPrefix));
  return isSameOrigin(request) ? offered?.slice(sessionKeyProtocolPrefix.length) : undefined;
}

/** Strips the cookie and the session key, because the API forwards some requests to pods and extension servers. */
export function stripSessionCredentials(request: Request): void {
  const { headers } = request;
  headers.delete("cookie");
  // Keep the session key header, but with a dummy value. The API server recognises console requests by this header, and
  // compresses more kinds of responses for them.
  if (headers.has(sessionKeyHeader)) headers.set(sessionKeyHeader, "1");
  const protocols = protocolsOf(request).filter((protocol) => !protocol.startsWith(sessionKeyProtocolPrefix));
  if (protocols.length === 0) headers.delete(protocolsHeader);
  else headers.set(protocolsHeader, protocols.join(", "));
}

/** Extracts a URL's path without the cost of parsing the whole URL. */
export function pathOf(url: string): string {
  const start = url.indexOf("/", url.indexOf("://") + 3);
  const end = url.search(/[?#]/);
  return start === -1 ? "/" : url.slice(start, end === -1 ? undefined : end);
}

export const oidcCallbackPath = "/console/oidc/callback";

export const isConsolePath = (path: string): boolean => path === "/console" || path.startsWith("/console/");

/**
 * Whether the request's Origin header matches its host. SameSite cookies are not enough against CSRF, because an app on
 * a sibling subdomain counts as same-site.
 */
export function isSameOrigin({ headers, url }: Request): boolean {
  const origin = URL.parse(headers.get("origin") ?? "");
  return origin?.protocol === "https:" && origin.host === (headers.get("host") ?? new URL(url).host);
}

export function messageResponse(
  status: number,
  message: string,
  headers: Readonly<Record<string, string>> = {},
): Response {
  return Response.json({ message }, { status, headers: { ...headers, "cache-control": "no-store" } });
}
