/** Sends the web console's requests to the API server, authenticated as the signed-in user. */
import { fieldManagerForUser } from "../../apps/model/objects/change_author.ts";
import { takeEarlyResponse } from "./early_responses.ts";
import type { ChangeRequest } from "./model/actions.ts";
import { withQuery } from "./model/paths.ts";
import { sessionKeyHeader, sessionKeyProtocolPrefix, sessionKeyStorageName } from "./model/session_key.ts";

export interface Cause {
  readonly reason?: string;
  readonly field?: string;
  readonly message: string;
}

export class ApiFailure extends Error {
  override readonly name = "ApiFailure";
  readonly status: number;

  /** The invalid fields of a rejected object. */
  readonly causes: readonly Cause[];
  /** The reason from the server's Status object, such as "Conflict". */
  readonly reason: string | undefined;

  constructor(status: number, message: string, causes: readonly Cause[] = [], reason?: string) {
    super(message);
    this.reason = reason;
    this.causes = causes;
    this.status = status;
  }
}

export interface RequestOptions {
  readonly method?: string;
  readonly accept?: string;
  readonly body?: string | Uint8Array<ArrayBuffer>;
  readonly contentType?: string;
  readonly signal?: AbortSignal;
  /** True if the request changes nothing, so that it can be retried after a network error (default: true for GET). */
  readonly isRead?: boolean;
}

/**
 * Returns the session key, a secret that must accompany the session cookie. It is read from localStorage for each
 * request, because another tab may have signed in again.
 */
const sessionKey = () => globalThis.localStorage?.getItem(sessionKeyStorageName) ?? "";

export const openSocket = (path: string, protocol: string): WebSocket =>
  new WebSocket(`wss://${location.host}${path}`, [protocol, sessionKeyProtocolPrefix + sessionKey()]);

const signOutListeners = new Set<() => void>();

/** Calls `callback` when the server responds with 401. Returns a function that unsubscribes. */
export function whenSignedOut(callback: () => void): () => void {
  signOutListeners.add(callback);
  return () => signOutListeners.delete(callback);
}

/**
 * Sends a request. On failure, throws an ApiFailure with the server's message, or with status 0 if the server is
 * unreachable.
 */
export async function fetchApi(path: string, options: RequestOptions = {}): Promise<Response> {
  const { method = "GET", accept = "application/json", body, contentType = "application/json", signal } = options;
  const headers: Record<string, string> = { accept, [sessionKeyHeader]: sessionKey() };
  if (body !== undefined) headers["content-type"] = contentType;
  const send = () =>
    fetch(path, {
      method,
      headers,
      credentials: "same-origin",
      ...(body === undefined ? {} : { body }),
      ...(signal === undefined ? {} : { signal }),
    });
  let response: Response;
  try {
    const prefetched = method === "GET" && accept === "application/json" ? takeEarlyResponse(path, signal) : undefined;
    // Retry a read once, because a browser aborts all requests when the computer's network configuration changes.
    // Starting a container on that computer is enough to cause this.
    response = await (prefetched ?? send()).catch((error) =>
      (options.isRead ?? method === "GET") && signal?.aborted !== true ? send() : Promise.reject(error),
    );
  } catch (error) {
    throw new ApiFailure(0, error instanceof Error ? error.message : String(error));
  }
  if (response.ok) return response;
  if (response.status === 401 && !path.startsWith("/console/")) for (const callback of signOutListeners) callback();
  throw await failureOf(response);
}

const retryDelayMs = 500;

/**
 * Calls `send`, and retries while the server is unreachable or overloaded, such as during a restart. Calls `onRetry`
 * with the error before each retry. Throws any other error.
 */
export async function withRetries<T>(send: () => Promise<T>, onRetry?: (failure: ApiFailure) => void): Promise<T> {
  for (;;) {
    try {
      return await send();
    } catch (error) {
      const isTemporary =
        error instanceof ApiFailure && (error.status === 0 || error.status >= 500 || error.status === 429);
      if (!isTemporary) throw error;
      onRetry?.(error);
      await new Promise((resolve) => setTimeout(resolve, retryDelayMs));
    }
  }
}

async function failureOf(response: Response): Promise<ApiFailure> {
  const text = await response.text().catch(() => "");
  try {
    const { message, reason, details } = JSON.parse(text) as {
      message?: unknown;
      reason?: string;
      details?: { causes?: readonly Cause[] };
    };
    if (typeof message === "string") return new ApiFailure(response.status, message, details?.causes, reason);
  } catch {
    // The body is not a Status object.
  }
  const isPage = response.headers.get("content-type")?.startsWith("text/html");
  if (isPage && response.status === 413)
    return new ApiFailure(413, "A proxy has refused the upload. Raise its limit (in nginx: client_max_body_size).");
  return new ApiFailure(response.status, (!isPage && text) || `The server answered with HTTP ${response.status}.`);
}

/**
 * Sends a request and parses its JSON response. The response is not validated, because the server validates what it
 * stores.
 */
export async function fetchJson<T>(path: string, options?: RequestOptions): Promise<T> {
  return (await (await fetchApi(path, options)).json()) as T;
}

let currentFieldManager = "console";

/** The field manager for the page's writes. It contains the user's name. */
export const fieldManager = () => currentFieldManager;

/**
 * Fetches and returns the user's name. Also sets the field manager, so that later writes are attributed to that user.
 */
export async function loadCurrentUser(): Promise<string> {
  const body = JSON.stringify({ apiVersion: "authentication.k8s.io/v1", kind: "SelfSubjectReview" });
  const { status } = await fetchJson<{ readonly status: { readonly userInfo: { readonly username: string } } }>(
    "/apis/authentication.k8s.io/v1/selfsubjectreviews",
    { method: "POST", body },
  );
  currentFieldManager = fieldManagerForUser(status.userInfo.username, "console");
  return status.userInfo.username;
}

/** Sends a write request with the user's field manager. Throws ApiFailure if it fails. */
export async function applyChange({ method, path, contentType, body }: ChangeRequest): Promise<void> {
  const url = method !== "DELETE" ? withQuery(path, `fieldManager=${encodeURIComponent(currentFieldManager)}`) : path;
  await (await fetchApi(url, { method, contentType, body: JSON.stringify(body) })).arrayBuffer();
}
