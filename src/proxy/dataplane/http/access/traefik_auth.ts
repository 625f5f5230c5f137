/** Builds the subrequest of Traefik's forwardAuth, and turns its response into a verdict. */
import type { TraefikForwardAuth } from "../../../../ingress/http_access.ts";
import type { ClientRequest, UpstreamRequestHead } from "../interfaces.ts";
import { canonicalHeaderName, type Headers, withoutFramingFields } from "../messages/fields.ts";
import { compilePattern } from "../routing/pattern.ts";
import { encodeUnprintable } from "../routing/request_path.ts";
import { decodeHeaderValue } from "./auth_headers.ts";
import type { SubrequestResponse } from "./subrequest.ts";
import { type AccessVerdict, headerValues } from "./verdict.ts";

const pairsOf = (headers: Headers) =>
  headers.flatMap((name, at) => (at % 2 === 0 ? { name, value: headers[at + 1] ?? "" } : []));

/** `request` has the headers that the backend would get, so its X-Forwarded-* are the proxy's or a middleware's. */
export function traefikSubrequest(
  filter: TraefikForwardAuth,
  request: ClientRequest,
  client: { readonly address: string; readonly isSecure: boolean },
): UpstreamRequestHead {
  const { requestHeaders, trustsEarlierHeaders } = filter;
  const own = Object.entries({
    "x-forwarded-for": client.address,
    "x-forwarded-method": request.method,
    "x-forwarded-proto": client.isSecure ? "https" : "http",
    "x-forwarded-host": request.authority,
    "x-forwarded-uri": request.target,
  }).filter(([name]) => !trustsEarlierHeaders || headerValues(request.headers, name).length === 0);
  const passed = pairsOf(withoutFramingFields(request.headers)).filter(({ name }) => {
    const canonical = canonicalHeaderName(name);
    // Some services prefer these headers to X-Forwarded-Uri, so a client could have another URL checked.
    if (/^(x-original-|forwarded$)/.test(canonical) || own.some(([ownName]) => ownName === canonical)) return false;
    return (
      requestHeaders.length === 0 ||
      requestHeaders.includes(name) ||
      (trustsEarlierHeaders && name.startsWith("x-forwarded-"))
    );
  });
  const { host, pathname, search } = new URL(filter.url);
  return {
    method: filter.keepsMethod ? request.method : "GET",
    target: pathname + search,
    authority: host,
    headers: [...passed.flatMap(({ name, value }) => [name, value]), ...own.flat()],
    length: 0,
    upgrade: undefined,
  };
}

/** Any response other than 2xx goes to the client as it is, because it is the login page or the way to it. */
export function traefikVerdict(
  filter: TraefikForwardAuth,
  { status, headers, body = new Uint8Array() }: SubrequestResponse,
  request: ClientRequest,
): AccessVerdict {
  if (status === 401 && filter.signInUrl !== undefined)
    return { denial: { status: 302, headers: ["location", encodeUnprintable(filter.signInUrl)], body: "" } };
  const fields = pairsOf(withoutFramingFields(headers));
  if (status < 200 || status > 299) {
    const resolved = (location: string) =>
      URL.canParse(location) ? location : (URL.parse(location, filter.url)?.href ?? location);
    const relayed = fields.flatMap(({ name, value }) => [
      name,
      name === "location" && !filter.keepsLocation ? resolved(value) : value,
    ]);
    return { denial: { status, headers: relayed, body } };
  }
  const names = new Set(filter.responseHeaders.map(canonicalHeaderName));
  const pattern = filter.responseHeaderPattern && compilePattern(filter.responseHeaderPattern, "anywhere");
  const isIdentity = (name: string) => {
    const canonical = canonicalHeaderName(name);
    // Traefik matches the pattern against Go's spelling, such as "X-Auth-User".
    return (
      names.has(canonical) ||
      (pattern && pattern(canonical.replace(/\b[a-z]/g, (first) => first.toUpperCase())) !== undefined)
    );
  };
  const decoded = fields.map(({ name, value }) => ({ name, value: decodeHeaderValue(value) }));
  const isCookie = ({ name, value }: (typeof decoded)[number]) =>
    name === "set-cookie" && filter.cookies.includes(value.replace(/=.*/s, "").trim());
  return {
    requestChange: {
      remove: pairsOf(request.headers).flatMap(({ name }) => (isIdentity(name) ? name : [])),
      add: decoded.filter(({ name }) => isIdentity(name)),
    },
    ...(decoded.some(isCookie) && { responseChange: { add: decoded.filter(isCookie) } }),
  };
}
