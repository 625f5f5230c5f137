/**
 * Sends signed requests to one ACME server, and handles the directory, nonces, account and retries (RFC 8555, 6 and
 * 7.3).
 */
import type { z } from "zod";
import { type Clock, sleep } from "../../../env/clock.ts";
import type { ClientInit, HttpClient } from "../../../env/http.ts";
import { describeError, type Log } from "../../../env/log.ts";
import { OutboundError, retryAfterMs } from "../../../env/outbound.ts";
import { backoffDelayMs } from "../../../lib/backoff.ts";
import { tryParseJson } from "../../../lib/json/try_parse.ts";
import { AccountKey } from "./account_key.ts";
import { Account, AcmeError, Directory, hostErrorsOf, Problem } from "./acme_messages.ts";

export interface AcmeServer {
  /** For example, "https://acme-v02.api.letsencrypt.org/directory". */
  readonly directoryUrl: string;
  /** Returns the CA bundle for verifying the server's HTTPS certificate, or undefined to use the system's CAs. */
  caPem(): Promise<string | undefined>;
  readonly userAgent: string;
  readonly email?: string | undefined;
  /** The credentials for external account binding. `hmacKey` is base64url-encoded. */
  readonly externalAccount?: { readonly keyId: string; readonly hmacKey: string } | undefined;
}

export interface SessionOptions extends AcmeServer {
  readonly http: HttpClient;
  readonly clock: Clock;
  readonly log: Log;
  readonly signal: AbortSignal;
  accountKeyPem(): Promise<string>;
}

export interface AcmeResponse {
  readonly body: string;
  readonly location: string;
  readonly retryAfterMs: number | undefined;
}

interface Signer {
  readonly key: AccountKey;
  /** The account URL. Absent in requests to newAccount. */
  readonly url?: string;
}

const limits = { maxBytes: 1 << 20, attempts: 2, totalMs: 60_000 };
const maxNonceAttempts = 10;
const maxTransientAttempts = 3;
const maxRetryDelayMs = 30_000;

export function parseResponse<T>(schema: z.ZodType<T>, { body }: AcmeResponse): T {
  const parsed = schema.safeParse(tryParseJson(body));
  if (parsed.success) return parsed.data;
  throw new AcmeError(`the server's response is not valid ACME (check --acme-directory-url): ${excerpt(body)}`, "");
}

const excerpt = (body: string) => body.slice(0, 200).replace(/\s+/g, " ").trim();

/** A session with one ACME server. Concurrent orders can share it. */
export class AcmeSession {
  readonly #options: SessionOptions;
  #directory: Directory | undefined;
  #account: Promise<Signer> | undefined;
  #nonce: string | undefined;

  constructor(options: SessionOptions) {
    this.#options = options;
  }

  async directory(): Promise<Directory> {
    this.#directory ??= parseResponse(Directory, await this.get(this.#options.directoryUrl));
    return this.#directory;
  }

