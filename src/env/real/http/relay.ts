/** Forwards HTTP requests and upgrades unchanged, for reverse proxies. */

import { type Agent, type ClientRequest, type IncomingMessage, request as plainRequest } from "node:http";
import { type RequestOptions, request as secureRequest } from "node:https";
import { bodyChunks, type HttpRelay, type RelayedRequest, type RelayedResponse } from "../../http.ts";
import { describeDialError } from "../net/pod_dialer.ts";
import { caOptions } from "../pki/trust.ts";
import { proxyAgent } from "./proxy_agent.ts";
import { proxyFor } from "./proxy_from_env.ts";
import { rawConnection } from "./raw_connection.ts";
import { toWebStream } from "./readable_stream.ts";

/** The connect timeout. The response has no timeout. */
const dialTimeoutMs = 10_000;

/**
 * The relay that Wherry servers use. It uses node:http, because fetch would follow redirects, decompress bodies and
 * reject upgrades.
 */
export const realHttpRelay: HttpRelay = { send: (relayed) => send(relayed, false) };

/** The relay for CLI commands. It honours the proxy environment variables (see proxy_from_env.ts). */
export const cliHttpRelay: HttpRelay = {
  async send(relayed) {
    const proxy = proxyFor(relayed.url, process.env);
    return send(relayed, proxy !== undefined && (await proxyAgent(proxy, relayed.url, relayed.headers.has("upgrade"))));
  },
};

/**
 * Sends the request. If `agent` is false, a new connection is opened. Connections are deliberately not pooled: the
 * server may close an idle connection just as it is reused, and the relay cannot retry the failed request.
 */
function send(relayed: RelayedRequest, agent: Agent | false): Promise<RelayedResponse> {
  return new Promise((resolve, reject) => {
    const { url, signal, body } = relayed;
    const target = new URL(url);
    const isHttps = target.protocol === "https:";
    const port = target.port === "" ? (isHttps ? 443 : 80) : Number(target.port);
    const request = (isHttps ? secureRequest : plainRequest)(target, { ...optionsOf(relayed), agent });
    const dialTimer = setTimeout(() => request.destroy(new Error("i/o timeout")), dialTimeoutMs);
    request.once("socket", (socket) => {
      const onConnected = () => clearTimeout(dialTimer);
      if (!socket.connecting) onConnected();
      socket.once(isHttps ? "secureConnect" : "connect", onConnected);
    });
    request.on("error", (cause) => {
      clearTimeout(dialTimer);
      const host = target.hostname;
      reject(new Error(`dial tcp ${host}:${port}: ${describeDialError(cause)}`, { cause }));
    });
    request.once("response", (incoming) => {
      clearTimeout(dialTimer);
      resolve(responseOf(incoming, relayed.method));
    });
    request.once("upgrade", (incoming, socket, head) => {
      clearTimeout(dialTimer);
      socket.on("error", () => socket.destroy());
      resolve({ ...headOf(incoming), body: null, upgradedConnection: rawConnection(socket, head) });
    });
    signal.addEventListener("abort", () => request.destroy(), { once: true });
    if (body === null) request.end();
    else void sendBody(body, request).catch((error: Error) => request.destroy(error));
  });
}

function optionsOf({ method, headers, repeatedHeaders = {}, tls = {} }: RelayedRequest): RequestOptions {
  const outgoingHeaders: Record<string, string | string[]> = {};
  for (const [name, value] of headers) outgoingHeaders[name] = value;
  for (const [name, values] of Object.entries(repeatedHeaders)) outgoingHeaders[name] = [...values];
  return {
    method,
    headers: outgoingHeaders,
    ...caOptions(tls.caPem),
    ...(tls.certificatePem === undefined ? {} : { cert: tls.certificatePem }),
    ...(tls.privateKeyPem === undefined ? {} : { key: tls.privateKeyPem }),
    ...(tls.serverName === undefined ? {} : { servername: tls.serverName }),
    ...(tls.insecureSkipVerify === true ? { rejectUnauthorized: false } : {}),
  };
}

/** Streams the request body, with backpressure. */
async function sendBody(body: ReadableStream<Uint8Array>, request: ClientRequest): Promise<void> {
  const closed = new Promise<void>((resolve) => request.once("close", resolve));
  for await (const chunk of bodyChunks(body)) {
    if (request.destroyed) return;
    if (!request.write(chunk))
      await Promise.race([closed, new Promise<void>((resolve) => request.once("drain", resolve))]);
  }
  request.end();
}

function headOf({ statusCode = 502, rawHeaders }: IncomingMessage): Pick<RelayedResponse, "status" | "headers"> {
  const headers = new Headers();
  for (let at = 0; at + 1 < rawHeaders.length; at += 2) headers.append(rawHeaders[at] ?? "", rawHeaders[at + 1] ?? "");
  return { status: statusCode, headers };
}

function responseOf(incoming: IncomingMessage, method: string): RelayedResponse {
  const head = headOf(incoming);
  const hasNoBody = head.status === 204 || head.status === 304 || method === "HEAD";
  if (hasNoBody) incoming.resume();
  return { ...head, body: hasNoBody ? null : toWebStream(incoming) };
}
