/** The real HTTP clients, for requests inside and outside the cluster. */

import { type ClientInit, type HttpClient, toNodeHeader } from "../../http.ts";
import type { Log } from "../../log.ts";
import { outboundClient, type Transport } from "../../outbound.ts";
import { realClock } from "../clock.ts";
import { toGoDialError } from "../net/pod_dialer.ts";
import { caOptions } from "../pki/trust.ts";
import { realRandom } from "../random.ts";
import { proxyFor } from "./proxy_from_env.ts";

/** Imports undici on first use, so that a process that makes no outbound calls does not have to load it. */
const loadUndici = () => import("./undici_transport.ts");

const transport: Transport = async (url, init, limits) =>
  (await loadUndici()).send(url, init, limits, proxyFor(url, process.env));

function httpClient(proxyForInternalUrl: (url: string) => string | undefined, log?: Log): HttpClient {
  const outbound = outboundClient({ transport, clock: realClock, random: realRandom, log });
  return {
    fetch: (url, init = {}) =>
      init.isExternal ? outbound.fetch(url, init) : fetchInCluster(url, init, proxyForInternalUrl(url)),
  };
}

/**
 * The HTTP client for CLI commands. Every request honours the proxy environment variables in the same way as Go (see
 * proxy_from_env.ts).
 */
export const realHttpClient: HttpClient = httpClient((url) => proxyFor(url, process.env));

/**
 * Creates the HTTP client that Wherry servers use. Requests to pods and other servers never use a proxy. Failed
 * outbound calls are logged.
 */
export function clusterHttpClient(log?: Log): HttpClient {
  return httpClient(() => undefined, log);
}

/**
 * The timeouts for requests inside the cluster. Watches and log streams may be idle indefinitely, so callers set their
 * own deadline with `signal`.
 */
const internalRequestLimits = { connectMs: 30_000, headersMs: 0, bodyIdleMs: 0 };

/**
 * Sends a request inside the cluster. Prefers Bun's fetch, which adds no startup time. Uses undici in two cases:
 * - A header is repeated. Bun's fetch would join the values with commas.
 * - The runtime is not Bun. Other runtimes' fetch has no options for TLS certificates.
 */
async function fetchInCluster(url: string, init: ClientInit, proxy: string | undefined): Promise<Response> {
  const repeatsHeader = [...new Headers(init.headers).values()].some((value) => Array.isArray(toNodeHeader(value)));
  if ("Bun" in globalThis && !repeatsHeader) return fetchOnBun(url, init, proxy);
  return (await loadUndici()).send(url, init, internalRequestLimits, proxy);
}

function fetchOnBun(url: string, init: ClientInit, proxy: string | undefined): Promise<Response> {
  const { tls, isExternal: _, limits: __, ...rest } = init;
  // These options are Bun extensions. `timeout: false` keeps watches open. `proxy` is always set, because Bun would
  // otherwise interpret the proxy environment variables differently from Go.
  const bunInit: RequestInit & { tls?: object; timeout?: boolean; proxy?: string | false } = {
    ...rest,
    timeout: false,
    proxy: proxy ?? false,
  };
  if (tls) {
    bunInit.tls = {
      ...caOptions(tls.caPem),
      ...(tls.serverName === undefined ? {} : { serverName: tls.serverName }),
      ...(tls.certificatePem === undefined ? {} : { cert: tls.certificatePem }),
      ...(tls.privateKeyPem === undefined ? {} : { key: tls.privateKeyPem }),
      ...(tls.insecureSkipVerify ? { rejectUnauthorized: false } : {}),
    };
  }
  return fetch(url, bunInit).catch((error: unknown) => {
    throw toGoDialError(error, url);
  });
}
