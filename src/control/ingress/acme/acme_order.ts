/** Runs one ACME order, from its creation to the download of the certificate (RFC 8555, 7.4). */
import type { z } from "zod";
import { type Clock, sleep } from "../../../env/clock.ts";
import type { Challenge } from "../../../ingress/managed_tls.ts";
import { nextBackoffMs } from "../../../lib/backoff.ts";
import { AcmeError, Authorization, hostErrorsOf, Order } from "./acme_messages.ts";
import { type AcmeResponse, type AcmeSession, parseResponse } from "./acme_session.ts";

export interface OrderOptions {
  readonly session: AcmeSession;
  readonly clock: Clock;
  readonly signal: AbortSignal;
  readonly hosts: readonly string[];
  readonly requestPem: string;
  /** The ACME Renewal Information (ARI) identifier of the certificate that this order renews. */
  readonly replacedCertificateId?: string | undefined;
  /**
   * Publishes the challenges on the nodes, runs `action` while the nodes serve them, and then removes the
   * challenges.
   */
  whileServingChallenges(challenges: readonly Challenge[], action: () => Promise<void>): Promise<void>;
  /** Returns undefined for a host that uses HTTP-01. */
  dnsSolverOf?(host: string): DnsSolver | undefined;
}

/** Runs `action` while the TXT record of a DNS-01 challenge exists. Otherwise, returns why there is no record. */
export type DnsSolver = (token: string, action: () => Promise<void>) => Promise<string | undefined>;

interface PendingChallenge extends Challenge {
  /** The URL of the authorization. */
  readonly url: string;
  readonly triggerUrl: string | undefined;
  readonly dnsSolver: DnsSolver | undefined;
}

const pollTimeoutMs = 300_000;

/** Orders a certificate and returns its chain in PEM. Throws AcmeError if the CA rejects the order. */
export async function orderCertificate(options: OrderOptions): Promise<string> {
  const { session, hosts, requestPem: csrPem } = options;
  const orderResponse = await createOrder(options);
  const { authorizations, finalize } = parseResponse(Order, orderResponse);
  await authorize(options, authorizations);
  let order = await poll(options, orderResponse.location, Order, ({ status }) => status !== "pending");
  if (order.status === "ready") {
    const csr = Buffer.from(csrPem.replace(/-----[^-]+-----|\s/g, ""), "base64").toString("base64url");
    await session.post(finalize, { csr }, hosts);
  }
  order = await poll(
    options,
    orderResponse.location,
    Order,
    ({ status }) => status === "valid" || status === "invalid",
  );
  if (order.certificate) return (await session.post(order.certificate)).body;
  const problem = order.error ?? { type: "malformed" };
  const hostErrors = hostErrorsOf(problem, hosts);
  throw new AcmeError(`the CA rejected the order: ${problem.detail ?? "no reason given"}`, problem.type, {
    hostErrors,
  });
}

async function createOrder({ session, hosts, replacedCertificateId }: OrderOptions): Promise<AcmeResponse> {
  const { newOrder, renewalInfo } = await session.directory();
  const identifiers = hosts.map((value) => ({ type: "dns", value }));
  if (replacedCertificateId !== undefined && renewalInfo !== undefined) {
    try {
      return await session.post(newOrder, { identifiers, replaces: replacedCertificateId }, hosts);
    } catch (error) {
      // Retry without `replaces`. The CA may reject that field if the old certificate is unknown, was already replaced
      // or belongs to another account. Each CA reports this with a different error, so retry after any ACME error,
      // unless the error tells the client to wait.
      if (!(error instanceof AcmeError) || error.type === "rateLimited" || error.retryAfterMs !== undefined)
        throw error;
    }
  }
  return session.post(newOrder, { identifiers }, hosts);
}

/**
 * Completes one challenge of each authorization. Continues after a failure, so that the error lists every failing
 * host.
 */
async function authorize(options: OrderOptions, urls: readonly string[]): Promise<void> {
  const { session } = options;
  const key = await session.accountKey();
  const hostErrors = new Map<string, string>();
  const pending: PendingChallenge[] = [];
  for (const url of urls) {
    const { status, identifier, wildcard, challenges } = parseResponse(Authorization, await session.post(url));
    if (status === "valid") continue;
    const host = wildcard ? `*.${identifier.value}` : identifier.value;
    const dnsSolver = options.dnsSolverOf?.(host);
    const wantedType = dnsSolver === undefined ? "http-01" : "dns-01";
    const challenge = challenges.find(({ type }) => type === wantedType);
    const token = challenge?.token ?? "";
    if (challenge === undefined || !/^[\w-]+$/.test(token))
      hostErrors.set(host, `the CA offers no ${wantedType.toUpperCase()} challenge for ${host}`);
    else {
      // Trigger validation only if the challenge is still pending. A previous leader of this cluster may already have
      // triggered it.
      const triggerUrl = challenge.status === "pending" ? challenge.url : undefined;
      pending.push({ host, token, keyAuthorization: key.keyAuthorization(token), url, triggerUrl, dnsSolver });
    }
  }
  let errorType = "unauthorized";
  const validate = async (published: readonly PendingChallenge[]) => {
    for (const { triggerUrl } of published) if (triggerUrl !== undefined) await session.post(triggerUrl, {});
    for (const { host, url } of published) {
      const { status, challenges } = await poll(options, url, Authorization, (one) => one.status !== "pending");
      if (status === "valid") continue;
      const error = challenges.find((candidate) => candidate.error)?.error;
      if (hostErrors.size === 0) errorType = error?.type || errorType;
      hostErrors.set(host, `validation of ${host} failed: ${error?.detail?.slice(0, 600) ?? status}`);
    }
  };
  const overHttp = pending.filter(({ dnsSolver }) => dnsSolver === undefined);
  if (overHttp.length > 0) await options.whileServingChallenges(overHttp, () => validate(overHttp));
  for (const challenge of pending) {
    const problem = await challenge.dnsSolver?.(challenge.token, () => validate([challenge]));
    if (problem !== undefined) hostErrors.set(challenge.host, problem);
  }
  if (hostErrors.size > 0) throw new AcmeError([...hostErrors.values()].join("; "), errorType, { hostErrors });
}

async function poll<T>(
  { session, clock, signal }: OrderOptions,
  url: string,
  schema: z.ZodType<T>,
  isDone: (value: T) => boolean,
): Promise<T> {
  const deadlineMs = clock.monotonicMs() + pollTimeoutMs;
  for (let backoffMs = 500; ; backoffMs = nextBackoffMs(backoffMs, 15_000)) {
    const response = await session.post(url);
    const value = parseResponse(schema, response);
    if (isDone(value)) return value;
    const leftMs = deadlineMs - clock.monotonicMs();
    if (leftMs <= 0)
      throw new AcmeError(`the CA did not decide within ${pollTimeoutMs / 60_000} minutes`, "", {
        retryAfterMs: response.retryAfterMs,
      });
    await sleep(clock, Math.min(Math.max(response.retryAfterMs ?? backoffMs, 500), leftMs), signal);
    signal.throwIfAborted();
  }
}
