import type { HttpFilter } from "../../../../ingress/http_state.ts";
import type { LocalResponse } from "../error_pages.ts";
import type { ClientRequest, PublicListener } from "../interfaces.ts";
import type { Headers } from "../messages/fields.ts";
import { queryOf } from "../routing/request_path.ts";
import type { Match } from "../routing/route_table.ts";
import { rewriteTarget } from "./path_change.ts";

type Redirect = Extract<HttpFilter, { type: "redirect" }>;

const defaultPorts: Readonly<Record<string, number>> = { http: 80, https: 443 };

/** Builds the response of a redirect filter. The port is omitted if it is the scheme's default. */
export function redirectResponse(
  redirect: Redirect,
  request: ClientRequest,
  publicListener: PublicListener,
  match: Match<unknown>,
): LocalResponse {
  const scheme = redirect.scheme ?? (publicListener.isSecure ? "https" : "http");
  // If the redirect specifies a scheme but no port, use that scheme's default port.
  const port = redirect.port ?? (redirect.scheme === undefined ? publicListener.port : defaultPorts[scheme]);
  const portSuffix = port === defaultPorts[scheme] ? "" : `:${port}`;
  const target = redirect.path === undefined ? request.target : rewriteTarget(redirect.path, request.target, match);
  const marker = redirect.marker === undefined ? "" : `${target.includes("?") ? "&" : "?"}${redirect.marker}`;
  return {
    status: redirect.status,
    headers: ["location", `${scheme}://${redirect.host ?? request.host}${portSuffix}${target}${marker}`],
    body: "",
  };
}

/** Whether the redirect may lead to the address that the visitor has asked for. */
export const mayLoop = ({ onlyIfPlainHttp, marker }: Redirect, { headers, target }: ClientRequest): boolean =>
  (onlyIfPlainHttp === true && mayHaveUsedHttps(headers)) ||
  (marker !== undefined && new URLSearchParams(queryOf(target)).has(marker));

const schemeHeaders = ["x-forwarded-proto", "forwarded", "cf-visitor", "cloudfront-forwarded-proto"];
const proxyHeaders = ["via", "cdn-loop", "x-forwarded-for", "forwarded"];

/**
 * Whether the request came through a proxy that reports HTTPS, or reports no scheme. Redirecting it could loop. The
 * proxy need not be trusted, because a client that forges these headers only loses its own redirect.
 */
export function mayHaveUsedHttps(headers: Headers): boolean {
  const valuesOf = (names: readonly string[]) =>
    headers.filter((_, at) => at % 2 === 1 && names.includes(headers[at - 1] ?? ""));
  const schemes = valuesOf(schemeHeaders)
    .join()
    .match(/\b(http|ws)s?\b/gi);
  return schemes === null ? valuesOf(proxyHeaders).length > 0 : /https|wss/i.test(schemes.join());
}
