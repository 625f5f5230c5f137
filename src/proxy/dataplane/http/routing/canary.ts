import type { HttpCanary } from "../../../../ingress/http_nginx.ts";
import type { Headers } from "../messages/fields.ts";
import { endpointFromAffinityCookie } from "../upstream/affinity.ts";
import { cookieValue } from "./cookies.ts";
import type { LiveBackend } from "./live_backend.ts";
import { compilePattern, type Pattern } from "./pattern.ts";
import { headerValue } from "./route_table.ts";

/**
 * Chooses between a route's main backend and its canary. The rules apply in this order: session affinity, canary
 * header, canary cookie, weight.
 */
export class Canary {
  readonly backend: LiveBackend;
  readonly #rule: HttpCanary;
  readonly #pattern: Pattern | undefined;

  constructor(backend: LiveBackend, rule: HttpCanary) {
    this.backend = backend;
    this.#rule = rule;
    this.#pattern = rule.header?.pattern === undefined ? undefined : compilePattern(rule.header.pattern, "anywhere");
  }

  /** Whether the request goes to the canary. `randomFraction` returns a random number in [0, 1). */
  shouldReceive(headers: Headers, main: LiveBackend, randomFraction: () => number): boolean {
    if (this.backend.balancer.endpoints.length === 0 || endpointFromAffinityCookie(main, headers) !== undefined)
      return false;
    if (endpointFromAffinityCookie(this.backend, headers) !== undefined) return true;
    const { cookie, share } = this.#rule;
    const decideByCookie = () => (cookie === undefined ? undefined : parseAlwaysOrNever(cookieValue(headers, cookie)));
    return this.#decideByHeader(headers) ?? decideByCookie() ?? randomFraction() < share;
  }

  /** Whether the canary header selects the canary. Returns undefined if the next rule should decide. */
  #decideByHeader(headers: Headers): boolean | undefined {
    const { header } = this.#rule;
    const value = header && headerValue(headers, header.name);
    if (header === undefined || value === undefined) return undefined;
    if (header.value !== undefined) return value === header.value || undefined;
    if (header.pattern !== undefined) return Array.isArray(this.#pattern?.(value)) || undefined;
    return parseAlwaysOrNever(value);
  }
}

const parseAlwaysOrNever = (value: string | undefined) =>
  value === "always" ? true : value === "never" ? false : undefined;
