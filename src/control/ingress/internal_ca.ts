import type { Client } from "../../client/client.ts";
import type { KeyPair, Pki } from "../../env/pki.ts";
import { isClockBehind, successorDays } from "../../env/wrong_clock.ts";
import { configMapKind } from "../../kinds/core/config_map.ts";
import { isAlreadyExists } from "../../kinds/meta/status_error.ts";
import { internalCaConfigMap } from "../../wherry_api/networking/tls_annotation.ts";
import { mergeIntoSecret, readSecret, secretText } from "./secret_data.ts";

const caSecretRef = { namespace: "kube-system", name: "wherry-internal-authority" };
const caValidityDays = 3650;
const certificateDays = 90;

/** Issues a certificate from the cluster's internal CA. The CA is created on first use and stored in a Secret. */
export async function issueFromInternalCa(
  client: Client,
  pki: Pick<Pki, "createCa" | "issue">,
  hosts: readonly string[],
  replaced?: { readonly notAfterMs: number; readonly nowMs: number },
): Promise<KeyPair> {
  const ca = await ensureCa(client, pki);
  const request = {
    commonName: hosts[0] ?? "",
    dnsNames: hosts,
    usages: ["server"],
    validDays: replaced ? successorDays(certificateDays, replaced.notAfterMs, replaced.nowMs) : certificateDays,
  } as const;
  const { certificatePem, privateKeyPem } = await pki.issue(ca, request);
  await publishCa(client, ca.certificatePem);
  return { certificatePem: certificatePem + ca.certificatePem, privateKeyPem };
}

/**
 * Whether the certificate is not valid yet, and may have been issued by a clock that was ahead. False if the clock is
 * certainly behind, because clients then still accept the certificate.
 */
export async function wasIssuedAhead(
  client: Client,
  pki: Pick<Pki, "inspect" | "builtAtMs">,
  certificate: { readonly notBeforeMs: number } | undefined,
  nowMs: number,
): Promise<boolean> {
  if (certificate === undefined || certificate.notBeforeMs <= nowMs) return false;
  const caPem = secretText(await readSecret(client, caSecretRef), "tls.crt");
  return caPem !== undefined && !isClockBehind(pki, (await pki.inspect(caPem)).notBefore, nowMs);
}

async function ensureCa(client: Client, pki: Pick<Pki, "createCa">): Promise<KeyPair> {
  const secret = await readSecret(client, caSecretRef);
  const certificatePem = secretText(secret, "tls.crt");
  const privateKeyPem = secretText(secret, "tls.key");
  const exists = certificatePem !== undefined && privateKeyPem !== undefined;
  const pair = exists ? { certificatePem, privateKeyPem } : await pki.createCa("Wherry internal", caValidityDays);
  if (!exists) {
    const texts = { "tls.crt": pair.certificatePem, "tls.key": pair.privateKeyPem };
    await mergeIntoSecret(client, caSecretRef, texts, { type: "kubernetes.io/tls" });
  }
  return pair;
}

async function publishCa(client: Client, certificatePem: string): Promise<void> {
  const data = { "ca.crt": certificatePem };
  await client.create(configMapKind, { metadata: { ...internalCaConfigMap }, data }).catch(async (error: unknown) => {
    if (!isAlreadyExists(error)) throw error;
    const published = await client.get(configMapKind, internalCaConfigMap);
    // If the ConfigMap already contains this CA, leave it unchanged. A user may have added other CAs to it, for example
    // during a rotation.
    if (published.data?.["ca.crt"]?.includes(certificatePem.trim())) return;
    // Otherwise, overwrite the outdated CA. This happens after the CA's Secret was deleted or replaced.
    await client.patch(configMapKind, internalCaConfigMap, "application/merge-patch+json", { data });
  });
}
