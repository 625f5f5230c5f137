import type { NginxCors } from "../../../../ingress/http_nginx.ts";
import type { CorsOutcome } from "../filters/cors.ts";
import type { ClientRequest } from "../interfaces.ts";
import { headerValue } from "./route_table.ts";

const vary = [{ name: "vary", value: "Origin" }];

/**
 * Applies CORS as ingress-nginx does:
 * - If all origins are allowed, Access-Control-Allow-Origin is a literal "*", which browsers do not accept for requests
 *   with credentials.
 * - A request from a disallowed origin is forwarded to the backend, even if it is a preflight. No CORS headers are
 *   added to its response.
 */
export function nginxCorsOutcome({ origins, headers }: NginxCors, request: ClientRequest): CorsOutcome {
  const allowsAll = origins.includes("*");
  const origin = allowsAll ? "*" : (headerValue(request.headers, "origin") ?? "");
  if (!origins.some((allowed) => matchesOrigin(allowed, origin.toLowerCase()))) return { change: { add: vary } };
  const set = [{ name: "access-control-allow-origin", value: origin }, ...headers];
  const change = allowsAll ? { set } : { set, add: vary };
  return request.method === "OPTIONS" ? { change, response: { status: 204, headers: [], body: "" } } : { change };
}

/** Whether an origin matches an allowed pattern. In "https://*.example.com", the wildcard matches exactly one label. */
function matchesOrigin(allowed: string, origin: string): boolean {
  if (allowed === origin) return true;
  const [before = "", after] = allowed.split("*");
  if (after === undefined || !origin.startsWith(before) || !origin.endsWith(after)) return false;
  return /^[a-z0-9-]+$/.test(origin.slice(before.length, origin.length - after.length));
}
