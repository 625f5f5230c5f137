/**
 * A request that the HTML page (../page.ts) started before the app's scripts were loaded, to speed up the first render.
 */
interface EarlyRequest {
  readonly response: Promise<Response>;
  readonly controller: AbortController;
}

const { earlyRequests } = globalThis as { earlyRequests?: Map<string, EarlyRequest> };

/** Early responses expire, so that a view that is opened later does not display stale data. */
const expiresAtMs = performance.now() + 10_000;

/** Returns the response of the early request for `path`, if there is one. Each response is returned only once. */
export function takeEarlyResponse(path: string, signal: AbortSignal | undefined): Promise<Response> | undefined {
  if (performance.now() > expiresAtMs) earlyRequests?.clear();
  const early = earlyRequests?.get(path);
  if (early === undefined) return undefined;
  earlyRequests?.delete(path);
  signal?.addEventListener("abort", () => early.controller.abort());
  return early.response;
}

/** Call after a sign-in, because the early requests were sent with the session that it has replaced. */
export const dropEarlyResponses = (): void => earlyRequests?.clear();
