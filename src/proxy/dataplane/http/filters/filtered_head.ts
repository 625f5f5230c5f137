import type { UpstreamRequestHead } from "../interfaces.ts";
import { areValidFields, hostOf, isValidTarget, withoutFramingFields } from "../messages/fields.ts";

/**
 * Validates a request head (request line and headers) after filters have changed it. Returns undefined if the head is
 * invalid, which can happen because filters insert values from annotations and from the client. If a filter sets Host,
 * that value becomes the authority. Framing headers such as Content-Length are dropped.
 */
export function validatedHead(head: UpstreamRequestHead): UpstreamRequestHead | undefined {
  const headers = withoutFramingFields(head.headers);
  // `withoutFramingFields` also removes Host. If it returned the same array, it removed nothing, so there is no Host
  // header to search for.
  const hostIndex =
    headers === head.headers ? -1 : head.headers.findLastIndex((text, at) => at % 2 === 0 && text === "host");
  const authority = hostIndex < 0 ? head.authority : (head.headers[hostIndex + 1] ?? "");
  const isValid = isValidTarget(head.method, head.target) && hostOf(authority) !== undefined && areValidFields(headers);
  return isValid ? { ...head, authority, headers } : undefined;
}
