/**
 * HTTP helpers for the console's server side. The session key is a secret that the page must send together with the
 * session cookie, in a header or as a WebSocket subprotocol.
 */
import type { z } from "zod";
import { readBodyText } from "../env/http.ts";
import { StatusError } from "../kinds/meta/status_error.ts";
import { tryParseJsonAs } from "../lib/json/try_parse.ts";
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
function isSameOrigin({ headers, url }: Request): boolean {
  const origin = URL.parse(headers.get("origin") ?? "");
  return origin?.protocol === "https:" && origin.host === (headers.get("host") ?? new URL(url).host);
}

/** Throws StatusError 403 unless the console's own page has sent the request. */
export function requireSameOrigin(request: Request): void {
  if (!isSameOrigin(request))
    throw new StatusError(
      403,
      "Forbidden",
      "Cross-origin sign-in is not allowed. Sign in on the console's page. A proxy in front of it must use HTTPS, and pass on the browser's Host header (in nginx: proxy_set_header Host $http_host).",
    );
}

const maxBodyBytes = 64 * 1024;

/** Reads a small JSON body. Throws StatusError 400 with the message `expected` if it is too long or invalid. */
export async function readJson<T>(request: Request, schema: z.ZodType<T>, expected: string): Promise<T> {
  const body = tryParseJsonAs(schema, await readBodyText(request.body, maxBodyBytes).catch(() => ""));
  if (body === undefined) throw new StatusError(400, "BadRequest", expected);
  return body;
}

export function jsonResponse(body: object, setCookie?: string): Response {
  return Response.json(body, {
    headers: { "cache-control": "no-store", ...(setCookie && { "set-cookie": setCookie }) },
  });
}

export function messageResponse(
  status: number,
  message: string,
  headers: Readonly<Record<string, string>> = {},
): Response {
  return Response.json({ message }, { status, headers: { ...headers, "cache-control": "no-store" } });
}