  async accountKey(): Promise<AccountKey> {
    return (await this.#signer()).key;
  }

  /** Registers the account, unless it exists. */
  async accountUrl(): Promise<string | undefined> {
    return (await this.#signer()).url;
  }

  /**
   * Clears the cached directory and account. Call this after a failure, because the CA may have moved its endpoints or
   * lost the account.
   */
  reset(): void {
    this.#directory = undefined;
    this.#account = undefined;
  }

  async get(url: string): Promise<AcmeResponse> {
    return this.#read(await this.#send(url, {}), []);
  }

  /**
   * Sends a signed POST, or a POST-as-GET if `payload` is undefined. If the request fails, the AcmeError's `hostErrors`
   * lists each host from `hosts` that the CA's error mentions.
   */
  async post(url: string, payload?: object, hosts: readonly string[] = []): Promise<AcmeResponse> {
    return this.#post(await this.#signer(), url, payload, hosts);
  }

  #signer(): Promise<Signer> {
    this.#account ??= this.#register().catch((error: unknown) => {
      this.#account = undefined;
      throw error;
    });
    return this.#account;
  }

  async #register(): Promise<Signer> {
    const { email, externalAccount, log } = this.#options;
    const { newAccount, meta } = await this.directory();
    const key = new AccountKey(await this.#options.accountKeyPem());
    const contact = email === undefined ? undefined : [`mailto:${email}`];
    const create = () => {
      if (meta?.externalAccountRequired && externalAccount === undefined)
        throw new AcmeError(
          "the CA requires external account binding: start the servers with --acme-eab-kid and --acme-eab-hmac-key",
          "externalAccountRequired",
        );
      const externalAccountBinding =
        externalAccount && key.externalAccountBinding(newAccount, externalAccount.keyId, externalAccount.hmacKey);
      return this.#post({ key }, newAccount, { termsOfServiceAgreed: true, contact, externalAccountBinding });
    };
    // Some CAs accept an external account binding only once, so first look for an existing account without sending the
    // binding.
    const response =
      externalAccount === undefined && !meta?.externalAccountRequired
        ? await create()
        : await this.#post({ key }, newAccount, { onlyReturnExisting: true }).catch((error: unknown) => {
            if (error instanceof AcmeError && error.status !== undefined && error.status < 500) return create();
            throw error;
          });
    const signer = { key, url: response.location };
    if (contact !== undefined && parseResponse(Account, response).contact?.join() !== contact.join())
      await this.#post(signer, signer.url, { contact }).catch((error: unknown) =>
        log.warn("cannot update the contact of the ACME account; check --acme-email", { error: describeError(error) }),
      );
    return signer;
  }

  /**
   * Signs and sends a request, with retries. Retries happen here rather than in the HTTP client, because a nonce is
   * single-use and each attempt must be signed again.
   */
  async #post(
    signer: Signer,
    url: string,
    payload: object | undefined,
    hosts: readonly string[] = [],
  ): Promise<AcmeResponse> {
    const { clock, signal } = this.#options;
    const headers = { "content-type": "application/jose+json" };
    for (let badNonces = 0, failures = 0; ;) {
      const body = signer.key.signRequest(url, await this.#takeNonce(), signer.url, payload);
      try {
        const response = await this.#send(url, { method: "POST", headers, body, redirect: "manual" });
        this.#nonce = response.headers.get("replay-nonce") ?? this.#nonce;
        return await this.#read(response, hosts);
      } catch (error) {
        if (error instanceof AcmeError && error.type === "badNonce" && ++badNonces < maxNonceAttempts) continue;
        const delayMs = (error instanceof AcmeError ? error.retryAfterMs : undefined) ?? backoffDelayMs(failures, 1000);
        const canRetry = isRetryable(error, payload === undefined) && delayMs <= maxRetryDelayMs;
        if (!canRetry || ++failures >= maxTransientAttempts) throw error;
        await sleep(clock, delayMs, signal);
      }
    }
  }

  async #takeNonce(): Promise<string> {
    const savedNonce = this.#nonce;
    this.#nonce = undefined;
    if (savedNonce !== undefined) return savedNonce;
    const response = await this.#send((await this.directory()).newNonce, { method: "HEAD" });
    await this.#read(response, []);
    const nonce = response.headers.get("replay-nonce");
    if (nonce === null) throw new AcmeError("the CA returned no nonce", "");
    return nonce;
  }

  async #send(
    url: string,
    init: Pick<ClientInit, "method" | "body" | "redirect"> & { headers?: object },
  ): Promise<Response> {
    const { http, userAgent, signal } = this.#options;
    const caPem = await this.#options.caPem();
    const headers = { ...init.headers, "user-agent": userAgent };
    return http.fetch(url, {
      ...init,
      headers,
      signal,
      isExternal: true,
      limits,
      tls: caPem === undefined ? {} : { caPem },
    });
  }

  async #read(response: Response, hosts: readonly string[]): Promise<AcmeResponse> {
    const { status, headers } = response;
    const body = await response.text();
    const delayMs = retryAfterMs(headers, this.#options.clock.now());
    if (response.ok) return { body, location: headers.get("location") ?? "", retryAfterMs: delayMs };
    const problem = Problem.safeParse(tryParseJson(body)).data ?? { type: "" };
    const message =
      problem.detail?.slice(0, 800) || `the CA responded with HTTP status ${status} ${excerpt(body)}`.trim();
    throw new AcmeError(message, problem.type, {
      status,
      retryAfterMs: delayMs,
      hostErrors: hostErrorsOf(problem, hosts),
    });
  }
}

/**
 * Whether a failed request can be sent again. A write request is resent only if the CA is known not to have processed
 * it.
 */
function isRetryable(error: unknown, isRead: boolean): boolean {
  if (error instanceof OutboundError) return error.kind === "unsent" || (isRead && error.kind === "interrupted");
  if (!(error instanceof AcmeError)) return false;
  const { status = 0, retryAfterMs } = error;
  return status === 503 || (status === 429 && retryAfterMs !== undefined) || (isRead && status >= 500);
}
