import type { HttpFilter } from "../../../../ingress/http_state.ts";
import { isGuard } from "../../../../ingress/route_guards.ts";
import type { Match } from "./route_table.ts";

/** An access-control filter (guard) from another route. `match` identifies that route. */
export interface InheritedGuard<T> {
  readonly filter: HttpFilter;
  readonly match: Match<T>;
}

const signatures = new WeakMap<HttpFilter, string>();

/**
 * Returns the guards that a request inherits from other routes. If a request's path is ambiguous, the backend may read
 * it as the path of another route. `alsoGuardedBy` lists those routes, and the request must pass their guards too. The
 * result omits duplicates, and guards that the matched route already has.
 */
export function inheritedGuards<T>({ route, alsoGuardedBy = [] }: Match<T>): InheritedGuard<T>[] {
  if (alsoGuardedBy.length === 0) return [];
  const seenSignatures = new Set(route.filters?.map(signatureOf));
  const guards: InheritedGuard<T>[] = [];
  for (const match of alsoGuardedBy)
    for (const filter of match.route.filters ?? []) {
      if (!isGuard(filter) || seenSignatures.has(signatureOf(filter))) continue;
      seenSignatures.add(signatureOf(filter));
      guards.push({ filter, match });
    }
  return guards;
}

function signatureOf(filter: HttpFilter): string {
  const signature = signatures.get(filter) ?? JSON.stringify(filter);
  signatures.set(filter, signature);
  return signature;
}
