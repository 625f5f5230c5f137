import { StatusError } from "../../kinds/meta/status_error.ts";
import type { KindRegistry } from "../../kinds/registry.ts";
import { stringifyJson } from "../../lib/json/text.ts";
import { goYaml } from "../../lib/yaml/go_yaml.ts";
import { protobufType, type Representation } from "./codec/negotiate.ts";
import { encodeObject } from "./codec/protobuf_encoder.ts";

const encoder = new TextEncoder();

export interface ResponseOptions {
  readonly code: number;
  readonly contentType: string;
  readonly bytes: Uint8Array<ArrayBuffer>;
  readonly headers?: Readonly<Record<string, string>>;
  readonly warnings?: readonly string[];
}

export function buildResponse({ code, contentType, bytes, headers, warnings = [] }: ResponseOptions): Response {
  const allHeaders = new Headers({
    "cache-control": "no-cache, private",
    ...headers,
    "content-type": contentType,
    "content-length": String(bytes.length),
  });
  for (const warning of warningHeaders(warnings)) allHeaders.append("warning", warning);
  return new Response(bytes, { status: code, headers: allHeaders });
}

/**
 * Builds a JSON response. The body ends with a newline, as in Kubernetes, because some clients compare the exact text.
 */
export function jsonResponse(code: number, object: unknown, contentType = "application/json"): Response {
  return buildResponse({ code, contentType, bytes: encoder.encode(`${stringifyJson(object)}\n`) });
}

/** A response of unknown length. */
export function streamResponse(
  body: ReadableStream<Uint8Array>,
  warnings: readonly string[] = [],
  contentType = "application/json",
): Response {
  const headers = new Headers({ "content-type": contentType, "cache-control": "no-cache, private" });
  for (const warning of warningHeaders(warnings)) headers.append("warning", warning);
  return new Response(body, { status: 200, headers });
}

export function textResponse(code: number, text: string): Response {
  return buildResponse({ code, contentType: "text/plain; charset=utf-8", bytes: encoder.encode(text) });
}

export function objectResponse(
  code: number,
  object: unknown,
  format: Exclude<Representation["format"], "protobuf">,
  warnings: readonly string[],
): Response {
  const text = format === "yaml" ? goYaml(object) : `${stringifyJson(object)}\n`;
  const contentType = format === "yaml" ? "application/yaml" : "application/json";
  return buildResponse({ code, contentType, bytes: encoder.encode(text), warnings });
}

/**
 * Kubernetes' length limits for Warning headers. If all warnings together exceed `maxWarningsLength`, each warning is
 * truncated to `truncatedWarningLength`, and any that still do not fit are dropped.
 */
const maxWarningsLength = 4096;
const truncatedWarningLength = 256;

function warningHeaders(warnings: readonly string[]): string[] {
  let length = warnings.reduce((sum, text) => sum + text.length, 0);
  if (length <= maxWarningsLength) return warnings.map(warningHeader);
  length = 0;
  const headers: string[] = [];
  for (const warning of warnings) {
    const text = warning.slice(0, truncatedWarningLength);
    length += text.length;
    if (length > maxWarningsLength) break;
    headers.push(warningHeader(text));
  }
  return headers;
}

/**
 * Formats a Warning header as Kubernetes does: `299 - "TEXT"`. Characters other than printable ASCII are replaced with
 * spaces, because they could break the header.
 */
function warningHeader(text: string): string {
  const printable = [...text].map((char) => (char < " " || char > "~" ? " " : char)).join("");
  return `299 - "${printable.replace(/[\\"]/g, "\\$&")}"`;
}

export function protobufResponse(
  kinds: KindRegistry,
  code: number,
  object: unknown,
  warnings: readonly string[],
): Response {
  return buildResponse({ code, contentType: protobufType, bytes: encodeObject(kinds, object), warnings });
}

/**
 * Builds the Status response for an error. It is encoded as protobuf if `protobufKinds` is given, and as JSON
 * otherwise.
 */
export function errorResponse(error: StatusError, protobufKinds?: KindRegistry): Response {
  const retryAfterSeconds = error.details?.retryAfterSeconds;
  return buildResponse({
    code: error.code,
    contentType: protobufKinds ? protobufType : "application/json",
    bytes: protobufKinds
      ? encodeObject(protobufKinds, error.toStatus())
      : encoder.encode(`${JSON.stringify(error.toStatus())}\n`),
    headers: retryAfterSeconds === undefined ? {} : { "retry-after": String(retryAfterSeconds) },
  });
}

/**
 * Returns the same plain-text 404 as kube-apiserver does for an unknown path. Clients replace the text with their own
 * message.
 */
export function pathNotFound(): Response {
  return textResponse(404, "404 page not found\n");
}

export function methodNotAllowed(): StatusError {
  return new StatusError(
    405,
    "MethodNotAllowed",
    "the server does not allow this method on the requested resource",
    {},
  );
}

export function internalError(): StatusError {
  return new StatusError(500, "InternalError", "Internal error occurred: see the server's log", {});
}
