import type { Client } from "../../client/client.ts";
import { retryOnConflict } from "../../client/retry_on_conflict.ts";
import { rfc3339 } from "../../env/clock.ts";
import type { KeyPair, Pki } from "../../env/pki.ts";
import { isClockBehind, successorDays } from "../../env/wrong_clock.ts";
import { configMapKind } from "../../kinds/core/config_map.ts";
import { secretKind } from "../../kinds/core/secret.ts";
import { ignoreNotFound } from "../../kinds/meta/status_error.ts";
import { type CaDomains, caDomainOf, caDomainsKey, parseCaDomains } from "../../wherry_api/networking/ca_domains.ts";
import { internalCaConfigMap } from "../../wherry_api/networking/tls_annotation.ts";
import { localDomains, missingDomains } from "./ca_constraints.ts";
import { readSecret, secretText } from "./secret_data.ts";

const caSecretRef = { namespace: "kube-system", name: "wherry-internal-authority" };
const caName = "Wherry internal";
const caValidityDays = 3650;
const certificateDays = 90;
const mergePatch = "application/merge-patch+json";

type CaPki = Pick<Pki, "createCa" | "issue" | "inspect">;

interface InternalCa extends KeyPair {
  /** Undefined for a CA from before 0.7.0 or of the owner, which is never changed. */
  readonly constraints: CaDomains | undefined;
}

/**
 * Issues a certificate from the cluster's internal CA. The CA is created on first use and stored in a Secret. Throws
 * CaConstraintError if the CA must not permit a host.
 */
export async function issueFromInternalCa(
  client: Client,
  pki: CaPki,
  hosts: readonly string[],
  nowMs: number,
  replaced?: { readonly notAfterMs: number },
): Promise<KeyPair> {
  const ca = await retryOnConflict(() => ensureCa(client, pki, hosts, nowMs));
  const request = {
    commonName: hosts[0] ?? "",
    dnsNames: hosts,
    usages: ["server"],
    validDays: replaced ? successorDays(certificateDays, replaced.notAfterMs, nowMs) : certificateDays,
  } as const;
  const { certificatePem, privateKeyPem } = await pki.issue(ca, request);
  await retryOnConflict(() => publishCa(client, pki));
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

/** Version 0.6.0 signs a host without extending the constraints, for example after a rollback. */
export async function isOutsideConstraints(client: Client, pki: CaPki, hosts: readonly string[]): Promise<boolean> {
  const permitted = (await readCa(client, pki)).ca?.constraints?.domains;
  return permitted !== undefined && hosts.some((host) => caDomainOf(permitted, host) === undefined);
}

async function readCa(client: Client, pki: CaPki) {
  const secret = await readSecret(client, caSecretRef);
  const certificatePem = secretText(secret, "tls.crt");
  const privateKeyPem = secretText(secret, "tls.key");
  if (certificatePem === undefined || privateKeyPem === undefined) return { secret };
  const stored = parseCaDomains(secretText(secret, caDomainsKey));
  const isConstrained = stored && stored.publicKeySha256 === (await pki.inspect(certificatePem)).publicKeySha256;
  const ca: InternalCa = { certificatePem, privateKeyPem, constraints: isConstrained ? stored : undefined };
  return { secret, ca };
}

/** Creates the CA, or extends its constraints to the hosts. Fails with a conflict if another worker was faster. */
async function ensureCa(client: Client, pki: CaPki, hosts: readonly string[], nowMs: number): Promise<KeyPair> {
  const { secret, ca } = await readCa(client, pki);
  if (ca !== undefined && ca.constraints === undefined) return ca;
  const permitted = ca?.constraints?.domains ?? localDomains.map((domain) => ({ domain }));
  const missing = await missingDomains(permitted, hosts);
  if (ca !== undefined && missing.length === 0) return ca;
  const domains = [...permitted, ...missing.map((domain) => ({ domain, addedAt: ca && rfc3339(nowMs) }))];
  const pair = await pki.createCa(caName, caValidityDays, {
    domains: domains.map(({ domain }) => domain),
    reissues: ca,
  });
  const { publicKeySha256 } = await pki.inspect(pair.certificatePem);
  const data = {
    "tls.crt": btoa(pair.certificatePem),
    "tls.key": btoa(pair.privateKeyPem),
    [caDomainsKey]: btoa(JSON.stringify({ publicKeySha256, domains } satisfies CaDomains)),
  };
  if (secret === undefined)
    await client.create(secretKind, { metadata: { ...caSecretRef }, type: "kubernetes.io/tls", data });
  else await client.patch(secretKind, caSecretRef, mergePatch, { metadata: versionOf(secret), data });
  return pair;
}

/** Reads the Secret after the ConfigMap, so that it never replaces a newer certificate with an older one. */
async function publishCa(client: Client, pki: CaPki): Promise<void> {
  const published = await client.get(configMapKind, internalCaConfigMap).catch(ignoreNotFound);
  const { ca } = await readCa(client, pki);
  const bundle = published?.data?.["ca.crt"] ?? "";
  // A user may have added other CAs to the ConfigMap, for example during a rotation.
  if (ca === undefined || bundle.includes(ca.certificatePem.trim())) return;
  const domains = ca.constraints && JSON.stringify(ca.constraints);
  const data = { "ca.crt": await withCa(pki, bundle, ca), ...(domains && { [caDomainsKey]: domains }) };
  if (published === undefined) await client.create(configMapKind, { metadata: { ...internalCaConfigMap }, data });
  else
    await client.patch(configMapKind, internalCaConfigMap, mergePatch, {
      metadata: versionOf(published),
      data: { [caDomainsKey]: null, ...data },
    });
}

/** Replaces the CA's earlier certificate. If the bundle has none, it is of a deleted or replaced CA, and is dropped. */
async function withCa(pki: CaPki, bundle: string, { certificatePem, constraints }: InternalCa): Promise<string> {
  for (const [pem] of bundle.matchAll(/-----BEGIN CERTIFICATE-----[^-]+-----END CERTIFICATE-----/g)) {
    const info = await pki.inspect(pem).catch(() => undefined);
    if (constraints && info?.publicKeySha256 === constraints.publicKeySha256)
      return bundle.replace(pem, certificatePem.trim());
  }
  return certificatePem;
}

const versionOf = ({ metadata }: { readonly metadata: { readonly resourceVersion: string } }) => ({
  resourceVersion: metadata.resourceVersion,
});
