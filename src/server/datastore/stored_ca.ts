/** Saves CAs in the cluster's store, which distributes them to all servers. */
import { z } from "zod";
import { createCa } from "../../api/credentials.ts";
import { encryptedValueVersion, type ValueCipher } from "../../api/registry/storage/encryption.ts";
import type { KeyPair, Pki } from "../../env/pki.ts";
import type { Store } from "../../store/store.ts";

const StoredCaSchema = z.object({ certificatePem: z.string(), privateKeyPem: z.string() });

export interface StoredCaSpec {
  /** The store key. */
  readonly key: string;
  readonly commonName: string;
  /** What the CA is used for, in error messages. */
  readonly purpose: string;
}

/**
 * Loads the CA from the store, or creates it. The stored value is encrypted if `cipher` applies to its store key. If
 * two servers create the CA at the same time, both use the CA that was written first.
 */
export async function loadStoredCa(store: Store, pki: Pki, spec: StoredCaSpec, cipher?: ValueCipher): Promise<KeyPair> {
  const key = new TextEncoder().encode(spec.key);
  const existing = (await store.range({ key })).kvs[0];
  if (existing !== undefined) return parse(existing.value, spec, cipher);
  const created = await createCa(pki, spec.commonName);
  const plain = new TextEncoder().encode(JSON.stringify(created));
  const value = cipher?.shouldEncrypt(spec.key) ? cipher.encrypt(spec.key, plain) : plain;
  const { results } = await store.txn({
    compare: [{ key, target: "create", result: "=", operand: 0 }],
    success: [{ type: "put", key, value }],
    failure: [{ type: "range", request: { key } }],
  });
  const [result] = results;
  const storedByOtherServer = result?.type === "range" ? result.kvs[0] : undefined;
  return storedByOtherServer === undefined ? created : parse(storedByOtherServer.value, spec, cipher);
}

function parse(value: Uint8Array, { key, purpose }: StoredCaSpec, cipher: ValueCipher | undefined): KeyPair {
  try {
    const plain = value[0] === encryptedValueVersion && cipher ? cipher.decrypt(key, value) : value;
    return StoredCaSchema.parse(JSON.parse(new TextDecoder().decode(plain)));
  } catch {
    // Omit the cause, because it may quote a secret.
    throw new Error(
      `Cannot read the CA for ${purpose} in the store key ${key}. Delete that key and restart the server to generate a new CA`,
    );
  }
}
