import type { HttpClient } from "../env/http.ts";
import { StatusError } from "../kinds/meta/status_error.ts";
import { tryParseJson } from "../lib/json/try_parse.ts";
import { isRecord } from "../lib/record.ts";
import type { ApiCall, ResourceRef, Transport, TransportEvent, WatchCall } from "./transport.ts";

export interface HttpTransportOptions {
  readonly http: HttpClient;
  /** https://ADDRESS:PORT, without a trailing slash. */
  readonly server: string;
  readonly token?: string | undefined;
  readonly tls?: {
    readonly caPem?: string;
    readonly insecureSkipVerify?: boolean;
    readonly certificatePem?: string;
    readonly privateKeyPem?: string;
  };
  /** The User-Agent header. The server also uses it as the default field manager for writes. */
  readonly userAgent?: string;
}

export const httpMethodByVerb: Readonly<Record<ApiCall["verb"], "GET" | "POST" | "PUT" | "PATCH" | "DELETE">> = {
  get: "GET",
  list: "GET",
  create: "POST",
  update: "PUT",
  patch: "PATCH",
  delete: "DELETE",
  deletecollection: "DELETE",
};

/**
 * Creates a transport that calls another server's API over HTTPS. The CLI uses `ApiConnection` instead, because it also
 * needs Table responses and streams.
 */
export function httpTransport(options: HttpTransportOptions): Transport {
  const request = (path: string, init: RequestInit): Promise<Response> => {
    const headers = new Headers(init.headers);
    headers.set("accept", "application/json");
    headers.set("user-agent", options.userAgent ?? "wherry");
    if (options.token !== undefined) headers.set("authorization", `Bearer ${options.token}`);
    return options.http.fetch(`${options.server}${path}`, {
      ...init,
      headers,
      ...(options.tls ? { tls: options.tls } : {}),
    });
  };
  const requestOr503 = async (path: string, init: RequestInit): Promise<Response> => {
    try {
      return await request(path, init);
    } catch (cause) {
      if (init.signal?.aborted) throw cause;
      const reasonText = cause instanceof Error ? cause.message : String(cause);
      throw new StatusError(
        503,
        "ServiceUnavailable",
        `Cannot reach ${options.server}: ${reasonText}`,
        undefined,
        cause,
      );
    }
  };

  return {
    async send(call, signal): Promise<unknown> {
      const response = await requestOr503(pathOf(call) + queryString(call.query), {
        method: httpMethodByVerb[call.verb],
        ...(signal ? { signal } : {}),
        ...(call.body === undefined
          ? {}
          : {
              body: JSON.stringify(call.body),
              headers: { "content-type": call.patchType ?? "application/json" },
            }),
      });
      const text = await response.text();
      if (!response.ok) throw statusErrorOf(response.status, text);
      return parse(text, options.server);
    },

    async *watch(call, signal): AsyncGenerator<TransportEvent> {
      const path = pathOf(call) + queryString({ ...call.query, watch: "true" });
      const response = await requestOr503(path, { method: "GET", signal });
      if (!response.ok) throw statusErrorOf(response.status, await response.text());
      if (!response.body) return;
      try {
        for await (const line of readLines(response.body)) {
          const event = parse(line, options.server);
          if (!isEvent(event))
            throw new StatusError(500, "InternalError", `Unexpected watch event: ${line.slice(0, 200)}`);
          if (event.type === "ERROR") throw statusErrorOf(500, JSON.stringify(event.object));
          yield { type: event.type, object: event.object };
        }
      } catch (error) {
        // Treat a connection error as a normal end of the watch. Callers always resume a watch that ends, because a
        // server may close a watch at any time.
        if (error instanceof StatusError) throw error;
      }
    },
  };
}

export function pathOf(call: {
  readonly resource: ResourceRef;
  readonly namespace?: WatchCall["namespace"];
  readonly name?: ApiCall["name"];
  readonly subresource?: ApiCall["subresource"];
}): string {
  const { group, version, plural } = call.resource;
  const parts = group === "" ? ["api", version] : ["apis", group, version];
  if (call.namespace !== undefined) parts.push("namespaces", call.namespace);
  parts.push(plural);
  if (call.name !== undefined) parts.push(call.name);
  if (call.subresource !== undefined) parts.push(call.subresource);
  return `/${parts.map(encodeURIComponent).join("/")}`;
}

function queryString(query: Readonly<Record<string, string>> | undefined): string {
  const text = new URLSearchParams({ ...query }).toString();
  return text === "" ? "" : `?${text}`;
}

async function* readLines(body: ReadableStream<Uint8Array>): AsyncGenerator<string> {
  const reader = body.getReader();
  const decoder = new TextDecoder();
  let partialLine = "";
  try {
    for (;;) {
      const { done, value } = await reader.read();
      if (done) break;
      const parts = (partialLine + decoder.decode(value, { stream: true })).split("\n");
      partialLine = parts.pop() ?? "";
      for (const part of parts) if (part !== "") yield part;
    }
  } finally {
    await reader.cancel().catch(() => undefined);
  }
}

function isEvent(
  value: unknown,
): value is { readonly type: TransportEvent["type"] | "ERROR"; readonly object: unknown } {
  const types: readonly unknown[] = ["ADDED", "MODIFIED", "DELETED", "BOOKMARK", "ERROR"];
  return isRecord(value) && types.includes(value.type);
}

function parse(text: string, server: string): unknown {
  try {
    const value: unknown = JSON.parse(text);
    return value;
  } catch (cause) {
    const excerpt = JSON.stringify(text.slice(0, 100));
    throw new StatusError(
      500,
      "InternalError",
      `${server} returned a response that is not JSON: ${excerpt}`,
      undefined,
      cause,
    );
  }
}

/** Converts a Status response to the error that in-process clients get. Any other body becomes the error's message. */
export function statusErrorOf(code: number, body: string): StatusError {
  const status = tryParseJson(body);
  if (!isRecord(status) || status.kind !== "Status") {
    const text = code === 404 ? "the server could not find the requested resource" : body.trim();
    return new StatusError(
      code,
      code === 404 ? "NotFound" : "",
      text === "" ? `the server responded with HTTP status ${code}` : text,
    );
  }
  const stringOrEmpty = (value: unknown): string => (typeof value === "string" ? value : "");
  return new StatusError(
    typeof status.code === "number" ? status.code : code,
    stringOrEmpty(status.reason),
    stringOrEmpty(status.message),
    detailsOf(status.details),
  );
}

function detailsOf(value: unknown): ConstructorParameters<typeof StatusError>[3] {
  if (!isRecord(value)) return undefined;
  const { name, group, kind, uid, causes, retryAfterSeconds } = value;
  return {
    ...(typeof name === "string" ? { name } : {}),
    ...(typeof group === "string" ? { group } : {}),
    ...(typeof kind === "string" ? { kind } : {}),
    ...(typeof uid === "string" ? { uid } : {}),
    ...(typeof retryAfterSeconds === "number" ? { retryAfterSeconds } : {}),
    ...(Array.isArray(causes) ? { causes: causes.filter(isRecord).map(causeOf) } : {}),
  };
}

function causeOf(cause: Readonly<Record<string, unknown>>) {
  const { reason, message, field } = cause;
  return {
    ...(typeof reason === "string" ? { reason } : {}),
    ...(typeof message === "string" ? { message } : {}),
    ...(typeof field === "string" ? { field } : {}),
  };
}
