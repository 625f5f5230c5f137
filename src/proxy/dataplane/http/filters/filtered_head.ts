import type { UpstreamRequestHead } from "../interfaces.ts";
import { areValidFields, hostOf, isValidTarget, withoutFraming } from "../messages/fields.ts";

/**
 * Validates a request head that filters have changed. Filters insert values from annotations and from the client, so
 * the result may be invalid, in which case this returns undefined. A filter may set Host, but any framing headers that
 * it sets are dropped.
 */
export function checkedHead(head: UpstreamRequestHead): UpstreamRequestHead | undefined {
  const headers = withoutFraming(head.headers);
  const hostIndex =
    headers === head.headers ? -1 : head.headers.findLastIndex((text, at) => at % 2 === 0 && text === "host");
  const authority = hostIndex < 0 ? head.authority : (head.headers[hostIndex + 1] ?? "");
  const isValid = isValidTarget(head.method, head.target) && hostOf(authority) !== undefined && areValidFields(headers);
  return isValid ? { ...head, authority, headers } : undefined;
}
