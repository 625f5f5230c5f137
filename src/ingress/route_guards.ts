import { accessFilterTypes } from "./http_access.ts";
import type { HttpFilter, HttpRoute } from "./http_state.ts";

/** Whether the filter restricts access: an access filter, or the error response of a closed route. */
export function isGuard(filter: HttpFilter): boolean {
  return accessFilterTypes.includes(filter.type) || (filter.type === "answer" && filter.status >= 400);
}

export function isGuarded(route: HttpRoute): boolean {
  return route.filters?.some(isGuard) === true;
}
