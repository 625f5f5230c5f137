/** Requests to the server that served the page, as the signed-in user. */
import type { Change } from "./model/actions.ts";
import { withQuery } from "./model/paths.ts";

export interface Cause {
  readonly field?: string;
  readonly message: string;
}

export class ApiFailure extends Error {
  override readonly name = "ApiFailure";
  readonly status: number;

  /** Of an object that is refused: what is wrong with which field. */
  readonly causes: readonly Cause[];

  constructor(status: number, message: string, causes: readonly Cause[] = []) {
    super(message);
    this.causes = causes;
    this.status = status;
  }
}

export interface Call {
  readonly method?: string;
  readonly accept?: string;
  readonly body?: string;
  readonly contentType?: string;
  readonly signal?: AbortSignal;
}

const signedOut = new Set<() => void>();

/** Told when the server no longer knows who asks. */
export function whenSignedOut(callback: () => void): () => void {
  signedOut.add(callback);
  return () => signedOut.delete(callback);
}

/** Rejects with ApiFailure, in the server's words. */
export async function call(path: string, options: Call = {}): Promise<Response> {
  const { method = "GET", accept = "application/json", body, contentType = "application/json", signal } = options;
  const headers: Record<string, string> = { accept, "x-wherry-console": "1" };
  if (body !== undefined) headers["content-type"] = contentType;
  const ask = () =>
    fetch(path, {
      method,
      headers,
      credentials: "same-origin",
      ...(body === undefined ? {} : { body }),
      ...(signal === undefined ? {} : { signal }),
    });
  let answer: Response;
  try {
    // A browser ends all requests when its network changes, be it by a container that starts beside it: what only reads is asked again.
    answer = await ask().catch((error) =>
      method === "GET" && signal?.aborted !== true ? ask() : Promise.reject(error),
    );
  } catch (error) {
    throw new ApiFailure(0, error instanceof Error ? error.message : String(error));
  }
  if (answer.ok) return answer;
  if (answer.status === 401 && !path.startsWith("/console/")) for (const callback of signedOut) callback();
  throw await refusalOf(answer);
}

const againMs = 500;

/** Until the server answers: one that begins anew, or renews its certificate, says nothing for a moment. Rejects with what it refuses; `meanwhile` is told why it takes longer. */
export async function withRetries<T>(ask: () => Promise<T>, meanwhile?: (failure: ApiFailure) => void): Promise<T> {
  for (;;) {
    try {
      return await ask();
    } catch (error) {
      const passes = error instanceof ApiFailure && (error.status === 0 || error.status >= 500 || error.status === 429);
      if (!passes) throw error;
      meanwhile?.(error);
      await new Promise((resolve) => setTimeout(resolve, againMs));
    }
  }
}

async function refusalOf(answer: Response): Promise<ApiFailure> {
  const text = await answer.text().catch(() => "");
  try {
    const { message, details } = JSON.parse(text) as { message?: unknown; details?: { causes?: readonly Cause[] } };
    if (typeof message === "string") return new ApiFailure(answer.status, message, details?.causes);
  } catch {
    // It is no Status.
  }
  return new ApiFailure(answer.status, text || `HTTP ${answer.status}`);
}

/** The server checks what it stores and serves: its answers have the published types. */
export async function read<T>(path: string, options?: Call): Promise<T> {
  return (await (await call(path, options)).json()) as T;
}

let manager = "console";

/** Who the server takes the page for. Objects remember that name with what is changed from here on. */
export async function whoAmI(): Promise<string> {
  const body = JSON.stringify({ apiVersion: "authentication.k8s.io/v1", kind: "SelfSubjectReview" });
  const { status } = await read<{ readonly status: { readonly userInfo: { readonly username: string } } }>(
    "/apis/authentication.k8s.io/v1/selfsubjectreviews",
    { method: "POST", body },
  );
  // A manager's name has 128 printable bytes at most.
  manager = `${status.userInfo.username.replace(/[^ -~]/g, "?").slice(-110)} (console)`;
  return status.userInfo.username;
}

/** Rejects with ApiFailure. */
export async function applyChange({ method, path, contentType, body }: Change): Promise<void> {
  const signed = method === "PATCH" ? withQuery(path, `fieldManager=${encodeURIComponent(manager)}`) : path;
  await (await call(signed, { method, contentType, body: JSON.stringify(body) })).arrayBuffer();
}
