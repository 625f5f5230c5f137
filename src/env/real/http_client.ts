import { request as plainRequest } from "node:http";
import { request as secureRequest } from "node:https";
import type { Readable } from "node:stream";
import { type ClientInit, type HttpClient, sentHeader } from "../http.ts";
import { withDialFailure } from "./dialer.ts";
import { proxyAgent } from "./proxy_agent.ts";
import { proxyFor } from "./proxy_choice.ts";
import { trustIn } from "./trust.ts";

/** For commands: through the proxy that the environment names, by the rules of Go's programs (proxy_choice.ts). */
export const realHttpClient: HttpClient = {
  fetch: (url, init = {}) => fetchReal(url, init, proxyFor(url, process.env)),
};

/** For servers: probes, other servers and what runs in pods are never asked through a proxy. */
export const clusterHttpClient: HttpClient = {
  fetch: (url, init = {}) => fetchReal(url, init, init.isOutside ? proxyFor(url, process.env) : undefined),
};

/**
 * fetch that takes PEM. Bun's own fetch knows `tls`; node:https serves on Node and Deno, whose fetch takes no
 * certificates.
 */
function fetchReal(url: string, init: ClientInit, proxy: string | undefined): Promise<Response> {
  const headers = new Headers(init.headers);
  const sent: Record<string, string | string[]> = {};
  for (const [name, value] of headers) sent[name] = sentHeader(value);
  // Bun's fetch too would join several headers of one name.
  const mustBeNode = Object.values(sent).some(Array.isArray);
  return "Bun" in globalThis && !mustBeNode ? fetchOnBun(url, init, proxy) : fetchOnNode(url, init, sent, proxy);
}

function fetchOnBun(url: string, init: ClientInit, proxy: string | undefined): Promise<Response> {
  const { tls, isOutside: _, ...rest } = init;
  // Bun's fetch takes more than the standard's RequestInit: `tls`, `timeout: false` for watches that last, and `proxy`, without which it reads the
  // environment by rules of its own.
  const extended: RequestInit & { tls?: object; timeout?: boolean; proxy?: string | false } = {
    ...rest,
    timeout: false,
    proxy: proxy ?? false,
  };
  if (tls) {
    extended.tls = {
      ...trustIn(tls.caPem),
      ...(tls.serverName === undefined ? {} : { serverName: tls.serverName }),
      ...(tls.certificatePem === undefined ? {} : { cert: tls.certificatePem }),
      ...(tls.privateKeyPem === undefined ? {} : { key: tls.privateKeyPem }),
      ...(tls.insecureSkipVerify ? { rejectUnauthorized: false } : {}),
    };
  }
  return fetch(url, extended).catch((error: unknown) => {
    throw withDialFailure(error, url);
  });
}

async function fetchOnNode(
  url: string,
  init: ClientInit,
  headers: Readonly<Record<string, string | string[]>>,
  proxy: string | undefined,
): Promise<Response> {
  const { tls, body } = init;
  if (body !== undefined && body !== null && typeof body !== "string" && !(body instanceof Uint8Array))
    throw new TypeError("Cannot send this body: only strings and bytes are supported");
  const agent = proxy === undefined ? {} : { agent: await proxyAgent(proxy, url) };

  return new Promise((resolve, reject) => {
    const request = (url.startsWith("https:") ? secureRequest : plainRequest)(url, {
      method: init.method ?? "GET",
      headers,
      ...agent,
      ...(init.signal ? { signal: init.signal } : {}),
      ...trustIn(tls?.caPem),
      ...(tls?.serverName === undefined ? {} : { servername: tls.serverName }),
      ...(tls?.certificatePem === undefined ? {} : { cert: tls.certificatePem }),
      ...(tls?.privateKeyPem === undefined ? {} : { key: tls.privateKeyPem }),
      ...(tls?.insecureSkipVerify ? { rejectUnauthorized: false } : {}),
    });
    request.once("error", reject);
    request.once("response", (incoming) => {
      const answered = new Headers();
      for (const [name, value] of Object.entries(incoming.headers))
        for (const one of Array.isArray(value) ? value : [value ?? ""]) answered.append(name, one);
      const status = incoming.statusCode ?? 500;
      const empty = status === 204 || status === 304 || init.method === "HEAD";
      if (empty) incoming.resume();
      resolve(new Response(empty ? null : streamOf(incoming), { status, headers: answered }));
    });
    request.end(body ?? undefined);
  });
}

/** A body as it comes in, no faster than it is read. */
export function streamOf(readable: Readable): ReadableStream<Uint8Array> {
  const chunks = readable[Symbol.asyncIterator]();
  return new ReadableStream<Uint8Array>({
    async pull(controller) {
      const { done, value } = await chunks.next();
      if (done) controller.close();
      else controller.enqueue(value);
    },
    cancel() {
      readable.destroy();
    },
  });
}
