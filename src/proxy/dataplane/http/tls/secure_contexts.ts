import { createSecureContext, type SecureContext } from "node:tls";
import type { ClientTrust, KeyPair, TlsHost } from "../transport/wire.ts";

const noTrust: ClientTrust = { ca: "" };

/** TLS contexts take 20 kB each, so one is created only when a client requests its host. */
export class SecureContexts {
  readonly #contexts = new WeakMap<KeyPair, WeakMap<ClientTrust, SecureContext>>();

  of({ pair, clientTrust }: TlsHost): SecureContext {
    const byTrust = this.#contexts.get(pair) ?? new WeakMap<ClientTrust, SecureContext>();
    this.#contexts.set(pair, byTrust);
    const known = byTrust.get(clientTrust ?? noTrust);
    if (known !== undefined) return known;
    const verification = clientTrust && {
      ca: clientTrust.ca,
      crl: clientTrust.crl,
      requestCert: true,
      rejectUnauthorized: false,
    };
    const context = createSecureContext({
      cert: pair.certificate,
      key: pair.key,
      minVersion: "TLSv1.2",
      ...verification,
    });
    byTrust.set(clientTrust ?? noTrust, context);
    return context;
  }
}
