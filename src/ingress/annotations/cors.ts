import type { NginxCors } from "../http_nginx.ts";
import type { Annotations } from "./reader.ts";
import { parseHttpToken, parseWholeNumber, splitCommaSeparated } from "./values.ts";

const defaultMethods = "GET, PUT, POST, DELETE, PATCH, OPTIONS";
const defaultHeaders =
  "DNT,Keep-Alive,User-Agent,X-Requested-With,If-Modified-Since,Cache-Control,Content-Type,Range,Authorization";
const originPattern = /^(?:[a-z][a-z0-9+.-]*:\/\/(?:(?:\*\.)?[\w.-]+|\[[0-9a-f:]+\])(?::\d+)?|\*|null)$/i;

/** Returns the CORS filter. As in ingress-nginx, the cors-* annotations have no effect without enable-cors. */
export function corsFilter(annotations: Annotations): NginxCors | undefined {
  const isEnabled = annotations.flag("enable-cors") === true;
  const origins = originsOf(annotations);
  const values = {
    "allow-credentials": (annotations.flag("cors-allow-credentials") ?? true) ? "true" : undefined,
    "allow-methods": annotations.read("cors-allow-methods", parseTokenList) ?? defaultMethods,
    "allow-headers": annotations.read("cors-allow-headers", parseTokenList) ?? defaultHeaders,
    "expose-headers": annotations.read("cors-expose-headers", parseTokenList),
    "max-age": `${annotations.read("cors-max-age", (text) => (text === "-1" ? -1 : parseWholeNumber(text))) ?? 1_728_000}`,
  };
  const headers = Object.entries(values).flatMap(([name, value]) =>
    value === undefined ? [] : [{ name: `access-control-${name}`, value }],
  );
  return isEnabled ? { type: "nginxCors", origins, headers } : undefined;
}

/**
 * Reads the allowed origins, skipping invalid entries. This differs from ingress-nginx, which allows every origin if an
 * entry is invalid.
 */
function originsOf(annotations: Annotations): string[] {
  const listedOrigins = splitCommaSeparated(annotations.take("cors-allow-origin") ?? "*");
  const invalid = listedOrigins.filter((origin) => !originPattern.test(origin));
  if (invalid.length > 0)
    annotations.ignore(
      "cors-allow-origin",
      `${JSON.stringify(invalid.join(", "))} must be scheme://host[:port], without a path`,
    );
  return listedOrigins.filter((origin) => originPattern.test(origin)).map((origin) => origin.toLowerCase());
}

/** Validates a list of HTTP tokens, such as methods or header names. A multi-line value is joined into one line. */
function parseTokenList(text: string): string | undefined {
  return text.split(/[\s,]+/).every((item) => item === "" || parseHttpToken(item))
    ? text.replace(/\s+/g, " ")
    : undefined;
}
