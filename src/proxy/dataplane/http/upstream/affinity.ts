import type { AffinityCookie } from "../../../../ingress/http_nginx.ts";
import type { Headers } from "../messages/fields.ts";
import { cookieValue } from "../routing/cookies.ts";
import type { LiveBackend } from "../routing/live_backend.ts";
import { expandTemplate, type RequestContext } from "../routing/nginx_variables.ts";
import { headerValue } from "../routing/route_table.ts";
import type { Endpoint } from "./endpoints.ts";

/** Session affinity for one request, based on a cookie or a hash. */
export interface Affinity {
  /** Returns the preferred endpoint, or undefined to let the load balancer choose. */
  pick(tried: ReadonlySet<Endpoint> | undefined): Endpoint | undefined;
  /**
   * Returns the response headers. Adds a Set-Cookie header if the client's affinity cookie does not already point to
   * `endpoint`.
   */
  withCookie(headers: Headers, endpoint: Endpoint | undefined): Headers;
}

/**
 * Returns the request's session affinity, or undefined if the backend uses none. If both a cookie and a hash are
 * configured, the cookie is used, as in ingress-nginx.
 */
export function affinityOf(backend: LiveBackend, context: RequestContext, nowMs: () => number): Affinity | undefined {
  const { affinityCookie, hashBy } = backend.config;
  if (affinityCookie !== undefined) {
    const pinnedEndpoint = endpointFromAffinityCookie(backend, context.request.headers);
    return {
      pick: (tried) => (pinnedEndpoint === undefined || tried?.has(pinnedEndpoint) ? undefined : pinnedEndpoint),
      withCookie: (headers, endpoint) =>
        endpoint === undefined || endpoint === pinnedEndpoint
          ? headers
          : [...headers, "set-cookie", formatSetCookie(affinityCookie, endpoint.affinityToken, context, nowMs())],
    };
  }
  if (hashBy === undefined) return undefined;
  const key = fnv1a(expandTemplate(hashBy, context));
  return { pick: (tried) => highestScoring(backend.balancer.endpoints, key, tried), withCookie: (headers) => headers };
}

/** Returns the endpoint that the request's affinity cookie points to, if the backend still has that endpoint. */
export function endpointFromAffinityCookie({ config, balancer }: LiveBackend, headers: Headers): Endpoint | undefined {
  const value = config.affinityCookie && cookieValue(headers, config.affinityCookie.name);
  return value === undefined ? undefined : balancer.endpoints.find(({ affinityToken }) => affinityToken === value);
}

function formatSetCookie(
  cookie: AffinityCookie,
  value: string,
  { client, request }: RequestContext,
  nowMs: number,
): string {
  const { name, path = "/", domain, maxAgeSeconds, expiresSeconds, sameSite } = cookie;
  const parts = [`${name}=${value}`, `Path=${path}`];
  if (expiresSeconds !== undefined) parts.push(`Expires=${new Date(nowMs + expiresSeconds * 1000).toUTCString()}`);
  if (maxAgeSeconds !== undefined) parts.push(`Max-Age=${maxAgeSeconds}`);
  if (domain !== undefined) parts.push(`Domain=${domain}`);
  if (cookie.secure || client.publicListener.isSecure) parts.push("Secure");
  parts.push("HttpOnly");
  const dependsOnUserAgent = sameSite === "None" && cookie.conditionalSameSiteNone === true;
  const omitsSameSite = dependsOnUserAgent && rejectsSameSiteNone(headerValue(request.headers, "user-agent") ?? "");
  if (sameSite !== undefined && !omitsSameSite) parts.push(`SameSite=${sameSite}`);
  return parts.join("; ");
}

/** Whether a browser mishandles SameSite=None: Chrome 40 to 69, iOS 12, and Safari on macOS 10.14. */
function rejectsSameSiteNone(userAgent: string): boolean {
  if (/Chrome\/[456]|CPU iPhone OS 12|iPad; CPU OS 12/.test(userAgent)) return true;
  return userAgent.includes("Intel Mac OS X 10_14") && userAgent.includes("Safari") && !userAgent.includes("Chrome");
}

/**
 * Picks an endpoint by rendezvous hashing. Every node picks the same endpoint for a key, and adding or removing an
 * endpoint remaps only that endpoint's keys.
 */
function highestScoring(
  endpoints: readonly Endpoint[],
  key: number,
  tried: ReadonlySet<Endpoint> | undefined,
): Endpoint | undefined {
  let best: Endpoint | undefined;
  let bestScore = -1;
  for (const endpoint of endpoints) {
    const score = fnv1a(endpoint.affinityToken, key);
    if (score > bestScore && !tried?.has(endpoint)) [best, bestScore] = [endpoint, score];
  }
  return best;
}

function fnv1a(text: string, seed = 0x811c9dc5): number {
  let hash = seed;
  for (let at = 0; at < text.length; at++) hash = Math.imul(hash ^ text.charCodeAt(at), 0x01000193);
  return hash >>> 0;
}
