/** The requests that the HTML page has started before the app was loaded (../page.ts). */
interface EarlyRequest {
  readonly response: Promise<Response>;
  readonly controller: AbortController;
}

const { earlyRequests } = globalThis as { earlyRequests?: Map<string, EarlyRequest> };

/** Early responses expire, so that a view that is opened later does not display stale data. */
const expiresAtMs = performance.now() + 10_000;

/** Returns each response at most once. */
export function takeEarlyResponse(path: string, signal: AbortSignal | undefined): Promise<Response> | undefined {
  if (performance.now() > expiresAtMs) earlyRequests?.clear();
  const early = earlyRequests?.get(path);
  if (early === undefined) return undefined;
  earlyRequests?.delete(path);
  signal?.addEventListener("abort", () => early.controller.abort());
  return early.response;
}
