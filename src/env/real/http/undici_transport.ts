/**
 * Sends one HTTP request with undici. The imports use paths inside the package, because Bun replaces the bare specifier
 * "undici" with a stub that ignores TLS options.
 */
import { isIP, type LookupFunction } from "node:net";
import { unescape as percentDecode } from "node:querystring";
import { Readable } from "node:stream";
import { Agent, type Dispatcher, Pool, ProxyAgent } from "undici/index.js";
import { type ClientInit, type ClientTls, toNodeHeader } from "../../http.ts";
import { OutboundError, type TransportLimits } from "../../outbound.ts";
import { describeDialError } from "../net/pod_dialer.ts";
import { resolveHost } from "../net/resolve_host.ts";
import { tlsOptions } from "../pki/trust.ts";
import { toWebStream } from "./readable_stream.ts";

const uploadChunkBytes = 64 * 1024;
const maxDispatchers = 16;

/** Caches a dispatcher for each combination of proxy and TLS settings, ordered from least to most recently used. */
const dispatchers = new Map<string, Dispatcher>();

export async function send(
  url: string,
  init: ClientInit,
  limits: TransportLimits,
  proxy: string | undefined,
): Promise<Response> {
  const target = new URL(url);
  const { method = "GET", tls = {}, signal } = init;
  const mapError = (error: unknown) => (signal?.aborted ? signal.reason : outboundError(error, target, limits, proxy));
  const addresses = init.isForbiddenAddress && (await checkedAddresses(target, init.isForbiddenAddress, proxy));
  try {
    const body = bodyBytes(init.body);
    const request = dispatcherFor(proxy, tls, limits.connectMs, addresses).request({
      origin: target.origin,
      path: target.pathname + target.search,
      method,
      headers: requestHeaders(target, init, body),
      // Send a large body in chunks. undici restarts the headers timeout after each chunk, so a slow upload does not
      // time out.
      body: body !== undefined && body.length > uploadChunkBytes ? Readable.from(chunksOf(body)) : (body ?? null),
      headersTimeout: limits.headersMs,
      bodyTimeout: limits.bodyIdleMs,
      signal: signal ?? null,
    });
    return responseOf(await (signal ? raceWithAbort(request, signal) : request), method, mapError);
  } catch (error) {
    throw mapError(error);
  }
}

async function checkedAddresses(
  { hostname }: URL,
  isForbidden: (address: string) => boolean,
  proxy: string | undefined,
): Promise<string[]> {
  const addresses = await resolveHost(hostname.replace(/^\[|\]$/g, ""));
  if (addresses.length === 0 && proxy === undefined)
    throw new OutboundError(`${hostname}: no such host`, "ENOTFOUND", "unsent");
  if (addresses.some(isForbidden))
    throw new OutboundError(`${hostname}: its address is not allowed`, "EFORBIDDEN", "permanent");
  return addresses;
}

/**
 * Returns a DNS lookup function that always yields the already checked `addresses`. A second real lookup could return a
 * forbidden address.
 */
function fixedLookup(addresses: readonly string[]): LookupFunction {
  const all = addresses.map((address) => ({ address, family: isIP(address) }));
  return (_host, options, callback) =>
    queueMicrotask(() => (options.all ? callback(null, all) : callback(null, all[0]?.address ?? "", all[0]?.family)));
}

function dispatcherFor(
  proxy: string | undefined,
  tls: ClientTls,
  connectMs: number,
  addresses?: readonly string[],
): Dispatcher {
  const key = JSON.stringify([proxy, tls, connectMs, addresses]);
  const dispatcher = dispatchers.get(key) ?? createDispatcher(proxy, tls, connectMs, addresses);
  dispatchers.delete(key);
  dispatchers.set(key, dispatcher);
  for (const [oldestKey, oldest] of dispatchers) {
    if (dispatchers.size <= maxDispatchers) break;
    dispatchers.delete(oldestKey);
    // Requests in flight complete first.
    oldest.close().catch(() => undefined);
  }
  return dispatcher;
}

/** Creates a dispatcher with no connection limit, so that no request waits for another. */
function createDispatcher(
  proxy: string | undefined,
  tls: ClientTls,
  connectMs: number,
  addresses?: readonly string[],
): Dispatcher {
  const connect = { timeout: connectMs, autoSelectFamily: true };
  // Close idle connections early, because NAT gateways silently drop them after a while.
  const keepAliveMaxTimeout = 10_000;
  // Over HTTP/2, undici would join the values of a repeated header with commas.
  const allowH2 = false;
  const lookup = addresses && { lookup: fixedLookup(addresses) };
  if (proxy === undefined)
    return new Agent({ connect: { ...connect, ...lookup, ...tlsOptions(tls) }, keepAliveMaxTimeout, allowH2 });
  return new ProxyAgent({
    uri: proxy,
    // Like curl and Go, use CONNECT only for https URLs.
    proxyTunnel: false,
    proxyTls: { ...connect, allowH2 },
    requestTls: { timeout: connectMs, allowH2, ...tlsOptions(tls) },
    clientFactory: (origin, options) => new Pool(origin, { ...options, headersTimeout: connectMs }),
    keepAliveMaxTimeout,
    allowH2,
  });
}

