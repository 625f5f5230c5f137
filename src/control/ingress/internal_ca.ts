import type { Client } from "../../client/client.ts";
import type { KeyPair, Pki } from "../../env/pki.ts";
import { configMapKind } from "../../kinds/core/config_map.ts";
import { isAlreadyExists } from "../../kinds/meta/status_error.ts";
import { publishedAuthority } from "../../kinds/networking/tls_annotation.ts";
import { keepInSecret, readSecret, textIn } from "./secret_data.ts";

const authorityAt = { namespace: "kube-system", name: "wherry-internal-authority" };
const authorityDays = 3650;
const certificateDays = 90;

/** Issues a certificate from the cluster's internal CA. The CA is created on first use and stored in a Secret. */
export async function issueInternally(
  client: Client,
  pki: Pick<Pki, "createCa" | "issue">,
  hosts: readonly string[],
): Promise<KeyPair> {
  const authority = await ensureAuthority(client, pki);
  const request = {
    commonName: hosts[0] ?? "",
    dnsNames: hosts,
    usages: ["server"],
    validDays: certificateDays,
  } as const;
  const { certificatePem, privateKeyPem } = await pki.issue(authority, request);
  return { certificatePem: certificatePem + authority.certificatePem, privateKeyPem };
}

async function ensureAuthority(client: Client, pki: Pick<Pki, "createCa">): Promise<KeyPair> {
  const secret = await readSecret(client, authorityAt);
  const [certificatePem, privateKeyPem] = [textIn(secret, "tls.crt"), textIn(secret, "tls.key")];
  const isThere = certificatePem !== undefined && privateKeyPem !== undefined;
  const pair = isThere ? { certificatePem, privateKeyPem } : await pki.createCa("Wherry internal", authorityDays);
  if (!isThere) {
    const texts = { "tls.crt": pair.certificatePem, "tls.key": pair.privateKeyPem };
    await keepInSecret(client, authorityAt, texts, { type: "kubernetes.io/tls" });
  }
  const data = { "ca.crt": pair.certificatePem };
  await client.create(configMapKind, { metadata: { ...publishedAuthority }, data }).catch((error: unknown) => {
    if (!isAlreadyExists(error)) throw error;
  });
  return pair;
}
