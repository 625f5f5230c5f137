import type { Client } from "../../client/client.ts";
import type { KeyPair, Pki } from "../../env/pki.ts";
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
): Promise<KeyPair> {
  const ca = await ensureCa(client, pki);
  const request = {
    commonName: hosts[0] ?? "",
    dnsNames: hosts,
    usages: ["server"],
    validDays: certificateDays,
  } as const;
  const { certificatePem, privateKeyPem } = await pki.issue(ca, request);
  await publishCa(client, ca.certificatePem);
  return { certificatePem: certificatePem + ca.certificatePem, privateKeyPem };
}

/**
 * Whether the certificate is not valid yet, because the clock has been set back since it was issued. A clock that is
 * before the CA's own start is certainly wrong, and a certificate issued by it would have expired for every client.
 */
export async function wasIssuedAhead(
  client: Client,
  pki: Pick<Pki, "inspect">,
  certificate: { readonly notBeforeMs: number } | undefined,
  nowMs: number,
): Promise<boolean> {
  if (certificate === undefined || certificate.notBeforeMs <= nowMs) return false;
  const caPem = secretText(await readSecret(client, caSecretRef), "tls.crt");
  return caPem !== undefined && (await pki.inspect(caPem)).notBefore <= nowMs;
}

async function ensureCa(client: Client, pki: Pick<Pki, "createCa">): Promise<KeyPair> {
  const secret = await readSecret(client, caSecretRef);
  const [certificatePem, privateKeyPem] = [secretText(secret, "tls.crt"), secretText(secret, "tls.key")];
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
