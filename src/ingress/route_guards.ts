import { accessFilterTypes } from "./http_access.ts";
import type { HttpFilter, HttpRoute } from "./http_state.ts";

/**
 * Whether the filter restricts access: it is an access filter, or a fixed error response such as the 503 for access
 * control that cannot be enforced.
 */
export function isGuard(filter: HttpFilter): boolean {
  return accessFilterTypes.includes(filter.type) || (filter.type === "answer" && filter.status >= 400);
}

export function isGuarded(route: HttpRoute): boolean {
  return route.filters?.some(isGuard) === true;
}
