import type { HttpFilter, HttpHeaderChange } from "../../../../ingress/http_state.ts";
import type { LocalResponse } from "../error_pages.ts";
import type { ClientRequest } from "../interfaces.ts";
import { headerValue } from "../routing/route_table.ts";

type Cors = Extract<HttpFilter, { type: "cors" }>;

export interface CorsOutcome {
  /** The response to a preflight request. */
  readonly response?: LocalResponse;
  /** The change to the backend's response headers. */
  readonly change?: HttpHeaderChange;
}

/** Applies CORS (the Fetch standard, 3.2). An origin that is not allowed gets no CORS headers. */
export function corsOutcome(cors: Cors, { method, headers }: ClientRequest): CorsOutcome {
  const origin = headerValue(headers, "origin");
  if (origin === undefined) return {};
  const isPreflight = method === "OPTIONS" && headerValue(headers, "access-control-request-method") !== undefined;
  // A preflight is never forwarded, because the backend might allow more than the route does.
  if (!cors.origins.some((pattern) => matchesOrigin(pattern, origin)))
    return isPreflight ? { response: { status: 204, headers: [], body: "" } } : {};
  const allowsAnyOrigin = cors.origins.includes("*") && !cors.credentials;
  const corsHeaders = [{ name: "access-control-allow-origin", value: allowsAnyOrigin ? "*" : origin }];
  if (!allowsAnyOrigin) corsHeaders.push({ name: "vary", value: "Origin" });
  if (cors.credentials) corsHeaders.push({ name: "access-control-allow-credentials", value: "true" });
  const { exposed = [] } = cors;
  if (exposed.length > 0) corsHeaders.push({ name: "access-control-expose-headers", value: exposed.join(", ") });
  if (!isPreflight) {
    const isVary = ({ name }: { readonly name: string }) => name === "vary";
    return { change: { set: corsHeaders.filter((header) => !isVary(header)), add: corsHeaders.filter(isVary) } };
  }
  const requestedHeaders = headerValue(headers, "access-control-request-headers");
  const allowedHeaders = cors.headers.includes("*") ? (requestedHeaders ?? "") : cors.headers.join(", ");
  const methods = cors.methods.includes("*")
    ? (headerValue(headers, "access-control-request-method") ?? "")
    : cors.methods.join(", ");
  return {
    response: {
      status: 204,
      headers: [
        ...corsHeaders.flatMap(({ name, value }) => [name, value]),
        "access-control-allow-methods",
        methods,
        ...(allowedHeaders === "" ? [] : ["access-control-allow-headers", allowedHeaders]),
        ...(cors.maxAgeSeconds === undefined ? [] : ["access-control-max-age", String(cors.maxAgeSeconds)]),
      ],
      body: "",
    },
  };
}

/** Whether an origin matches a pattern. In "https://*.example.com", the wildcard matches one or more labels. */
function matchesOrigin(pattern: string, origin: string): boolean {
  if (pattern === "*" || pattern.toLowerCase() === origin.toLowerCase()) return true;
  const star = pattern.indexOf("*");
  if (star < 0) return false;
  const before = pattern.slice(0, star).toLowerCase();
  const after = pattern.slice(star + 1).toLowerCase();
  const lowerOrigin = origin.toLowerCase();
  const middle = lowerOrigin.slice(before.length, lowerOrigin.length - after.length);
  return (
    lowerOrigin.length > before.length + after.length &&
    lowerOrigin.startsWith(before) &&
    lowerOrigin.endsWith(after) &&
    /^[a-z0-9.-]+$/.test(middle)
  );
}
