import { Buffer } from "node:buffer";
import { createHmac, randomBytes } from "node:crypto";
import type { Clock } from "../../../../env/clock.ts";
import { hashesByUser } from "../../../../ingress/htpasswd_file.ts";
import type { BasicAuth } from "../../../../ingress/http_access.ts";
import { clientKey } from "../../../../lib/cidr/cidr_set.ts";
import type { ClientRequest } from "../interfaces.ts";
import { canonicalHeaderName } from "../messages/fields.ts";
import { FairQueue } from "./fair_queue.ts";
import { matchesHash } from "./htpasswd.ts";
import { type AccessRequest, type AccessVerdict, denied, headerValues } from "./verdict.ts";

const maxCachedPasswords = 1000;
const queueLimits = { total: 256, perClient: 16, maxWaitMs: 10_000 };

export function basicCredentials({ headers }: ClientRequest): { user: string; password: Buffer } | undefined {
  const [, encoded] = /^basic +([\w+/=-]+) *$/i.exec(headerValues(headers, "authorization").join()) ?? [];
  const decoded = Buffer.from(encoded ?? "", "base64");
  const colon = decoded.indexOf(":");
  return colon < 0 ? undefined : { user: decoded.toString("utf8", 0, colon), password: decoded.subarray(colon + 1) };
}

/** Checks user names and passwords. Password hashes are slow by design, so correct passwords are cached. */
export class BasicAuthenticator {
  readonly #hashes = new WeakMap<BasicAuth, ReadonlyMap<string, string>>();
  /** Passwords are cached as an HMAC with this key, so that no plaintext stays in memory. */
  readonly #hmacKey = randomBytes(32);
  readonly #verifiedPasswords = new Set<string>();
  /**
   * Password checks in progress. A browser sends many requests with the same password at once, and these requests share
   * one check. The result is "busy" if the queue was too full or too slow to run the check.
   */
  readonly #pendingChecks = new Map<string, Promise<boolean | "busy">>();
  readonly #queue: FairQueue;

  constructor(clock: Clock) {
    this.#queue = new FairQueue(clock, queueLimits);
  }

  check(
    filter: BasicAuth,
    { client, request: original, changed }: AccessRequest,
  ): AccessVerdict | Promise<AccessVerdict> {
    const request = changed?.() ?? original;
    const credentials = basicCredentials(request);
    const hash = credentials && this.#hashesOf(filter).get(credentials.user);
    if (credentials === undefined || hash === undefined) return challenge(filter.realm);
    const allowVerdict = admission(filter, credentials.user);
    const cacheKey = createHmac("sha256", this.#hmacKey)
      .update(`${hash}\n`)
      .update(credentials.password)
      .digest("base64");
    if (this.#verifiedPasswords.has(cacheKey)) return allowVerdict;
    const pendingCheck =
      this.#pendingChecks.get(cacheKey) ?? this.#verify(cacheKey, client.address(), credentials.password, hash);
    return pendingCheck.then((result) => {
      if (result === "busy") return denied(503, ["retry-after", "1"]);
      return result ? allowVerdict : challenge(filter.realm);
    });
  }

  #verify(cacheKey: string, address: string, password: Buffer, hash: string): Promise<boolean | "busy"> {
    const pendingCheck = this.#queue
      .run(clientKey(address), () => matchesHash(password, hash).catch(() => false))
      .then((result) => {
        this.#pendingChecks.delete(cacheKey);
        if (result === true) this.#cacheVerified(cacheKey);
        return result;
      });
    this.#pendingChecks.set(cacheKey, pendingCheck);
    return pendingCheck;
  }

  #cacheVerified(cacheKey: string): void {
    const [oldest = ""] = this.#verifiedPasswords;
    if (this.#verifiedPasswords.size >= maxCachedPasswords) this.#verifiedPasswords.delete(oldest);
    this.#verifiedPasswords.add(cacheKey);
  }

  #hashesOf(filter: BasicAuth): ReadonlyMap<string, string> {
    const hashes = this.#hashes.get(filter) ?? hashesByUser(filter.users);
    this.#hashes.set(filter, hashes);
    return hashes;
  }
}

function admission({ keepsHeader, userHeader }: BasicAuth, user: string): AccessVerdict {
  const remove = keepsHeader ? [] : ["authorization"];
  if (userHeader === undefined) return { requestChange: { remove } };
  const set = [{ name: userHeader, value: user }];
  return { requestChange: { remove: [...remove, canonicalHeaderName(userHeader)], set } };
}

function challenge(realm: string): AccessVerdict {
  const quoted = realm.replace(/["\\]/g, "\\$&").replace(/[^\x20-\x7e]/g, "?");
  return denied(401, ["www-authenticate", `Basic realm="${quoted}", charset="UTF-8"`]);
}
