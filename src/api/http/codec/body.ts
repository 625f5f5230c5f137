import { receivedBody } from "../../../env/http.ts";
import { describeError } from "../../../env/log.ts";
import { badRequest, StatusError } from "../../../kinds/meta/status_error.ts";
import type { KindRegistry } from "../../../kinds/registry.ts";
import { parseJson } from "../../../lib/json/text.ts";
import { MalformedMessage } from "../../../protocols/protobuf/wire.ts";
import { scanJson } from "./json_scan.ts";
import { parseMediaRange } from "./negotiate.ts";
import { decodeMessage, readEnvelope } from "./protobuf.ts";
import { schemaOf } from "./wire_kinds.ts";
import { parseYaml, YamlError } from "./yaml_body.ts";

/** Kubernetes' limit for a request body. */
export const maxBodyBytes = 3 * 1024 * 1024;

export interface DecodedBody {
  readonly value: unknown;
  /** Duplicate keys, for strict field validation. */
  readonly problems: readonly string[];
}

/** Reads the complete body. Stops reading and throws StatusError 413 as soon as the body exceeds the limit. */
export async function readBody(request: Request, maxBytes = maxBodyBytes): Promise<Uint8Array> {
  const tooLargeError = () =>
    new StatusError(413, "RequestEntityTooLarge", `Request entity too large: limit is ${maxBytes}`, {});
  const received = receivedBody(request);
  if (received !== undefined && received.length <= maxBytes) return received;
  if (Number(request.headers.get("content-length") ?? 0) > maxBytes) {
    await request.body?.cancel();
    throw tooLargeError();
  }
  if (!request.body) return new Uint8Array(0);
  // Copy the chunks into one buffer. If the client sent one-byte chunks, retaining them would take a hundred times the
  // body's size.
  let body: Uint8Array = new Uint8Array(0);
  let size = 0;
  const reader = request.body.getReader();
  for (;;) {
    const { done, value } = await reader.read().catch((error: unknown) => {
      throw badRequest(`the body could not be read: ${describeError(error)}`, error);
    });
    if (done) break;
    const previousSize = size;
    size += value.length;
    if (size > maxBytes) {
      await reader.cancel();
      throw tooLargeError();
    }
    if (previousSize === 0) body = value;
    else {
      if (size > body.length) {
        const larger = new Uint8Array(Math.max(size, 2 * body.length));
        larger.set(body.subarray(0, previousSize));
        body = larger;
      }
      body.set(value, previousSize);
    }
  }
  // Check the size against Content-Length, because this may be the only sign of a truncated body. An aborted HTTP/2
  // stream can look complete, and truncated YAML is often still valid.
  const contentLength = request.headers.get("content-length");
  if (contentLength !== null && Number(contentLength) !== size)
    throw badRequest(
      `the request body is truncated: received ${size} bytes, but Content-Length is ${contentLength}; send it again`,
    );
  return body.subarray(0, size);
}

export interface BodyContext {
  readonly kinds: KindRegistry;
  readonly contentType: string | null;
  /** The kind that the URL implies, such as "Deployment". Used in error messages. */
  readonly expectedKind: string;
  /** Whether to report duplicate keys (fieldValidation Strict or Warn). */
  readonly findDuplicates: boolean;
}

/** Decodes an object from JSON, YAML or protobuf. Throws 415 for other media types and 400 for a malformed body. */
export function decodeObject(body: Uint8Array, context: BodyContext): DecodedBody {
  const { type } = parseMediaRange(context.contentType ?? "application/json");
  switch (type) {
    case "":
    case "*/*":
    case "application/json":
      return decodeJsonObject(body, context);
    case "application/yaml":
      return decodeYaml(body, context);
    case "application/vnd.kubernetes.protobuf":
      return decodeProtobuf(body, context);
    default:
      throw unsupportedMediaType(["application/json", "application/yaml", "application/vnd.kubernetes.protobuf"]);
  }
}

