import type { ConnectionOptions } from "node:tls";
import type { ClientTls } from "../http.ts";

/**
 * Whom a connection trusts by a bundle: as in Go's programs, whatever certificate is in it, an authority's or the server's very own. Operators put
 * either into the caBundle of their webhooks.
 */
export function trustIn(caPem: string | undefined): { ca?: string; allowPartialTrustChain?: boolean } {
  return caPem === undefined ? {} : { ca: caPem, allowPartialTrustChain: true };
}

/** A client's TLS settings as options of node:tls. */
export function tlsOptions(
  tls: ClientTls,
): Pick<ConnectionOptions, "ca" | "cert" | "key" | "servername" | "rejectUnauthorized"> {
  return {
    ...trustIn(tls.caPem),
    ...(tls.serverName === undefined ? {} : { servername: tls.serverName }),
    ...(tls.certificatePem === undefined ? {} : { cert: tls.certificatePem }),
    ...(tls.privateKeyPem === undefined ? {} : { key: tls.privateKeyPem }),
    ...(tls.insecureSkipVerify ? { rejectUnauthorized: false } : {}),
  };
}
