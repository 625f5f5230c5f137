import type { KeptRights } from "../wherry_api/access/kept_rights.ts";

/**
 * The transport-independent core of the API server. Both the HTTP layer (http/) and in-process clients call it, and
 * registry/ implements it. It contains all of Kubernetes' object semantics: authorization, decoding against the kind's
 * schema, defaulting, admission, validation, optimistic concurrency, storage and watch.
 */
export interface ApiCore {
  /** Handles a request. Throws only StatusError. */
  call(request: CoreRequest): Promise<CoreResponse>;
  /**
   * Yields events until `signal` aborts or the server ends the watch. An invalid or forbidden request throws
   * StatusError immediately. If the requested history has been compacted, the error is 410 Expired.
   */
  watch(request: CoreWatchRequest, signal: AbortSignal): AsyncIterable<CoreEvent>;
  /**
   * Runs admission for an authorized connection to a subresource (exec, attach, portforward, proxy). Returns warnings
   * for the client, or throws StatusError.
   */
  connect(request: CoreConnectRequest): Promise<readonly string[]>;
}

/** The user of a request. Anonymous requests have the user system:anonymous and the group system:unauthenticated. */
export interface Identity {
  readonly name: string;
  readonly groups: readonly string[];
  readonly uid?: string;
  readonly extra?: Readonly<Record<string, readonly string[]>>;
  /** Set only by the server, for the requests of a trial. No credential or header can carry it. */
  readonly keptRights?: KeptRights;
}

export interface CoreTarget {
  readonly resource: { readonly group: string; readonly version: string; readonly plural: string };
  readonly namespace?: string | undefined;
  readonly name?: string | undefined;
  readonly subresource?: string | undefined;
}

export interface CoreRequest extends CoreTarget {
  readonly identity: Identity;
  readonly verb: "get" | "list" | "create" | "update" | "patch" | "delete" | "deletecollection";
  /** Query parameters by their names on the wire: limit, continue, dryRun, fieldManager, fieldValidation ... */
  readonly query: Readonly<Record<string, string>>;
  /**
   * The decoded body, in JSON form even if it was sent as protobuf. It has not been validated yet. The core may mutate
   * it.
   */
  readonly body?: unknown;
  /**
   * Messages about duplicate keys in the body, for strict field validation. Examples: `duplicate field "spec.x"` for
   * JSON, and `line 9: key "x" already set in map` for YAML.
   */
  readonly decodeProblems?: readonly string[];
  readonly patchType?: string | undefined;
  /**
   * Allows a very long list to be returned in pages (`CoreResponse.remainingPages`), so that it is never fully in
   * memory.
   */
  readonly allowsStreaming?: boolean;
  /**
   * The Raft term of the calling controller, used as a fencing token. If set, writes are rejected unless this is the
   * current leader's term, so a former leader cannot write.
   */
  readonly term?: number | undefined;
  /** Admission adds audit annotations to this map, keyed by "DOMAIN/KEY". */
  readonly auditAnnotations?: Map<string, string> | undefined;
  /** The client's User-Agent up to the first "/". It is the default field manager. */
  readonly userAgent?: string | undefined;
}

export interface CoreResponse {
  /** 200, 201 (created) or 202. */
  readonly code: number;
  /**
   * An object, a list or a Status, including its apiVersion and kind. The value is frozen, because it is shared with
   * other callers.
   */
  readonly object: unknown;
  /**
   * If the list is returned in pages, `object` holds the first page, and this yields the other pages at the same
   * revision. It can be iterated only once, and may throw StatusError.
   */
  readonly remainingPages?: AsyncIterable<readonly unknown[]>;
  /** Texts for Warning headers. */
  readonly warnings: readonly string[];
}

export interface CoreWatchRequest extends CoreTarget {
  readonly identity: Identity;
  readonly query: Readonly<Record<string, string>>;
  /**
   * Called if the watcher is dropped because it stopped reading and its queue is full. The watcher then receives only
   * the events that are already queued.
   */
  readonly onDropped?: () => void;
}

export interface CoreConnectRequest extends CoreTarget {
  readonly identity: Identity;
  readonly auditAnnotations?: Map<string, string> | undefined;
  /** The connect options, such as PodExecOptions. */
  readonly options: { readonly kind: string; readonly [field: string]: unknown };
}

export interface CoreEvent {
  readonly type: "ADDED" | "MODIFIED" | "DELETED" | "BOOKMARK";
  readonly object: unknown;
}

/** Serializes an object from a CoreResponse or CoreEvent. The bytes are cached and shared by all responses. */
export type JsonSerializer = (object: unknown) => Uint8Array;
