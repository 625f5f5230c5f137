import type { ConnectionOptions } from "node:tls";
import type { ClientTls } from "../../http.ts";

/**
 * Returns TLS options that trust a CA bundle. As in Go, every certificate in the bundle is trusted, even a server's
 * leaf certificate. This is needed because some operators put a leaf certificate in their webhook's caBundle.
 */
export function caOptions(caPem: string | undefined): { ca?: string; allowPartialTrustChain?: boolean } {
  return caPem === undefined ? {} : { ca: caPem, allowPartialTrustChain: true };
}

/** A client's TLS settings as options of node:tls. */
export function tlsOptions(
  tls: ClientTls,
): Pick<ConnectionOptions, "ca" | "cert" | "key" | "servername" | "rejectUnauthorized"> {
  return {
    ...caOptions(tls.caPem),
    ...(tls.serverName === undefined ? {} : { servername: tls.serverName }),
    ...(tls.certificatePem === undefined ? {} : { cert: tls.certificatePem }),
    ...(tls.privateKeyPem === undefined ? {} : { key: tls.privateKeyPem }),
    ...(tls.insecureSkipVerify ? { rejectUnauthorized: false } : {}),
  };
}
