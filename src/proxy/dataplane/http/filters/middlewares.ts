/** Runs the filters of ingress/http_traefik.ts. */
import type { HttpHeaderChange } from "../../../../ingress/http_state.ts";
import {
  type Compress,
  type MiddlewareFilter,
  type RedirectRegex,
  searchPatterns,
  type TraefikCors,
} from "../../../../ingress/http_traefik.ts";
import { errorPage, type LocalResponse } from "../error_pages.ts";
import type { ClientRequest } from "../interfaces.ts";
import { compilePattern } from "../routing/pattern.ts";
import { encodePath, encodeUnprintable, pathOf, percentDecoded, utf8ByteString } from "../routing/request_path.ts";
import { headerValue } from "../routing/route_table.ts";
import { acceptsGzip } from "./compression.ts";

export interface MiddlewareOutcome {
  readonly target?: string;
  readonly response?: LocalResponse;
  readonly requestChange?: HttpHeaderChange;
  readonly responseChange?: HttpHeaderChange;
  readonly compression?: Compress;
}

/** The request as the earlier filters have left it. Its headers are built on demand. */
export interface MiddlewareInput {
  readonly original: ClientRequest;
  readonly target: string;
  readonly authority: string;
  readonly isSecure: boolean;
  header(name: string): string | undefined;
}

const traefikHeaders = ["prefix", "uri", "method", "server", "tls-client-cert", "tls-client-cert-info"].map(
  (name) => `x-forwarded-${name}`,
);
/** A segment that some backend reads as "..". */
const parentSegment = /[/\\]\.\.(?:[/\\;]|$)/;
/** Bounds the work for one URL. */
const maxReplacements = 32;

export function middlewareOutcome(filter: MiddlewareFilter, input: MiddlewareInput): MiddlewareOutcome {
  const { original, target, authority, isSecure } = input;
  const path = pathOf(target);
  const query = target.slice(path.length);
  switch (filter.type) {
    case "sanitizeRequest":
      return {
        target: path === "*" ? target : cleanPath(path) + query,
        requestChange: { remove: traefikHeaders },
      };
    case "stripPrefix": {
      const decoded = percentDecoded(path);
      const prefix = filter.prefixes.find((one) => decoded.startsWith(utf8ByteString(one)));
      if (prefix === undefined) return {};
      const rest = (path.match(/%[\da-f]{2}|./gis) ?? []).slice(utf8ByteString(prefix).length).join("");
      return {
        ...movedTo(cleanPath(`/${rest}`), query),
        requestChange: { add: [{ name: "x-forwarded-prefix", value: prefix }] },
      };
    }
    case "addPrefix":
      return movedTo(encodePath(utf8ByteString(filter.prefix)) + path, query);
    case "redirectScheme": {
      // The proxy sets this header, but an earlier middleware may have replaced it.
      const stated = input.header("x-forwarded-proto");
      const scheme = (stated === undefined ? isSecure : /^(https|wss)$/i.test(stated)) ? "https" : "http";
      const current = `${scheme}://${authority.replace(scheme === "https" ? /:443$/ : /:80$/, "")}`;
      const wanted = `${filter.scheme}://${authority.replace(/:\d*$/, "")}${filter.port}`;
      return current === wanted ? {} : redirect(wanted + target, filter.isPermanent, original);
    }
    case "redirectRegex": {
      const url = `${isSecure ? "https" : "http"}://${authority}${target}`;
      const replaced = replaceAll(filter, url);
      if (replaced === undefined) return { response: errorPage(414) };
      return replaced === url ? {} : redirect(replaced, filter.isPermanent, original);
    }
    case "outerHeaders": {
      const { set, remove, secureIf } = filter;
      const applies =
        secureIf === undefined || isSecure || secureIf.some(({ name, value }) => input.header(name) === value);
      return applies ? { responseChange: { set, remove } } : {};
    }
    case "traefikCors":
      return cors(filter, input);
    case "compress":
      return compress(filter, input);
  }
}

/** Decodes the escapes of unreserved characters, and removes dot segments and repeated slashes. */
function cleanPath(path: string): string {
  if (!/%|\/\/|\/\./.test(path)) return path;
  const parts = path
    .replace(/%[\da-f]{2}/gi, (code) =>
      /[\w.~-]/.test(percentDecoded(code)) ? percentDecoded(code) : code.toUpperCase(),
    )
    .split("/");
  const segments: string[] = [];
  for (const part of parts) {
    if (part === "..") segments.pop();
    else if (part !== "" && part !== ".") segments.push(part);
  }
  return `/${segments.join("/")}${parts.at(-1) === "" && segments.length > 0 ? "/" : ""}`;
}

/** Refuses a path with which a backend could leave the prefix, such as "/public/..%2Fsecret". */
const movedTo = (path: string, query: string): MiddlewareOutcome =>
  parentSegment.test(percentDecoded(path)) ? { response: errorPage(400) } : { target: path + query };

function redirect(url: string, isPermanent: boolean, { method }: ClientRequest): MiddlewareOutcome {
  const status = method === "GET" ? (isPermanent ? 301 : 302) : isPermanent ? 308 : 307;
  return { response: { status, headers: ["location", encodeUnprintable(url)], body: "" } };
}

/** Works like Go's Regexp.ReplaceAllString. Returns undefined if the URL is too long for the pattern. */
function replaceAll({ pattern, replacement }: RedirectRegex, url: string): string | undefined {
  const [first, next] = searchPatterns(pattern).map((one) => compilePattern(one, "anywhere"));
  let result = "";
  let copiedTo = 0;
  let searchAt = 0;
  for (let count = 0; searchAt <= url.length; count++) {
    // A later search starts one character early, so that "^" does not match again.
    const offset = Math.max(0, searchAt - 1);
    const search = searchAt === 0 ? first : next;
    if (search === undefined || count > maxReplacements) return undefined;
    const groups = search(url.slice(offset));
    if (groups === "tooLong") return undefined;
    if (groups === undefined) break;
    const end = offset + (groups[0]?.length ?? 0);
    const start = end - (groups[1]?.length ?? 0);
    result += url.slice(copiedTo, start);
    if (end > copiedTo || start === 0)
      for (const part of replacement)
        result += typeof part === "string" ? utf8ByteString(part) : (groups[part + 1] ?? "");
    copiedTo = end;
    searchAt = Math.max(end, searchAt + 1);
  }
  return result + url.slice(copiedTo);
}

function cors(filter: TraefikCors, input: MiddlewareInput): MiddlewareOutcome {
  const origin = input.header("origin") ?? "";
  const matches = (pattern: string) => Array.isArray(compilePattern(pattern, "anywhere")?.(origin));
  const allowed =
    filter.origins.find((one) => one === "*" || one === origin) ?? (filter.originPatterns.some(matches) ? origin : "");
  const own = allowed === "" ? [] : [{ name: "access-control-allow-origin", value: allowed }];
  if (input.original.method === "OPTIONS" && origin !== "" && input.header("access-control-request-method"))
    return { response: { status: 200, headers: [], body: "" }, responseChange: { set: [...filter.preflight, ...own] } };
  const add = filter.addsVary ? [{ name: "vary", value: "Origin" }] : [];
  return { responseChange: { set: [...filter.headers, ...own], add } };
}

function compress(filter: Compress, input: MiddlewareInput): MiddlewareOutcome {
  const { method, headers } = input.original;
  if (method === "HEAD" || headerValue(headers, "content-type")?.startsWith("application/grpc")) return {};
  const accepted = input.header("accept-encoding");
  return (accepted === undefined ? filter.isDefault : acceptsGzip(accepted)) ? { compression: filter } : {};
}
