/**
 * The credential that authenticates a call from one server to another. It is valid only briefly, and only for one
 * request to one server.
 */
import { createHash, createHmac, hkdfSync, timingSafeEqual } from "node:crypto";
import type { Clock } from "../../env/clock.ts";
import { StatusError } from "../../kinds/meta/status_error.ts";

/**
 * The signed parts of a request. The path and query contain the target node and the operation, so a credential cannot
 * be reused for another node or operation.
 */
export interface SignedRequest {
  readonly method: string;
  readonly url: URL;
}

/** The maximum difference between a credential's timestamp and the receiver's clock. */
export const maxClockSkewMs = 300_000;

/**
 * The response header with the receiver's time, in milliseconds since 1970. It is sent if a credential's timestamp is
 * out of range.
 */
export const timeHeader = "wherry-rpc-time";

/**
 * Thrown if a credential's signature is valid, but its timestamp is too far from the receiver's time (`nowMs`). The
 * sender can retry with a credential that is signed for that time.
 */
export class ExpiredCredential extends StatusError {
  readonly nowMs: number;

  constructor(nowMs: number, signedMs: number) {
    const seconds = Math.round(Math.abs(nowMs - signedMs) / 1000);
    super(401, "Unauthorized", `the credential's time is ${seconds} s from this server's: check both servers' clocks`);
    this.nowMs = Math.floor(nowMs);
  }
}

const credentialPattern = /^Wherry-RPC (\d{1,15})\.([\w-]{43})\.([\w-]{43})$/;
const digestOf = (body: Uint8Array) => createHash("sha256").update(body).digest("base64url");
const unauthorized = (message: string) => new StatusError(401, "Unauthorized", message);

export class CallCredentials {
  readonly #key: Uint8Array;
  readonly #clock: Pick<Clock, "now">;
  /** How far each server's clock is ahead of the local clock. */
  readonly #offsetsMs = new Map<string, number>();

  /**
   * Derives the signing key from the CA's private key, which only servers have. No separate secret is stored, so calls
   * work even without quorum or a writable disk.
   */
  constructor(caKeyPem: string, clock: Pick<Clock, "now">) {
    this.#key = new Uint8Array(hkdfSync("sha256", caKeyPem, "", "wherry rpc 1", 32));
    this.#clock = clock;
  }

  /**
   * Records how far a server's clock differs from the local clock, using the time in its 401 response. `sign` then
   * corrects the timestamps of later credentials for that server.
   */
  recordClockOffset(server: string, headers: Headers): void {
    const time = headers.get(timeHeader) ?? "";
    if (/^\d{1,15}$/.test(time)) this.#offsetsMs.set(server, Number(time) - this.#clock.now());
  }

  /** Returns the value of the Authorization header. */
  sign(server: string, request: SignedRequest, body: Uint8Array): string {
    const nowMs = this.#clock.now() + (this.#offsetsMs.get(server) ?? 0);
    const time = String(Math.max(0, Math.floor(nowMs)));
    const digest = digestOf(body);
    return `Wherry-RPC ${time}.${digest}.${this.#signature(server, request, time, digest)}`;
  }

  /**
   * Verifies the credential and returns the request body. The body is read only if the signature is valid. Throws a 401
   * StatusError if the credential is invalid.
   */
  async verify(
    server: string,
    request: SignedRequest,
    authorization: string | null,
    readBody: () => Promise<Uint8Array>,
  ): Promise<Uint8Array> {
    const [, time, digest, signature] = credentialPattern.exec(authorization ?? "") ?? [];
    if (time === undefined || digest === undefined || signature === undefined)
      throw unauthorized("only the cluster's servers can use this route");
    if (!timingSafeEqual(Buffer.from(signature), Buffer.from(this.#signature(server, request, time, digest))))
      throw unauthorized("the credential was issued for another server or another request");
    if (Math.abs(this.#clock.now() - Number(time)) > maxClockSkewMs)
      throw new ExpiredCredential(this.#clock.now(), Number(time));
    const body = await readBody();
    if (digestOf(body) !== digest) throw unauthorized("the credential was issued for another request body");
    return body;
  }

  #signature(server: string, { method, url }: SignedRequest, time: string, digest: string): string {
    const signed = JSON.stringify([server, method, url.pathname, url.search, time, digest]);
    return createHmac("sha256", this.#key).update(signed).digest("base64url");
  }
}
