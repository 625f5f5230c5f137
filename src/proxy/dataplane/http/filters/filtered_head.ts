import type { UpstreamRequestHead } from "../interfaces.ts";
import { areValidFields, hostOf, isValidTarget, withoutFraming } from "../messages/fields.ts";

/**
 * A request head after filters have changed it, which they do with values from annotations and from the client.
 * Undefined if it is no longer valid. A filter may set Host, but not the framing.
 */
export function checkedHead(head: UpstreamRequestHead): UpstreamRequestHead | undefined {
  const headers = withoutFraming(head.headers);
  const hostAt =
    headers === head.headers ? -1 : head.headers.findLastIndex((text, at) => at % 2 === 0 && text === "host");
  const authority = hostAt < 0 ? head.authority : (head.headers[hostAt + 1] ?? "");
  const isValid = isValidTarget(head.method, head.target) && hostOf(authority) !== undefined && areValidFields(headers);
  return isValid ? { ...head, authority, headers } : undefined;
}
