import { accessFilterTypes } from "./http_access.ts";
import type { HttpFilter, HttpRoute } from "./http_state.ts";

/**
 * Whether the filter is a "guard", meaning that it restricts access to a route. There are two kinds of guard:
 * - An access-control filter.
 * - A fixed response (type "answer") with an error status, such as the 503 of a route whose access control cannot be
 *   enforced.
 */
export function isGuard(filter: HttpFilter): boolean {
  return accessFilterTypes.includes(filter.type) || (filter.type === "answer" && filter.status >= 400);
}

export function isGuarded(route: HttpRoute): boolean {
  return route.filters?.some(isGuard) === true;
}
