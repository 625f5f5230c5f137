/** The Ed25519 key with which the servers prove to the relay that they belong to its cluster. */
import { createPrivateKey, createPublicKey } from "node:crypto";
import type { Client } from "../../client/client.ts";
import { retryOnConflict } from "../../client/retry_on_conflict.ts";
import type { Random } from "../../env/random.ts";
import { type Secret, secretKind } from "../../kinds/core/secret.ts";
import type { Observed } from "../../kinds/kind.ts";
import { ignoreNotFound } from "../../kinds/meta/status_error.ts";

export const relayKeySecret = { namespace: "kube-system", name: "wherry-relay-key" } as const;
const dataKey = "cluster.key";

/** What precedes the 32-byte seed in the PKCS #8 form of an Ed25519 key (RFC 8410). */
const pkcs8Prefix = "302e020100300506032b657004220420";

/** The key in PEM. */
export function privateKeyIn(secret: Observed<Secret> | undefined): string | undefined {
  const encoded = secret?.data?.[dataKey];
  return encoded === undefined ? undefined : atob(encoded);
}

const publicKeyOf = (pem: string) => createPublicKey(pem).export({ type: "spki", format: "der" }).toString("base64");

/** The base64 of the key's SubjectPublicKeyInfo. */
export async function findClusterKey(client: Client): Promise<string | undefined> {
  const pem = privateKeyIn(await client.get(secretKind, relayKeySecret).catch(ignoreNotFound));
  return pem && publicKeyOf(pem);
}

export function ensureClusterKey(client: Client, random: Random): Promise<string> {
  return retryOnConflict(async () => {
    const existing = await findClusterKey(client);
    if (existing !== undefined) return existing;
    const key = Buffer.from(`${pkcs8Prefix}${random.bytes(32).toHex()}`, "hex");
    const pem = String(
      createPrivateKey({ key, type: "pkcs8", format: "der" }).export({ type: "pkcs8", format: "pem" }),
    );
    await client.create(secretKind, { metadata: { ...relayKeySecret }, data: { [dataKey]: btoa(pem) } });
    return publicKeyOf(pem);
  });
}

export async function deleteClusterKey(client: Client): Promise<void> {
  await client.delete(secretKind, relayKeySecret).catch(ignoreNotFound);
}
