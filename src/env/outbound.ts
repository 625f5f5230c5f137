/** The policy for HTTP calls to targets outside the cluster: deadline, size limit, redirects, retries and logging. */
import { childAbortController } from "../lib/abort.ts";
import { backoffDelayMs } from "../lib/backoff.ts";
import { type Clock, sleep } from "./clock.ts";
import { bodyChunks, type ClientInit, type HttpClient, type OutboundLimits, ResponseTooLarge } from "./http.ts";
import { describeError, type Log } from "./log.ts";
import type { Random } from "./random.ts";

/** The timeouts that the transport enforces. 0 disables a timeout. */
export type TransportLimits = Pick<OutboundLimits, "connectMs" | "headersMs" | "bodyIdleMs">;

/**
 * Sends one request, without retrying or following redirects. Throws OutboundError on failure, and also throws if the
 * request is aborted.
 */
export type Transport = (url: string, init: ClientInit, limits: TransportLimits) => Promise<Response>;

/** A request that got no complete response. The message names the host but never the path, which may be secret. */
export class OutboundError extends Error {
  override readonly name = "OutboundError";
  /** Node's error code, such as "ECONNREFUSED", "ETIMEDOUT" or "CERT_HAS_EXPIRED". */
  readonly code: string;
  /**
   * "unsent": no connection was established. "interrupted": the server may have processed the request. "permanent": a
   * retry would fail in the same way.
   */
  readonly kind: "unsent" | "interrupted" | "permanent";

  constructor(message: string, code: string, kind: OutboundError["kind"]) {
    super(message);
    this.code = code;
    this.kind = kind;
  }
}

export interface OutboundOptions {
  readonly transport: Transport;
  readonly clock: Clock;
  readonly random: Pick<Random, "fraction">;
  readonly log?: Log | undefined;
}

const defaultLimits: Omit<OutboundLimits, "retry"> = {
  connectMs: 10_000,
  headersMs: 30_000,
  bodyIdleMs: 30_000,
  totalMs: 120_000,
  maxBytes: 16 << 20,
  attempts: 4,
  stream: false,
};
const firstBackoffMs = 500;
/**
 * The longest delay before a retry. If a Retry-After header asks for more, the request is not retried and the caller
 * gets that response.
 */
const longestRetryDelayMs = 60_000;
const maxRedirects = 10;
const logIntervalMs = 60_000;

const idempotentMethods = new Set(["GET", "HEAD", "PUT", "DELETE", "OPTIONS"]);
const requestNotProcessedStatuses = new Set([429, 503]);
const transientStatuses = new Set([408, 429, 500, 502, 503, 504]);
/**
 * The headers that are kept on a cross-origin redirect. All others are dropped, because they may contain credentials.
 */
const crossOriginHeaders = new Set(["accept", "content-type", "user-agent"]);

/** The delay that a Retry-After header requests, in either of its forms (RFC 9110, 10.2.3). */
export function retryAfterMs(headers: Headers, nowMs: number): number | undefined {
  const value = headers.get("retry-after")?.trim() ?? "";
  if (/^\d+$/.test(value)) return Number(value) * 1000;
  const dateMs = /^[A-Z][a-z]{2}/.test(value) ? Date.parse(value.endsWith("GMT") ? value : `${value} GMT`) : Number.NaN;
  return Number.isNaN(dateMs) ? undefined : Math.max(0, dateMs - nowMs);
}

/**
 * Creates an HTTP client that applies this policy. Calls share no queue or lock, so a stuck target does not delay other
 * calls.
 */
export function outboundClient(options: OutboundOptions): HttpClient {
  const { clock } = options;
  const logFailure = failureLogger(options);
  return {
    async fetch(url, init = {}) {
      const method = (init.method ?? "GET").toUpperCase();
      const retry = idempotentMethods.has(method) ? "always" : "never";
      const limits: OutboundLimits = { ...defaultLimits, retry, ...init.limits };
      const { host } = new URL(url);
      const abort = init.signal ? childAbortController(init.signal) : new AbortController();
      const deadline = clock.schedule(limits.totalMs, () =>
        abort.abort(
          new OutboundError(`${host}: timed out after ${limits.totalMs / 1000} s`, "ETIMEDOUT", "interrupted"),
        ),
      );
      let isStreaming = false;
      try {
        const response = await withRetries(options, url, { ...init, method, signal: abort.signal }, limits);
        if (transientStatuses.has(response.status)) logFailure(method, host, `HTTP status ${response.status}`);
        isStreaming = limits.stream && response.ok;
        return response;
      } catch (cause) {
        const error = abort.signal.aborted ? abort.signal.reason : cause;
        if (!init.signal?.aborted) logFailure(method, host, describeError(error));
        throw error;
      } finally {
        deadline.cancel();
        // The call has finished, so this abort only cleans up. It removes the controller's listener from the caller's
        // signal, which may live much longer than the call.
        if (!isStreaming) abort.abort();
      }
    },
  };
}

