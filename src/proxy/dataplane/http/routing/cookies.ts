import type { Headers } from "../messages/fields.ts";

/** The value of the first cookie with this name, ignoring case, like nginx's $cookie_name. */
export function cookieValue(headers: Headers, name: string): string | undefined {
  const lowerName = name.toLowerCase();
  for (let at = 0; at < headers.length; at += 2) {
    if (headers[at] !== "cookie") continue;
    for (const pair of (headers[at + 1] ?? "").split(";")) {
      const equalsIndex = pair.indexOf("=");
      if (equalsIndex > 0 && pair.slice(0, equalsIndex).trim().toLowerCase() === lowerName)
        return pair.slice(equalsIndex + 1).trim();
    }
  }
  return undefined;
}
