import { accessFilterTypes } from "./http_access.ts";
import type { HttpFilter, HttpRoute } from "./http_state.ts";

/**
 * Whether the filter is a "guard", which restricts access to a route. Access-control filters are guards. So are
 * "answer" filters (fixed responses) with an error status: for example, a route responds with 503 if its access control
 * cannot be enforced.
 */
export function isGuard(filter: HttpFilter): boolean {
  return accessFilterTypes.includes(filter.type) || (filter.type === "answer" && filter.status >= 400);
}

export function isGuarded(route: HttpRoute): boolean {
  return route.filters?.some(isGuard) === true;
}
