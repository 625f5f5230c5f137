import type { HttpVariable, NginxRedirect, NginxRewrite } from "../../../../ingress/http_nginx.ts";
import type { LocalResponse } from "../error_pages.ts";
import { expandTemplate, type RequestContext } from "./nginx_variables.ts";
import { encodePath, encodeQueryText, encodeUnprintable, pathOf, queryOf } from "./request_path.ts";

/**
 * Matches a ".." path segment. Some servers also treat a backslash or a semicolon as a delimiter, so those match too.
 */
const parentSegmentPattern = /[/\\]\.\.(?:[/\\;]|$)/;

/** Whether a variable's value is percent-decoded text. */
const isDecoded = ({ variable }: HttpVariable) => variable === "capture" || variable === "uri";

/**
 * Returns the request target after nginx's `rewrite ... break`. To prevent path traversal, returns undefined if the
 * rewrite uses a variable and the new path has a ".." segment. For example, a rewrite from "/app(.*)" to "/public/$1"
 * would turn "/app../x" into "/public/../x".
 */
export function nginxRewriteTarget(rewrite: NginxRewrite, context: RequestContext): string | undefined {
  const expanded = expandTemplate(rewrite.path, context);
  const path = expanded.startsWith("/") ? expanded : `/${expanded}`;
  if (parentSegmentPattern.test(path) && rewrite.path.some((part) => typeof part !== "string")) return undefined;
  const query = queryFor(rewrite, context).replaceAll("#", "%23");
  return query === "" ? encodePath(path) : `${encodePath(path)}?${query}`;
}

export function nginxRedirectResponse(redirect: NginxRedirect, context: RequestContext): LocalResponse {
  const url = expandTemplate(redirect.url, context, (value, part) => (isDecoded(part) ? encodePath(value) : value));
  const query = queryFor(redirect, context);
  const location = encodeUnprintable(url) + (query === "" ? "" : `?${query}`);
  return { status: redirect.status, headers: ["location", location], body: "" };
}

function queryFor({ query, keepsQuery }: NginxRewrite | NginxRedirect, context: RequestContext): string {
  const { target } = context.request;
  const originalQuery = keepsQuery ? queryOf(target) : "";
  if (query === undefined) return originalQuery;
  // nginx escapes captures only if the path contains "%" or "+".
  const escapesCaptures = /[%+]/.test(pathOf(target));
  const expandedQuery = expandTemplate(query, context, (value, part) =>
    escapesCaptures && isDecoded(part) ? encodeQueryText(value) : value,
  );
  return encodeUnprintable(expandedQuery) + (originalQuery === "" ? "" : `&${originalQuery}`);
}
