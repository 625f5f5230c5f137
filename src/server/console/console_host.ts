import type { Client } from "../../client/client.ts";
import { tlsSecretName } from "../../health/diagnosis/app_settings/certificate_status.ts";
import { matchesHost, parseTlsSecret } from "../../ingress/certificates.ts";
import { secretKind } from "../../kinds/core/secret.ts";
import { ingressKind } from "../../kinds/networking/ingress.ts";
import { consoleHosts, consoleIngressRef } from "../../wherry_api/networking/console_ingress.ts";

/**
 * Returns the web console's public hostname. Returns undefined if there is no hostname, or if its certificate is
 * missing or invalid. Reads from this server's cache, so no quorum is needed.
 */
export async function readConsoleHost(client: Client, nowMs: number): Promise<string | undefined> {
  const { namespace } = consoleIngressRef;
  const selectByName = (name: string) => ({ namespace, fieldSelector: `metadata.name=${name}`, resourceVersion: "0" });
  const [ingress] = (await client.list(ingressKind, selectByName(consoleIngressRef.name))).items;
  const [host] = ingress === undefined ? [] : consoleHosts(ingress);
  const secretName = ingress && host && tlsSecretName(ingress, host);
  if (!secretName || host === undefined) return undefined;
  const [secret] = (await client.list(secretKind, selectByName(secretName))).items;
  const certificate = secret && parseTlsSecret(secret);
  if (certificate === undefined || "problem" in certificate) return undefined;
  return certificate.notAfterMs > nowMs && matchesHost(certificate.names, host) ? host : undefined;
}
