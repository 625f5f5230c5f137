/** Writes issued certificates to their Secrets. */
import type { Client } from "../../client/client.ts";
import type { KeyPair } from "../../env/pki.ts";
import { type Secret, secretKind } from "../../kinds/core/secret.ts";
import type { Observed } from "../../kinds/kind.ts";
import { type CertificateSpec, directoryAnnotation, managedLabel, secretState } from "./certificate_plan.ts";
import { readSecret } from "./secret_data.ts";

const base64 = (text: string) => Buffer.from(text).toString("base64");

/**
 * Stores a certificate and its key in the Secret. Reads the Secret again first, because it may have changed while the
 * certificate was being issued. If a user created the Secret, their certificate and key are kept as previous.crt and
 * previous.key.
 */
export async function storeCertificate(
  client: Client,
  spec: CertificateSpec,
  pair: KeyPair,
  directoryUrl: string,
): Promise<void> {
  const name = { namespace: spec.namespace, name: spec.secretName };
  const secret = await readSecret(client, name);
  const state = secretState(secret, spec, directoryUrl);
  if (state.owner === "other") throw new Error(`Secret ${spec.secretName} ${state.reason}`);
  const data = { "tls.crt": base64(pair.certificatePem), "tls.key": base64(pair.privateKeyPem) };
  const labels = { [managedLabel]: spec.mode };
  if (secret === undefined) {
    const annotations = spec.mode === "auto" ? { annotations: { [directoryAnnotation]: directoryUrl } } : {};
    await client.create(secretKind, { metadata: { ...name, labels, ...annotations }, type: "kubernetes.io/tls", data });
    return;
  }
  const previous =
    state.owner === "user" && state.current !== undefined
      ? { "previous.crt": secret.data?.["tls.crt"], "previous.key": secret.data?.["tls.key"] }
      : {};
  const annotations = { [directoryAnnotation]: spec.mode === "auto" ? directoryUrl : null };
  const { resourceVersion } = secret.metadata;
  await client.patch(secretKind, name, "application/merge-patch+json", {
    metadata: { resourceVersion, labels, annotations },
    data: { ...previous, ...data },
  });
}

/**
 * Adds the ACME directory annotation to a Secret, so that a later change of CA can be detected. Needed for Secrets from
 * versions before 0.2.0, which did not set the annotation.
 */
export async function recordAcmeDirectory(
  client: Client,
  { metadata }: Observed<Secret>,
  directoryUrl: string,
): Promise<void> {
  const { namespace, name, resourceVersion } = metadata;
  await client.patch(secretKind, { namespace, name }, "application/merge-patch+json", {
    metadata: { resourceVersion, annotations: { [directoryAnnotation]: directoryUrl } },
  });
}
