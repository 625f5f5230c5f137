import { X509Certificate } from "node:crypto";
import { createSecureContext, type SecureContext } from "node:tls";
import { pemBlocks } from "../../../../ingress/pem.ts";
import type { KeyPair, TlsHost } from "../transport/wire.ts";
import { isPortableName, readCertificateFields } from "./x509_fields.ts";

/** The cache key for a host that requests no client certificate. */
const noClientTrustKey = {};

/**
 * Creates and caches TLS contexts. Each takes 20 kB, so a host's context is created only when a client first needs it.
 */
export class SecureContexts {
  readonly #contexts = new WeakMap<KeyPair, WeakMap<object, SecureContext>>();

  forHost({ pair, clientTrust }: TlsHost): SecureContext {
    const byTrust = this.#contexts.get(pair) ?? new WeakMap<object, SecureContext>();
    this.#contexts.set(pair, byTrust);
    const cached = byTrust.get(clientTrust ?? noClientTrustKey);
    if (cached !== undefined) return cached;
    const context = createContext(pair, clientTrust?.advertisedCas);
    byTrust.set(clientTrust ?? noClientTrustKey, context);
    return context;
  }
}

/**
 * Creates a TLS context. If the TLS library cannot load the client CAs, the context advertises no CA names instead of
 * failing, so that one route's bad CA cannot break other routes.
 */
function createContext({ certificate, key }: KeyPair, advertisedCas: string | undefined): SecureContext {
  const server = { cert: certificate, key, minVersion: "TLSv1.2" } as const;
  if (advertisedCas === undefined) return createSecureContext(server);
  const withClientAuth = { ...server, requestCert: true, rejectUnauthorized: false };
  try {
    return createSecureContext({
      ...withClientAuth,
      ca: pemBlocks(advertisedCas, "CERTIFICATE").filter(canAdvertise).join(""),
    });
  } catch {
    return createSecureContext({ ...withClientAuth, ca: "" });
  }
}

/**
 * Whether a CA's name is safe to send in the handshake. Clients abort the handshake if they cannot parse a CA name. One
 * unusual name would therefore break all routes of the host, even those that need no client certificate.
 */
function canAdvertise(pem: string): boolean {
  try {
    return isPortableName(readCertificateFields(new X509Certificate(pem)).subject);
  } catch {
    return false;
  }
}
