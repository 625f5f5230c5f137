import { createPrivateKey, X509Certificate } from "node:crypto";
import { describeError } from "../../../../env/log.ts";
import type { HttpCertificate } from "../../../../ingress/http_state.ts";
import type { KeyPair } from "../transport/wire.ts";

/**
 * Validates key pairs and caches the results. For each configuration update, call `acquire` for every certificate, then
 * call `commit`. An unchanged pair is returned as the same object, so that its cached TLS context can be reused.
 */
export class KeyPairCache {
  readonly #onInvalid: (hosts: readonly string[], reason: string) => void;
  #currentPairs = new Map<string, KeyPair | undefined>();
  #nextPairs = new Map<string, KeyPair | undefined>();

  constructor(onInvalid: (hosts: readonly string[], reason: string) => void) {
    this.#onInvalid = onInvalid;
  }

  /** Returns undefined if the certificate or key is invalid, or if they do not match. */
  acquire({ certificate, key, hosts }: HttpCertificate): KeyPair | undefined {
    const cacheKey = certificate + key;
    if (this.#nextPairs.has(cacheKey)) return this.#nextPairs.get(cacheKey);
    const pair = this.#currentPairs.has(cacheKey)
      ? this.#currentPairs.get(cacheKey)
      : this.#validate({ certificate, key }, hosts);
    this.#nextPairs.set(cacheKey, pair);
    return pair;
  }

  /** Drops the pairs that were not acquired since the previous call of this method. */
  commit(): void {
    this.#currentPairs = this.#nextPairs;
    this.#nextPairs = new Map();
  }

  #validate(pair: KeyPair, hosts: readonly string[]): KeyPair | undefined {
    // An empty key is expected, so do not report it. After a restart, the proxy may load a saved configuration that has
    // no private keys.
    if (pair.key === "") return undefined;
    try {
      if (new X509Certificate(pair.certificate).checkPrivateKey(createPrivateKey(pair.key))) return pair;
      this.#onInvalid(hosts, "the private key does not match the certificate");
    } catch (error) {
      this.#onInvalid(hosts, describeError(error));
    }
    return undefined;
  }
}

/** Selects a certificate by the server name (SNI) that the client requests. */
export class Certificates {
  readonly #exact = new Map<string, KeyPair>();
  readonly #wildcards = new Map<string, KeyPair>();
  readonly #byId = new Map<string, KeyPair>();
  readonly #fallback: () => KeyPair;

  /** If two certificates have the same host, the first wins. `fallback` is used for names without a certificate. */
  constructor(certificates: readonly HttpCertificate[], pairs: KeyPairCache, fallback: () => KeyPair) {
    this.#fallback = fallback;
    for (const certificate of certificates) {
      const pair = pairs.acquire(certificate);
      if (pair === undefined) continue;
      if (certificate.id !== undefined) this.#byId.set(certificate.id, pair);
      for (const host of certificate.hosts) {
        const isWildcard = host.startsWith("*.");
        const pairsByName = isWildcard ? this.#wildcards : this.#exact;
        const name = isWildcard ? host.slice(1) : host;
        if (!pairsByName.has(name)) pairsByName.set(name, pair);
      }
    }
    pairs.commit();
  }

  /** Looks up a client certificate that the proxy presents to backends. */
  byId(id: string): KeyPair | undefined {
    return this.#byId.get(id);
  }

  forServerName(serverName: string): KeyPair {
    const exact = this.#exact.get(serverName);
    if (exact !== undefined) return exact;
    const dot = serverName.indexOf(".");
    return (dot > 0 ? this.#wildcards.get(serverName.slice(dot)) : undefined) ?? this.#fallback();
  }
}
