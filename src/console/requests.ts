/** How the console classifies a request, and the form of its own responses. */

/** Only a script of the same origin can set it. Another origin would need a CORS preflight, which is never granted. */
export const ownHeader = "x-wherry-console";

/** Avoids parsing a URL for every request. */
export function pathOf(url: string): string {
  const start = url.indexOf("/", url.indexOf("://") + 3);
  const end = url.search(/[?#]/);
  return start === -1 ? "/" : url.slice(start, end === -1 ? undefined : end);
}

export const isConsolePath = (path: string): boolean => path === "/console" || path.startsWith("/console/");

/** SameSite cookies are not enough, because an app on a sibling subdomain is same-site. */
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