/** Decodes a patch of one of Kubernetes' four patch types. */
export function decodePatch(body: Uint8Array, context: BodyContext): DecodedBody & { readonly patchType: string } {
  const { type: patchType } = parseMediaRange(context.contentType ?? "");
  switch (patchType) {
    case "application/json-patch+json":
    case "application/merge-patch+json":
    case "application/strategic-merge-patch+json": {
      const text = decodeText(body);
      return { ...readJson(text, context.findDuplicates, (problem) => badRequest(problem)), patchType };
    }
    case "application/apply-patch+yaml":
      try {
        return { ...parseYaml(decodeText(body)), patchType };
      } catch (error) {
        if (error instanceof YamlError) throw badRequest(`error decoding YAML: ${error.message}`);
        throw error;
      }
    default:
      throw unsupportedMediaType([
        "application/json-patch+json",
        "application/merge-patch+json",
        "application/strategic-merge-patch+json",
        "application/apply-patch+yaml",
      ]);
  }
}

function unsupportedMediaType(types: readonly string[]): StatusError {
  return new StatusError(
    415,
    "UnsupportedMediaType",
    `the body of the request was in an unknown format - accepted media types include: ${types.join(", ")}`,
    {},
  );
}

const decoder = new TextDecoder();

function decodeText(body: Uint8Array): string {
  // Invalid UTF-8 is replaced with U+FFFD, as in Go.
  return decoder.decode(body);
}

function decodeJsonObject(body: Uint8Array, context: BodyContext): DecodedBody {
  return readJson(decodeText(body), context.findDuplicates, (problem) =>
    unrecognizedObjectError(context, `couldn't get version/kind; json parse error: ${problem}`, body),
  );
}

function readJson(text: string, findDuplicates: boolean, toError: (problem: string) => StatusError): DecodedBody {
  // Always scan first, because JSON.parse accepts nesting deep enough to overflow the stack in later recursive code.
  const { error, duplicates } = scanJson(text);
  if (error !== undefined) throw toError(error);
  const value = parseJson(text);
  const paths = new Set(findDuplicates ? duplicates.map(({ path }) => path) : []);
  return { value, problems: [...paths].map((path) => `duplicate field ${JSON.stringify(path)}`) };
}

function decodeYaml(body: Uint8Array, context: BodyContext): DecodedBody {
  try {
    return parseYaml(decodeText(body));
  } catch (error) {
    if (!(error instanceof YamlError)) throw error;
    throw unrecognizedObjectError(context, `couldn't get version/kind; ${error.message}`, body);
  }
}

function decodeProtobuf(body: Uint8Array, context: BodyContext): DecodedBody {
  try {
    const { apiVersion, kind, raw } = readEnvelope(body);
    const schema = schemaOf(context.kinds, apiVersion, kind);
    if (!schema) {
      const problem = `no kind ${JSON.stringify(kind)} is registered for version ${JSON.stringify(apiVersion)}`;
      throw unrecognizedObjectError(context, problem, body);
    }
    return { value: { apiVersion, kind, ...decodeMessage(schema, raw) }, problems: [] };
  } catch (error) {
    if (error instanceof MalformedMessage) throw unrecognizedObjectError(context, error.reason, body);
    throw error;
  }
}

function unrecognizedObjectError(context: BodyContext, problem: string, body: Uint8Array): StatusError {
  return badRequest(
    `the object provided is unrecognized (must be of type ${context.expectedKind}): ${problem} (${bodyExcerpt(body)})`,
  );
}

/** The start of a body as Kubernetes quotes it: text if it looks like JSON, otherwise hexadecimal. */
function bodyExcerpt(body: Uint8Array): string {
  if (body.length === 0) return "<empty>";
  const start = body.subarray(0, 30);
  const quotedStart =
    body[0] === 0x7b
      ? new TextDecoder().decode(start)
      : Array.from(start, (byte) => byte.toString(16).padStart(2, "0")).join("");
  return body.length > 30 ? `${quotedStart} ...` : quotedStart;
}
