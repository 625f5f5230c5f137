/**
 * The interface between a client and the API server. The in-process transport calls the server's registry directly,
 * with authentication, authorization and admission but without serialization. The network transport uses HTTPS
 * (http_transport.ts).
 */
export interface Transport {
  /**
   * Sends one request and returns an object, a list or a Status. Throws StatusError on failure. The result may be
   * shared, so do not modify it. The transport takes ownership of `body`.
   */
  send(call: ApiCall, signal?: AbortSignal): Promise<unknown>;
  /**
   * Yields events until the server closes the watch or `signal` is aborted. Throws a 410 StatusError if
   * `resourceVersion` is too old, which can also happen mid-watch. The caller must then list again.
   */
  watch(call: WatchCall, signal: AbortSignal): AsyncIterable<TransportEvent>;
}

export interface ResourceRef {
  readonly group: string;
  readonly version: string;
  readonly plural: string;
}

export interface ApiCall {
  readonly verb: "get" | "list" | "create" | "update" | "patch" | "delete" | "deletecollection";
  readonly resource: ResourceRef;
  /** Absent for cluster-scoped kinds, and to select all namespaces. */
  readonly namespace?: string | undefined;
  readonly name?: string | undefined;
  readonly subresource?: string | undefined;
  /** Query parameters by their names on the wire: limit, continue, labelSelector, fieldSelector, resourceVersion ... */
  readonly query?: Readonly<Record<string, string>> | undefined;
  readonly body?: unknown;
  /** The patch's content type. Used only by the "patch" verb. */
  readonly patchType?: PatchType | undefined;
}

export type PatchType =
  | "application/json-patch+json"
  | "application/merge-patch+json"
  | "application/strategic-merge-patch+json"
  | "application/apply-patch+yaml";

export interface WatchCall {
  readonly resource: ResourceRef;
  readonly namespace?: string | undefined;
  readonly query?: Readonly<Record<string, string>> | undefined;
}

/** ERROR events are thrown instead of yielded. A BOOKMARK's object has only its resourceVersion and annotations. */
export interface TransportEvent {
  readonly type: "ADDED" | "MODIFIED" | "DELETED" | "BOOKMARK";
  readonly object: unknown;
}