function bodyBytes(body: ClientInit["body"]): Uint8Array | undefined {
  if (body === undefined || body === null) return undefined;
  if (body instanceof Uint8Array) return body;
  if (typeof body === "string") return Buffer.from(body);
  throw new TypeError("Cannot send this body: only strings and bytes are supported");
}

function* chunksOf(body: Uint8Array): Generator<Uint8Array> {
  for (let at = 0; at < body.length; at += uploadChunkBytes) yield body.subarray(at, at + uploadChunkBytes);
}

function requestHeaders(
  target: URL,
  init: ClientInit,
  body: Uint8Array | undefined,
): Record<string, string | string[]> {
  const headers: Record<string, string | string[]> = { "user-agent": "wherry", accept: "*/*" };
  if (target.username !== "" || target.password !== "") {
    const credentials = `${percentDecode(target.username)}:${percentDecode(target.password)}`;
    headers.authorization = `Basic ${Buffer.from(credentials).toString("base64")}`;
  }
  for (const [name, value] of new Headers(init.headers)) headers[name] = toNodeHeader(value);
  if (body !== undefined) headers["content-length"] = String(body.length);
  return headers;
}

/**
 * Waits for the request, but throws as soon as the signal is aborted. undici itself notices an abort only after it has
 * connected.
 */
function raceWithAbort<T>(request: Promise<T>, signal: AbortSignal): Promise<T> {
  return new Promise((resolve, reject) => {
    const abort = () => reject(signal.reason);
    if (signal.aborted) abort();
    signal.addEventListener("abort", abort, { once: true });
    request.then(resolve, reject).finally(() => signal.removeEventListener("abort", abort));
  });
}

function responseOf(
  { statusCode: status, headers: received, body }: Dispatcher.ResponseData,
  method: string,
  mapError: (error: unknown) => unknown,
): Response {
  // Without this listener, an error before the first read would be uncaught. Reading the body still throws the error.
  body.on("error", () => undefined);
  const headers = new Headers();
  for (const [name, values = []] of Object.entries(received))
    for (const value of [values].flat()) headers.append(name, value);
  const isEmpty = status === 204 || status === 205 || status === 304 || method === "HEAD";
  if (isEmpty) body.resume();
  return new Response(isEmpty ? null : toWebStream(body, mapError), { status, headers });
}

const connectErrorCodes =
  /^(ECONNREFUSED|EHOSTUNREACH|ENETUNREACH|EADDRNOTAVAIL|ENOTFOUND|EAI_AGAIN|ESERVFAIL|UND_ERR_PRX_CONN)$/;
const permanentCodes = /CERT|SIGNATURE|ISSUER|ERR_SSL|ERR_TLS|INVALID|UND_ERR_PRX_TLS|UND_ERR_ABORTED/;

function outboundError(error: unknown, target: URL, limits: TransportLimits, proxy: string | undefined): OutboundError {
  // If several addresses were tried, the AggregateError has one error per address. Report the last error.
  const cause: unknown = error instanceof AggregateError ? error.errors.at(-1) : error;
  const code = cause instanceof Error && "code" in cause ? String(cause.code) : "";
  const message = cause instanceof Error ? cause.message : String(cause);
  const via = proxy !== undefined && URL.canParse(proxy) ? ` via proxy ${new URL(proxy).host}` : "";
  const address = `${target.hostname}:${target.port || (target.protocol === "https:" ? 443 : 80)}${via}`;
  const timeout = (phase: string, ms: number, kind: OutboundError["kind"]) =>
    new OutboundError(`${address}: timed out after ${ms / 1000} s ${phase}`, "ETIMEDOUT", kind);
  if (code === "UND_ERR_CONNECT_TIMEOUT") return timeout("while connecting", limits.connectMs, "unsent");
  if (code === "UND_ERR_HEADERS_TIMEOUT") return timeout("waiting for the response", limits.headersMs, "interrupted");
  if (code === "UND_ERR_BODY_TIMEOUT")
    return timeout("waiting for the response body", limits.bodyIdleMs, "interrupted");
  if (cause instanceof Error && connectErrorCodes.test(code))
    return new OutboundError(`dial tcp ${address}: ${describeDialError(cause)}`, code, "unsent");
  const isPermanent = permanentCodes.test(code) || cause instanceof TypeError || cause instanceof RangeError;
  return new OutboundError(`${address}: ${message}`, code, isPermanent ? "permanent" : "interrupted");
}
