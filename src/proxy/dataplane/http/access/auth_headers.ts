import { Buffer, isUtf8 } from "node:buffer";
import { type AuthSubrequest, clientCertificateHeaders } from "../../../../ingress/http_access.ts";
import type { HttpHeaderChange } from "../../../../ingress/http_state.ts";
import { canonicalHeaderName, type Headers, isValidField } from "../messages/fields.ts";
import type { RequestVariables } from "./request_variables.ts";
import type { SubrequestResponse } from "./subrequest.ts";
import { type AccessVerdict, denied, headerValues } from "./verdict.ts";

/**
 * Builds the headers of an authentication subrequest, and turns its response into a verdict on the original request.
 */

const defaultHeaders: AuthSubrequest["headers"] = [
  { name: "x-request-id", value: "$req_id" },
  { name: "x-original-url", value: "$scheme://$http_host$request_uri" },
  { name: "x-original-uri", value: "$request_uri" },
  { name: "x-original-method", value: "$request_method" },
  { name: "x-scheme", value: "$pass_access_scheme" },
  { name: "x-sent-from", value: "nginx-ingress-controller" },
  { name: "x-real-ip", value: "$remote_addr" },
  { name: "x-forwarded-for", value: "$remote_addr" },
  { name: "x-auth-request-redirect", value: "$request_uri" },
];

/** Authentication services trust these headers to come from the proxy, so a client must not supply them. */
const proxyOnlyHeaderPattern = /^(x-forwarded-|x-original-|forwarded$)/;

/**
 * By default, the authentication service's cookies are added only to responses with these statuses. This matches
 * nginx's `add_header` without `always`.
 */
const statusesWithAuthCookies = [200, 201, 204, 206, 301, 302, 303, 304, 307, 308];

/**
 * Builds the subrequest's headers. If the route verifies client certificates, `certificateHeaders` holds the
 * ssl-client-* headers.
 */
export function subrequestHeaders(
  { headers: configuredHeaders }: AuthSubrequest,
  variables: RequestVariables,
  certificateHeaders: HttpHeaderChange["set"] = [],
): string[] {
  const proxyHeaders = new Map(certificateHeaders.map(({ name, value }) => [name, value]));
  for (const { name, value } of [...defaultHeaders, ...configuredHeaders])
    proxyHeaders.set(name, variables.expand(value));
  const reservedNames = new Set([...proxyHeaders.keys(), ...clientCertificateHeaders].map(canonicalHeaderName));
  const headers: string[] = [];
  for (let at = 0; at < variables.forwardedHeaders.length; at += 2) {
    const [name = "", value = ""] = variables.forwardedHeaders.slice(at, at + 2);
    const canonical = canonicalHeaderName(name);
    if (!reservedNames.has(canonical) && !proxyOnlyHeaderPattern.test(canonical)) headers.push(name, value);
  }
  for (const [name, value] of proxyHeaders)
    if (name !== "host" && value !== "" && isValidField(name, value)) headers.push(name, value);
  return headers;
}

/**
 * Returns a header change that removes any identity headers, such as X-User, that the client has sent. Only the
 * authentication service may set these headers. `responseHeaders` lists their names.
 */
export function identityHeaderRemoval({ responseHeaders }: AuthSubrequest): HttpHeaderChange {
  return { remove: responseHeaders.map(canonicalHeaderName) };
}

/** Converts the authentication service's response into a verdict. The status must be 2xx, 401 or 403. */
export function verdictOf(
  subrequest: AuthSubrequest,
  { status, headers }: SubrequestResponse,
  variables: RequestVariables,
): AccessVerdict {
  const cookies = headerValues(headers, "set-cookie");
  if (status === 401 || status === 403) {
    const shouldRedirect = status === 401 && subrequest.signInUrl !== undefined;
    const setCookies = shouldRedirect || subrequest.alwaysSetCookie ? headersNamed("set-cookie", cookies) : [];
    if (shouldRedirect) return signInRedirect(subrequest.signInUrl, variables, setCookies);
    const challenges =
      status === 401 ? headersNamed("www-authenticate", headerValues(headers, "www-authenticate")) : [];
    return denied(status, [...challenges, ...setCookies]);
  }
  const identityHeaders = subrequest.responseHeaders
    .map((name) => ({ name, value: decodeHeaderValue(headerValues(headers, name).join(", ")) }))
    .filter(({ value }) => value !== "");
  // Pass on the request ID, so that the backend and the authentication service log the same ID.
  const requestIdHeaders = subrequest.responseHeaders.includes("x-request-id")
    ? []
    : [{ name: "x-request-id", value: variables.get("req_id") }];
  const requestChange = {
    ...identityHeaderRemoval(subrequest),
    set: [...identityHeaders, ...requestIdHeaders],
  };
  if (cookies.length === 0) return { requestChange };
  const add = cookies.map((cookie) => ({ name: "set-cookie", value: decodeHeaderValue(cookie) }));
  return {
    requestChange,
    responseChange: { add, ...(subrequest.alwaysSetCookie ? {} : { statuses: statusesWithAuthCookies }) },
  };
}

export function signInRedirect(url: string, variables: RequestVariables, cookies: Headers = []): AccessVerdict {
  const headers = ["location", variables.expandUrl(url), "cache-control", "no-store", ...cookies];
  return { denial: { status: 302, headers, body: "" } };
}

const headersNamed = (name: string, values: readonly string[]): Headers => values.flatMap((value) => [name, value]);

/**
 * Reinterprets a raw header value, which was read as Latin-1, as UTF-8 if possible. Without this step, the value would
 * be double-encoded, because changed headers are sent as UTF-8.
 */
export function decodeHeaderValue(value: string): string {
  const bytes = Buffer.from(value, "latin1");
  return isUtf8(bytes) ? bytes.toString() : value;
}
