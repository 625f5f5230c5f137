/**
 * Envelope encryption of stored values. Each server process generates a data key and encrypts ("wraps") it with the
 * cluster key. Every encrypted value is stored together with its wrapped data key. The cluster key is therefore
 * enough to decrypt any value, and the servers need no other shared state.
 *
 * Format: version byte (2), cluster key ID (4 bytes), wrapped data key (60 bytes), value (AES-256-GCM). The object's
 * path in the store (its "store key") is authenticated along with the value, so a value cannot be moved to another
 * path.
 */
import { createCipheriv, createDecipheriv, createHash, hkdfSync } from "node:crypto";
import type { Random } from "../../../env/random.ts";

export const encryptedValueVersion = 2;
const keyLength = 32;
const nonceLength = 12;
const tagLength = 16;
const keyIdLength = 4;
const wrappedKeyLength = nonceLength + keyLength + tagLength;
const headerLength = 1 + keyIdLength;
/**
 * A data key is replaced after it has encrypted this many values. This is well below 2^32, the safe limit for
 * random 96-bit nonces (NIST SP 800-38D, 8.3).
 */
const valuesPerKey = 2 ** 28;
/** The maximum number of unwrapped data keys to cache. There is roughly one data key per server restart. */
const maxCachedKeys = 1000;

const keyWrapContext = new TextEncoder().encode("wherry data key");

/** Derives the initial cluster key from the CA's private key, which all servers have. */
export function deriveClusterKey(caKeyPem: string): Uint8Array {
  return new Uint8Array(hkdfSync("sha256", caKeyPem, "", "wherry encryption at rest 1", keyLength));
}

export class EncryptionError extends Error {
  override readonly name = "EncryptionError";
}

interface ClusterKey {
  /** The key's ID, in hex. */
  readonly id: string;
  readonly key: Uint8Array;
}

export class ValueCipher {
  readonly #random: Random;
  /** The store key prefixes whose values are encrypted. */
  readonly prefixes: readonly string[];
  #clusterKeys: readonly ClusterKey[] = [];
  #dataKey: { readonly key: Uint8Array; readonly wrapped: Uint8Array } | undefined;
  #dataKeyUseCount = 0;
  readonly #dataKeyCache = new Map<string, Uint8Array>();

  /** New values are encrypted with the first key in `keys`. Any of the keys can be used to decrypt. */
  constructor(random: Random, keys: readonly Uint8Array[], prefixes: readonly string[]) {
    this.#random = random;
    this.prefixes = prefixes;
    this.setKeys(keys);
  }

  setKeys(keys: readonly Uint8Array[]): void {
    if (keys.length === 0 || keys.some(({ length }) => length !== keyLength))
      throw new EncryptionError(
        `Cannot encrypt: at least one key is required, and each key must be ${keyLength} bytes long`,
      );
    this.#clusterKeys = keys.map((key) => ({ key, id: keyIdOf(key) }));
    this.#dataKey = undefined;
    this.#dataKeyCache.clear();
  }

  /** Whether values under this store key should be encrypted. */
  shouldEncrypt(storeKey: string): boolean {
    return this.prefixes.some((prefix) => storeKey.startsWith(prefix));
  }

  /** Whether the value is encrypted with the newest cluster key. */
  usesNewestKey(value: Uint8Array): boolean {
    return value[0] === encryptedValueVersion && hex(value.subarray(1, headerLength)) === this.#clusterKeys[0]?.id;
  }

  encrypt(storeKey: string, plaintext: Uint8Array): Uint8Array {
    const [current] = this.#clusterKeys;
    if (!current) throw new EncryptionError("Cannot encrypt: there is no key");
    if (!this.#dataKey || ++this.#dataKeyUseCount > valuesPerKey) {
      const key = this.#random.bytes(keyLength);
      this.#dataKey = { key, wrapped: this.#encrypt(current.key, key, keyWrapContext) };
      this.#dataKeyUseCount = 0;
    }
    const { key, wrapped } = this.#dataKey;
    const encrypted = this.#encrypt(key, plaintext, new TextEncoder().encode(storeKey));
    const value = new Uint8Array(headerLength + wrappedKeyLength + encrypted.length);
    value[0] = encryptedValueVersion;
    value.set(Buffer.from(current.id, "hex"), 1);
    value.set(wrapped, headerLength);
    value.set(encrypted, headerLength + wrappedKeyLength);
    return value;
  }

  /**
   * Decrypts a value. Throws EncryptionError if the cluster key is missing, or if the value is corrupt or belongs to
   * another store key.
   */
  decrypt(storeKey: string, value: Uint8Array): Uint8Array {
    const keyId = hex(value.subarray(1, headerLength));
    const clusterKey = this.#clusterKeys.find((each) => each.id === keyId);
    if (!clusterKey)
      throw new EncryptionError(
        `it is encrypted with the key ${keyId}, which is not in DATA-DIR/pki/encryption.keys: restore that file from a backup, or copy it from another server`,
      );
    const wrapped = value.subarray(headerLength, headerLength + wrappedKeyLength);
    const cacheKey = hex(wrapped);
    let key = this.#dataKeyCache.get(cacheKey);
    if (!key) {
      key = decrypt(clusterKey.key, wrapped, keyWrapContext);
      if (this.#dataKeyCache.size >= maxCachedKeys) this.#dataKeyCache.clear();
      this.#dataKeyCache.set(cacheKey, key);
    }
    return decrypt(key, value.subarray(headerLength + wrappedKeyLength), new TextEncoder().encode(storeKey));
  }

  #encrypt(key: Uint8Array, plaintext: Uint8Array, context: Uint8Array): Uint8Array {
    const nonce = this.#random.bytes(nonceLength);
    const cipher = createCipheriv("aes-256-gcm", key, nonce).setAAD(context);
    return Buffer.concat([nonce, cipher.update(plaintext), cipher.final(), cipher.getAuthTag()]);
  }
}

function decrypt(key: Uint8Array, encrypted: Uint8Array, context: Uint8Array): Uint8Array {
  if (encrypted.length < nonceLength + tagLength) throw new EncryptionError("the encrypted value is truncated");
  const end = encrypted.length - tagLength;
  const decipher = createDecipheriv("aes-256-gcm", key, encrypted.subarray(0, nonceLength));
  decipher.setAAD(context).setAuthTag(encrypted.subarray(end));
  try {
    return new Uint8Array(Buffer.concat([decipher.update(encrypted.subarray(nonceLength, end)), decipher.final()]));
  } catch (cause) {
    throw new EncryptionError("the encrypted value is corrupt, or was copied from another store key", { cause });
  }
}

/** An ID for a key that does not reveal the key. */
function keyIdOf(key: Uint8Array): string {
  return createHash("sha256")
    .update("wherry key name")
    .update(key)
    .digest("hex")
    .slice(0, 2 * keyIdLength);
}

function hex(bytes: Uint8Array): string {
  return Buffer.from(bytes).toString("hex");
}
