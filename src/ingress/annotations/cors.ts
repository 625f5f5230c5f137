import type { NginxCors } from "../http_nginx.ts";
import type { Annotations } from "./reader.ts";
import { token, wholeNumber, words } from "./values.ts";

const defaultMethods = "GET, PUT, POST, DELETE, PATCH, OPTIONS";
const defaultHeaders =
  "DNT,Keep-Alive,User-Agent,X-Requested-With,If-Modified-Since,Cache-Control,Content-Type,Range,Authorization";
const originPattern = /^(?:[a-z][a-z0-9+.-]*:\/\/(?:(?:\*\.)?[\w.-]+|\[[0-9a-f:]+\])(?::\d+)?|\*|null)$/i;

/** As in ingress-nginx, the cors-* annotations do nothing without enable-cors. */
export function corsFilter(given: Annotations): NginxCors | undefined {
  const isEnabled = given.flag("enable-cors") === true;
  const origins = originsOf(given);
  const values = {
    "allow-credentials": (given.flag("cors-allow-credentials") ?? true) ? "true" : undefined,
    "allow-methods": given.read("cors-allow-methods", tokenList) ?? defaultMethods,
    "allow-headers": given.read("cors-allow-headers", tokenList) ?? defaultHeaders,
    "expose-headers": given.read("cors-expose-headers", tokenList),
    "max-age": `${given.read("cors-max-age", (text) => (text === "-1" ? -1 : wholeNumber(text))) ?? 1_728_000}`,
  };
  const headers = Object.entries(values).flatMap(([name, value]) =>
    value === undefined ? [] : [{ name: `access-control-${name}`, value }],
  );
  return isEnabled ? { type: "nginxCors", origins, headers } : undefined;
}

/** ingress-nginx allows every origin if one is invalid. Wherry only omits the invalid origin. */
function originsOf(given: Annotations): string[] {
  const listed = words(given.take("cors-allow-origin") ?? "*");
  const invalid = listed.filter((origin) => !originPattern.test(origin));
  if (invalid.length > 0)
    given.ignore(
      "cors-allow-origin",
      `${JSON.stringify(invalid.join(", "))} must be scheme://host[:port], without a path`,
    );
  return listed.filter((origin) => originPattern.test(origin)).map((origin) => origin.toLowerCase());
}

/** Validates a list of tokens, and joins it into one line if the YAML spreads it over several. */
function tokenList(text: string): string | undefined {
  return text.split(/[\s,]+/).every((word) => word === "" || token(word)) ? text.replace(/\s+/g, " ") : undefined;
}
