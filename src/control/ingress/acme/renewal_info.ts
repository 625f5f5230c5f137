/** ACME Renewal Information (ARI, RFC 9773): the CA suggests when to renew, for example after a revocation. */
import { createHash, X509Certificate } from "node:crypto";
import type { Clock } from "../../../env/clock.ts";
import { AcmeError, RenewalInfo } from "./acme_messages.ts";
import { type AcmeSession, parseResponse } from "./acme_session.ts";

export interface RenewalAdvice {
  /**
   * The outcome of the ARI request:
   * - "window": the CA suggested a renewal window.
   * - "unsupported": the CA or the certificate does not support ARI.
   * - "unknownCertificate": the CA does not recognize the certificate.
   * - "failed": the request failed.
   */
  readonly result: "window" | "unsupported" | "unknownCertificate" | "failed";
  /** A time within the CA's suggested window, or Infinity if there is no window. */
  readonly renewAtMs: number;
  readonly nextCheckAtMs: number;
}

const hourMs = 3_600_000;
const neverMs = Number.POSITIVE_INFINITY;

/** Fetches the CA's renewal advice, and caches it for the duration of the CA's Retry-After header. */
export class RenewalAdvisor {
  readonly #session: AcmeSession;
  readonly #clock: Clock;
  readonly #cache = new Map<string, RenewalAdvice>();

  constructor(session: AcmeSession, clock: Clock) {
    this.#session = session;
    this.#clock = clock;
  }

  /** Returns the advice for a certificate. Never throws: a failed request gives the result "failed". */
  async advice(certificatePem: string): Promise<RenewalAdvice> {
    const nowMs = this.#clock.now();
    const id = certificateId(certificatePem);
    if (id === undefined) return { result: "unsupported", renewAtMs: neverMs, nextCheckAtMs: neverMs };
    const cached = this.#cache.get(id);
    if (cached !== undefined && cached.nextCheckAtMs > nowMs) return cached;
    const advice = await this.#fetch(id, nowMs).catch(
      (): RenewalAdvice => ({
        result: "failed",
        renewAtMs: cached?.renewAtMs ?? neverMs,
        nextCheckAtMs: nowMs + hourMs,
      }),
    );
    for (const [cachedId, { nextCheckAtMs }] of this.#cache)
      if (nextCheckAtMs < nowMs - 24 * hourMs) this.#cache.delete(cachedId);
    this.#cache.set(id, advice);
    return advice;
  }

  /**
   * Ignores the CA's advice during a new certificate's first hour, so that a CA that always advises renewal cannot
   * cause a renewal loop.
   */
  ignoreAdviceForFirstHour(certificatePem: string): void {
    const id = certificateId(certificatePem);
    if (id !== undefined)
      this.#cache.set(id, { result: "window", renewAtMs: neverMs, nextCheckAtMs: this.#clock.now() + hourMs });
  }

  async #fetch(id: string, nowMs: number): Promise<RenewalAdvice> {
    const withoutWindow = { renewAtMs: neverMs, nextCheckAtMs: nowMs + 6 * hourMs };
    const { renewalInfo } = await this.#session.directory();
    if (renewalInfo === undefined) return { result: "unsupported", ...withoutWindow };
    try {
      const response = await this.#session.get(`${renewalInfo.replace(/\/$/, "")}/${id}`);
      const { start, end } = parseResponse(RenewalInfo, response).suggestedWindow;
      // Pick a time in the window by hashing the ID, so that renewals are spread evenly and every server picks the same
      // time.
      const fraction = createHash("sha256").update(id).digest().readUInt32BE() / 2 ** 32;
      const intervalMs = Math.min(Math.max(response.retryAfterMs ?? 6 * hourMs, 60_000), 24 * hourMs);
      return { result: "window", renewAtMs: start + (end - start) * fraction, nextCheckAtMs: nowMs + intervalMs };
    } catch (error) {
      if (error instanceof AcmeError && (error.status === 400 || error.status === 404))
        return { result: "unknownCertificate", ...withoutWindow };
      throw error;
    }
  }
}

const authorityKeyIdentifierOid = Buffer.from([0x55, 0x1d, 0x23]);

/**
 * Returns the certificate's ARI identifier, which consists of the authority key identifier and the serial number (RFC
 * 9773, 4.1). Parses the DER by hand, because node:crypto does not expose the authority key identifier.
 */
export function certificateId(certificatePem: string): string | undefined {
  const [certificate] = derElements(new X509Certificate(certificatePem).raw);
  const fields = childrenOf(childrenOf(certificate)[0]);
  const serial = fields.find(({ tag }) => tag === 0x02);
  const extensions = childrenOf(childrenOf(fields.find(({ tag }) => tag === 0xa3))[0]).map(childrenOf);
  const value = extensions.find(([oid]) => oid?.content.equals(authorityKeyIdentifierOid))?.at(-1);
  const keyId = childrenOf(childrenOf(value)[0]).find(({ tag }) => tag === 0x80);
  return serial && keyId && `${keyId.content.toString("base64url")}.${serial.content.toString("base64url")}`;
}

interface DerElement {
  readonly tag: number;
  readonly content: Buffer;
}

const childrenOf = (element: DerElement | undefined) => (element === undefined ? [] : derElements(element.content));

function derElements(der: Buffer): DerElement[] {
  const elements: DerElement[] = [];
  for (let at = 0; at + 2 <= der.length;) {
    const lengthByte = der.readUInt8(at + 1);
    const start = at + 2 + (lengthByte < 0x80 ? 0 : lengthByte & 0x7f);
    const length =
      lengthByte < 0x80 ? lengthByte : der.subarray(at + 2, start).reduce((sum, byte) => sum * 256 + byte, 0);
    elements.push({ tag: der.readUInt8(at), content: der.subarray(start, start + length) });
    at = start + length;
  }
  return elements;
}
