import type { HttpHeaderChange } from "../../../../ingress/http_state.ts";
import { type Headers, isValidField } from "../messages/fields.ts";
import { utf8ByteString } from "../routing/request_path.ts";

/**
 * Returns a new list with the set, add and remove operations applied. Values that are invalid in a header are omitted.
 */
export function changeHeaders(headers: Headers, { set = [], add = [], remove = [] }: HttpHeaderChange): string[] {
  const removed = new Set([...remove, ...set.map(({ name }) => name)].map((name) => name.toLowerCase()));
  const changed: string[] = [];
  for (let at = 0; at < headers.length; at += 2) {
    const name = headers[at] ?? "";
    if (!removed.has(name)) changed.push(name, headers[at + 1] ?? "");
  }
  for (const { name, value } of [...set, ...add]) {
    const bytes = utf8ByteString(value);
    if (isValidField(name.toLowerCase(), bytes)) changed.push(name.toLowerCase(), bytes);
  }
  return changed;
}
