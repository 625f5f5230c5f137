import type { RelayedRequest, RelayedResponse, WebSocketClientConnection } from "../../env/http.ts";
import type { AnyKind } from "../../kinds/kind.ts";

/** Untyped access to any path of the API, including Table responses and streams. */
export interface RestClient {
  /** Sends one request and parses the JSON response. Throws StatusError or ConnectionFailed. */
  json(request: ApiRequest, signal?: AbortSignal): Promise<unknown>;
  /** Streams the response body, for logs and watches. Throws the same errors as `json`. */
  stream(request: ApiRequest, signal?: AbortSignal): Promise<AsyncIterable<Uint8Array>>;
  /** The server's URL, such as "https://127.0.0.1:6443". */
  readonly server: string;
}

/** The CLI's connection, which can also proxy requests and open WebSockets. */
export interface ApiConnection extends RestClient {
  /**
   * Forwards a request to the API server, replacing its credentials with this connection's. Throws if there is no
   * response.
   */
  relay(request: RelayedApiRequest): Promise<RelayedResponse>;
  webSocket(path: string, query: Query, protocols: readonly string[]): Promise<WebSocketClientConnection>;
}

export type Query = readonly (readonly [name: string, value: string])[];

/** A request to forward to the API server. `path` includes the query string. */
export type RelayedApiRequest = { readonly path: string } & Pick<
  RelayedRequest,
  "method" | "headers" | "body" | "signal"
>;

export interface ApiRequest {
  readonly method: "GET" | "POST" | "PUT" | "PATCH" | "DELETE";
  readonly path: string;
  readonly query?: Query;
  /** The Accept header. Default: JSON. */
  readonly accept?: string;
  readonly contentType?: string;
  /** Sent as JSON. The CLI's connection sends a Uint8Array as it is. */
  readonly body?: unknown;
  /** Called for each message in the response's Warning header. Overrides the client's default warning handler. */
  readonly warn?: (text: string) => void;
}

/**
 * Builds a path such as "/apis/apps/v1/namespaces/default/deployments/web/scale". Pass an undefined `namespace` for all
 * namespaces or a cluster-scoped kind.
 */
export function resourcePath(
  kind: Pick<AnyKind, "apiVersion" | "plural" | "namespaced">,
  namespace: string | undefined,
  ...segments: readonly string[]
): string {
  // Reject the names "", "." and "..". With such a name, the path would refer to the entire collection or namespace,
  // and a DELETE request would remove all of it.
  if (segments[0] === "") throw new Error("resource name may not be empty");
  for (const part of [kind.namespaced ? namespace : undefined, ...segments])
    if (part === "." || part === "..") throw new Error(`invalid resource name "${part}": may not be '${part}'`);
  const root = kind.apiVersion.includes("/") ? `/apis/${kind.apiVersion}` : `/api/${kind.apiVersion}`;
  const scope = kind.namespaced && namespace !== undefined ? `/namespaces/${encodeURIComponent(namespace)}` : "";
  return [root + scope, kind.plural, ...segments.map(encodeURIComponent)].join("/");
}

/** Builds a query, omitting undefined and empty values. */
export function query(values: Readonly<Record<string, string | number | boolean | undefined>>): Query {
  return Object.entries(values).flatMap(([name, value]) =>
    value === undefined || value === "" ? [] : [[name, String(value)] as const],
  );
}
