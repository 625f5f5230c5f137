import type { HttpHeaderChange } from "../../../../ingress/http_state.ts";
import { canonicalHeaderName, type Headers, isValidField } from "../messages/fields.ts";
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

/**
 * Like `changeHeaders`, but setting or removing "x-user" also removes the spellings that a backend could confuse with
 * it. Removing "x_user" leaves "x-user", because owners do that to drop only the other spelling.
 */
export function changeRequestHeaders(headers: Headers, change: HttpHeaderChange): string[] {
  const { set = [], remove = [] } = change;
  const names = new Set([...remove, ...set.map(({ name }) => name)].map((name) => name.toLowerCase()));
  const spellings = headers.filter((name, at) => at % 2 === 0 && names.has(canonicalHeaderName(name)));
  return changeHeaders(headers, { ...change, remove: [...remove, ...spellings] });
}