type CallOptions = ClientInit & { readonly method: string; readonly signal: AbortSignal };

async function withRetries(
  { transport, clock, random }: OutboundOptions,
  url: string,
  call: CallOptions,
  limits: OutboundLimits,
): Promise<Response> {
  const deadlineMs = clock.monotonicMs() + limits.totalMs;
  for (let attempt = 1; ; attempt++) {
    call.signal.throwIfAborted();
    const outcome = await withRedirects(transport, url, call, limits).catch((error: unknown) => {
      if (error instanceof OutboundError) return error;
      throw error;
    });
    const backoffMs = backoffDelayMs(attempt - 1, firstBackoffMs) * (1 + random.fraction());
    const requestedMs = outcome instanceof OutboundError ? undefined : retryAfterMs(outcome.headers, clock.now());
    const delayMs = Math.max(backoffMs, requestedMs ?? 0);
    const hasTime = delayMs <= longestRetryDelayMs && clock.monotonicMs() + delayMs < deadlineMs;
    if (attempt >= limits.attempts || !hasTime || !isRetryable(outcome, limits.retry)) {
      if (outcome instanceof OutboundError) throw outcome;
      return outcome;
    }
    await sleep(clock, delayMs, call.signal);
  }
}

function isRetryable(outcome: Response | OutboundError, retry: OutboundLimits["retry"]): boolean {
  if (retry === "never") return false;
  if (outcome instanceof OutboundError)
    return outcome.kind === "unsent" || (outcome.kind === "interrupted" && retry === "always");
  return (retry === "always" ? transientStatuses : requestNotProcessedStatuses).has(outcome.status);
}

async function withRedirects(
  transport: Transport,
  initialUrl: string,
  call: CallOptions,
  limits: OutboundLimits,
): Promise<Response> {
  let url = new URL(initialUrl);
  let headers = new Headers(call.headers);
  for (let redirects = 0; ; redirects++) {
    const received = await transport(url.href, { ...call, headers }, limits);
    if (limits.stream && received.ok) return received;
    const response = await bufferResponse(received, url.host, limits.maxBytes);
    const next = (call.redirect ?? "follow") === "follow" ? redirectTarget(url, call.method, response) : undefined;
    if (next === undefined) return response;
    if (redirects === maxRedirects)
      throw new OutboundError(`${url.host}: stopped after ${maxRedirects} redirects`, "ELOOP", "permanent");
    if (next.origin !== url.origin)
      headers = new Headers([...headers].filter(([name]) => crossOriginHeaders.has(name)));
    url = next;
  }
}

/**
 * Returns the URL to redirect to, or undefined. A redirect is followed only if it preserves the method and body and
 * does not downgrade from HTTPS to HTTP.
 */
function redirectTarget(from: URL, method: string, { status, headers }: Response): URL | undefined {
  const statuses = method === "GET" || method === "HEAD" ? [301, 302, 303, 307, 308] : [307, 308];
  const location = headers.get("location");
  if (!statuses.includes(status) || location === null || !URL.canParse(location, from.href)) return undefined;
  const to = new URL(location, from);
  return to.protocol === "https:" || to.protocol === from.protocol ? to : undefined;
}

async function bufferResponse(response: Response, host: string, maxBytes: number): Promise<Response> {
  if (response.body === null) return response;
  const chunks: Uint8Array[] = [];
  let bytes = 0;
  // Decompress gzip even though it was not requested, because object stores return a compressed file as it was
  // uploaded.
  const isGzip = response.headers.get("content-encoding") === "gzip";
  const body = isGzip ? response.body.pipeThrough(new DecompressionStream("gzip")) : response.body;
  for await (const chunk of bodyChunks(body)) {
    bytes += chunk.length;
    if (bytes > maxBytes) throw new ResponseTooLarge(`the response of ${host} is longer than ${maxBytes} bytes`);
    chunks.push(chunk);
  }
  return new Response(Buffer.concat(chunks), { status: response.status, headers: response.headers });
}

/** Logs at most one failure a minute for each host, because an admission webhook may fail many times a second. */
function failureLogger({ clock, log }: OutboundOptions): (method: string, host: string, error: string) => void {
  const loggedAtMs = new Map<string, number>();
  return (method, host, error) => {
    const nowMs = clock.monotonicMs();
    for (const [loggedHost, atMs] of loggedAtMs) if (nowMs - atMs >= logIntervalMs) loggedAtMs.delete(loggedHost);
    if (loggedAtMs.has(host)) return;
    loggedAtMs.set(host, nowMs);
    log?.warn("outbound request failed", { method, host, error });
  };
}
