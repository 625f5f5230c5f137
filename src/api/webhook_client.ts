import { type Clock, sleep } from "../env/clock.ts";
import { type ClientTls, type HttpClient, ResponseTooLarge, readBodyText } from "../env/http.ts";
import type { WebhookClientConfig } from "../kinds/admissionregistration/webhook.ts";
import type { DeepReadonly } from "../kinds/schema.ts";
import { parseJson, stringifyJson } from "../lib/json/text.ts";
import type { ServiceResolver } from "./service_resolver.ts";

/** The size limit for a webhook's response. It is the same as for a request body. */
const maxResponseBytes = 3 << 20;

export interface WebhookClientOptions {
  readonly httpClient: HttpClient;
  readonly clock: Clock;
  readonly services: ServiceResolver;
}

/**
 * Calls admission and conversion webhooks, always over TLS. The server certificate is verified against the webhook's
 * caBundle. Without a caBundle, the host's CAs are used.
 */
export class WebhookClient {
  readonly #options: WebhookClientOptions;

  constructor(options: WebhookClientOptions) {
    this.#options = options;
  }

  /**
   * Sends `body` as JSON and returns the parsed response. Throws an Error with the same message as Go's HTTP client,
   * such as `Post "https://hook.default.svc:443/pods?timeout=10s": context deadline exceeded`.
   */
  async post(config: DeepReadonly<WebhookClientConfig>, body: unknown, timeoutSeconds: number): Promise<unknown> {
    const { httpClient, clock } = this.#options;
    const target = await this.#targetOf(config);
    const query = `?timeout=${timeoutSeconds}s`;
    const timeout = new AbortController();
    const finished = new AbortController();
    const deadline = sleep(clock, timeoutSeconds * 1000, finished.signal).then(() => {
      if (finished.signal.aborted) return new Promise<never>(() => undefined);
      timeout.abort();
      throw new Error("context deadline exceeded");
    });
    deadline.catch(() => undefined);
    try {
      const pending = httpClient
        .fetch(target.url + query, {
          method: "POST",
          headers: { "content-type": "application/json", accept: "application/json", host: target.host },
          body: stringifyJson(body),
          redirect: "manual",
          signal: timeout.signal,
          tls: target.tls,
          // A URL may point outside the cluster, whereas a Service is always in the cluster.
          isExternal: config.service === undefined,
        })
        .then(readResponse);
      pending.catch(() => undefined);
      return await Promise.race([pending, deadline]);
    } catch (error) {
      if (error instanceof InvalidResponse || error instanceof ResponseTooLarge) throw error;
      throw new Error(`Post "https://${target.host}${target.path}${query}": ${reasonOf(error, target.host)}`, {
        cause: error,
      });
    } finally {
      finished.abort();
    }
  }

  async #targetOf({ url, service, caBundle }: DeepReadonly<WebhookClientConfig>): Promise<Target> {
    const ca: ClientTls = caBundle ? { caPem: atob(caBundle) } : {};
    if (service === undefined) {
      const { host, pathname, origin } = new URL(url ?? "");
      return { url: origin + pathname, host, path: pathname, tls: ca };
    }
    const { namespace, name, port = 443, path = "/" } = service;
    const address = await this.#options.services.addressOf(namespace, name, port);
    const serverName = `${name}.${namespace}.svc`;
    const absolutePath = path.startsWith("/") ? path : `/${path}`;
    return {
      url: `https://${address}${absolutePath}`,
      host: `${serverName}:${port}`,
      path: absolutePath,
      tls: { ...ca, serverName },
    };
  }
}

interface Target {
  readonly url: string;
  /**
   * The host for the Host header and error messages. For a Service, this is the DNS name, whereas `url` contains the
   * ClusterIP.
   */
  readonly host: string;
  readonly path: string;
  readonly tls: ClientTls;
}

/** The webhook responded with an error status or invalid JSON. */
class InvalidResponse extends Error {
  override readonly name = "InvalidResponse";
}

async function readResponse(response: Response): Promise<unknown> {
  const text = await readBodyText(response.body, maxResponseBytes);
  if (response.status === 404) throw new InvalidResponse("the server could not find the requested resource");
  if (!response.ok)
    throw new InvalidResponse(
      `an error on the server (${JSON.stringify(text.slice(0, 2048).trim() || "unknown")}) has prevented the request from succeeding`,
    );
  try {
    return parseJson(text);
  } catch (error) {
    throw new InvalidResponse(
      `couldn't get version/kind; json parse error: ${error instanceof Error ? error.message : "not JSON"}`,
    );
  }
}

/** Describes a connection error with Go's messages, which users are likely to search for. */
function reasonOf(error: unknown, host: string): string {
  const code = error instanceof Error && "code" in error ? String(error.code) : "";
  if (code === "ConnectionRefused" || code === "ECONNREFUSED") return `dial tcp ${host}: connect: connection refused`;
  if (code === "ERR_TLS_CERT_ALTNAME_INVALID")
    return `tls: failed to verify certificate: x509: certificate is not valid for ${host.replace(/:\d+$/, "")}`;
  if (/CERT|SIGNATURE|ISSUER/.test(code))
    return code === "CERT_HAS_EXPIRED"
      ? "tls: failed to verify certificate: x509: certificate has expired or is not yet valid"
      : "tls: failed to verify certificate: x509: certificate signed by unknown authority";
  return error instanceof Error ? error.message : String(error);
}
