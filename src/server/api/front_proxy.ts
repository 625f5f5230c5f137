/**
 * The front-proxy client certificate, with which this server authenticates to extension API servers. The certificate
 * has a dedicated CA, which is published in the extension-apiserver-authentication ConfigMap.
 */
import { type CredentialOptions, loadCertificate } from "../../api/credentials.ts";
import type { ValueCipher } from "../../api/registry/storage/encryption.ts";
import type { Client } from "../../client/client.ts";
import type { Env } from "../../env/env.ts";
import type { KeyPair } from "../../env/pki.ts";
import { configMapKind } from "../../kinds/core/config_map.ts";
import { ignoreAlreadyExists, isNotFound } from "../../kinds/meta/status_error.ts";
import type { Store } from "../../store/store.ts";
import { loadStoredCa } from "../datastore/stored_ca.ts";

/** The store key of the front-proxy CA. */
export const frontProxyCaStorePath = "/wherry/front-proxy-authority";
const frontProxyCa = {
  key: frontProxyCaStorePath,
  commonName: "wherry-front-proxy-ca",
  purpose: "extension servers",
};
const commonName = "front-proxy-client";
const configMapRef = { namespace: "kube-system", name: "extension-apiserver-authentication" };

/** How long the certificate is cached before it is checked for renewal. */
const cacheMs = 3_600_000;

/**
 * Returns a function that loads the certificate. The certificate is issued on first use, and renewed before it expires.
 */
export function createFrontProxyCertificateLoader(
  store: Store,
  cipher: ValueCipher,
  { pki, clock, ...credentials }: CredentialOptions & Pick<Env, "pki" | "clock">,
): () => Promise<KeyPair> {
  let cached: { readonly pair: Promise<KeyPair>; readonly expiresAtMs: number } | undefined;
  const load = async () => {
    const ca = await loadStoredCa(store, pki, frontProxyCa, cipher);
    const options = { ...credentials, nowMs: clock.now() };
    return loadCertificate(pki, ca, commonName, { commonName, usages: ["client"] }, options);
  };
  return () => {
    if (cached && clock.monotonicMs() < cached.expiresAtMs) return cached.pair;
    const pair = load();
    cached = { pair, expiresAtMs: clock.monotonicMs() + cacheMs };
    pair.catch(() => {
      cached = undefined;
    });
    return pair;
  };
}

/** Publishes the ConfigMap from which extension servers read the trusted CAs and the names of the identity headers. */
export async function publishFrontProxyConfigMap(
  store: Store,
  cipher: ValueCipher,
  pki: Env["pki"],
  client: Client,
  clientCaPem: string,
) {
  const { certificatePem } = await loadStoredCa(store, pki, frontProxyCa, cipher);
  const data = {
    "client-ca-file": clientCaPem,
    "requestheader-client-ca-file": certificatePem,
    "requestheader-allowed-names": JSON.stringify([commonName]),
    "requestheader-username-headers": '["X-Remote-User"]',
    "requestheader-uid-headers": '["X-Remote-Uid"]',
    "requestheader-group-headers": '["X-Remote-Group"]',
    "requestheader-extra-headers-prefix": '["X-Remote-Extra-"]',
  };
  try {
    const existing = await client.get(configMapKind, configMapRef);
    if (Object.entries(data).every(([key, value]) => existing.data?.[key] === value)) return;
    await client.patch(configMapKind, configMapRef, "application/merge-patch+json", { data });
  } catch (error) {
    if (!isNotFound(error)) throw error;
    await client.create(configMapKind, { metadata: configMapRef, data }).catch(ignoreAlreadyExists);
  }
}
