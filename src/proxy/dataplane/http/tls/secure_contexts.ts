import { createSecureContext, type SecureContext } from "node:tls";
import type { KeyPair, TlsHost } from "../transport/wire.ts";

/** The cache key for a host that requests no client certificate. */
const noTrust = {};

/** TLS contexts take 20 kB each, so one is created only when a client requests its host. */
export class SecureContexts {
  readonly #contexts = new WeakMap<KeyPair, WeakMap<object, SecureContext>>();

  of({ pair, clientTrust }: TlsHost): SecureContext {
    const byTrust = this.#contexts.get(pair) ?? new WeakMap<object, SecureContext>();
    this.#contexts.set(pair, byTrust);
    const known = byTrust.get(clientTrust ?? noTrust);
    if (known !== undefined) return known;
    const context = createContext(pair, clientTrust?.advertisedCas);
    byTrust.set(clientTrust ?? noTrust, context);
    return context;
  }
}

/** If the TLS library cannot load the CAs, the handshake names none, so that one route's CA cannot break the others. */
function createContext({ certificate, key }: KeyPair, advertisedCas: string | undefined): SecureContext {
  const server = { cert: certificate, key, minVersion: "TLSv1.2" } as const;
  if (advertisedCas === undefined) return createSecureContext(server);
  const requesting = { ...server, requestCert: true, rejectUnauthorized: false };
  try {
    return createSecureContext({ ...requesting, ca: advertisedCas });
  } catch {
    return createSecureContext({ ...requesting, ca: "" });
  }
}
