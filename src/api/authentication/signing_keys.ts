import { createECDH, createHash, createPrivateKey, createPublicKey, type KeyObject, type webcrypto } from "node:crypto";
import { z } from "zod";
import type { Clock } from "../../env/clock.ts";
import { describeError, type Log } from "../../env/log.ts";
import type { Random } from "../../env/random.ts";
import { type KeyValue, type Store, StoreError, type Watch } from "../../store/store.ts";
import { encryptedValueVersion, type ValueCipher } from "../registry/storage/encryption.ts";
import { InvalidToken } from "./bearer_tokens.ts";
import { type Claims, verifyJwt } from "./jwt.ts";

const dayMs = 86_400_000;
/** How long a key is used for signing. After that, it still verifies tokens as long as it remains in the store. */
const signingPeriodMs = 365 * dayMs;
/**
 * How long a new key is published before it is used for signing, so that external verifiers have time to refresh their
 * cached key sets.
 */
const publicationLeadMs = dayMs;
const retryMs = 500;

/** The path in the store under which the signing keys are saved. */
export const signingKeysStorePath = "/wherry/service-account-keys";
const storeKey = new TextEncoder().encode(signingKeysStorePath);
const jwkField = z.string().max(100);
const StoredKeys = z.object({
  version: z.literal(1),
  /** P-256 private keys as JWKs (RFC 7517), newest first. */
  keys: z
    .array(
      z.object({
        signsFromMs: z.number(),
        key: z.object({ kty: z.literal("EC"), crv: z.literal("P-256"), d: jwkField, x: jwkField, y: jwkField }),
      }),
    )
    .min(1)
    .max(100),
});
type StoredKeys = z.infer<typeof StoredKeys>;

export interface SigningKey {
  /** The SHA-256 of the public key, as in Kubernetes. */
  readonly id: string;
  readonly privateKey: KeyObject;
  readonly publicKey: KeyObject;
  readonly signsFromMs: number;
}

export interface SigningKeysOptions {
  readonly store: Store;
  readonly random: Random;
  readonly clock: Clock;
  readonly log: Log;
  /** If absent, the keys are stored in plain text. */
  readonly cipher?: ValueCipher;
}

/**
 * The keys that sign ServiceAccount tokens. They are kept in the store, so that every server accepts every other
 * server's tokens, even after a restart. A new key is added when the newest is a year old.
 *
 * To discard all keys, delete the store key /wherry/service-account-keys and restart the servers. This invalidates all
 * tokens, and pods get new ones.
 */
export class SigningKeys {
  readonly #options: SigningKeysOptions;
  #loaded: Promise<void> | undefined;
  #keys: readonly SigningKey[] = [];
  #watch: Watch | undefined;
  #stopped = false;

  constructor(options: SigningKeysOptions) {
    this.#options = options;
  }

  /** Resolves when the keys are loaded. On a new cluster, it generates the first key. */
  load(): Promise<void> {
    this.#loaded ??= this.#load();
    return this.#loaded;
  }

  /** The current signing key. Call `load` first. */
  current(): SigningKey {
    const now = this.#options.clock.now();
    // Fall back to the oldest key if the clock was set back.
    const key = this.#keys.find(({ signsFromMs }) => signsFromMs <= now) ?? this.#keys.at(-1);
    if (key === undefined) throw new Error("the ServiceAccount signing keys are not loaded yet");
    return key;
  }

  /** Returns the claims of a token that one of the keys has signed, and that is valid now. Throws InvalidToken. */
  async verify(token: string, leewayMs: number): Promise<Claims> {
    await this.load();
    const badSignature = "the token was not signed by this cluster";
    const findKey = ({ kid }: { readonly kid?: string }) => {
      const key = this.#keys.find(({ id }) => id === kid);
      if (key === undefined) throw new InvalidToken(badSignature);
      return key.publicKey;
    };
    return verifyJwt(token, { findKey, nowMs: this.#options.clock.now(), leewayMs, badSignature });
  }

  /** The public keys for /openid/v1/jwks (RFC 7517). */
  publicJwks(): { readonly keys: readonly webcrypto.JsonWebKey[] } {
    return {
      keys: this.#keys.map(({ id, publicKey }) => ({
        use: "sig",
        kid: id,
        alg: "ES256",
        ...publicKey.export({ format: "jwk" }),
      })),
    };
  }

  stop(): void {
    this.#stopped = true;
    this.#watch?.cancel();
  }

  async #load(): Promise<void> {
    const { store, clock, log } = this.#options;
    while (!this.#stopped)
      try {
        const { kvs, revision } = await store.range({ key: storeKey });
        const [entry] = kvs;
        const stored = entry && this.#parse(entry);
        const [newest] = stored?.keys ?? [];
        const needsNewKey = newest === undefined || newest.signsFromMs + signingPeriodMs < clock.now();
        if (needsNewKey) await this.#addKey(stored, entry?.modRevision ?? 0);
        else if (stored) {
          this.#keys = stored.keys.map(importKey);
          this.#watchKeys(revision);
          return;
        }
      } catch (error) {
        if (!(error instanceof StoreError)) throw error;
        log.debug("cannot read the ServiceAccount signing keys; retrying", { error: describeError(error) });
        await new Promise<void>((resolve) => clock.schedule(retryMs, resolve));
      }
  }

  /**
   * Adds a new signing key. If another server added a key first, the transaction has no effect and `#load` then reads
   * the other server's key.
   */
  async #addKey(stored: StoredKeys | undefined, expectedRevision: number): Promise<void> {
    const { store, clock, random } = this.#options;
    const signsFromMs = clock.now() + (stored === undefined ? 0 : publicationLeadMs);
    const keys: StoredKeys = {
      version: 1,
      keys: [{ signsFromMs, key: generateKey(random) }, ...(stored?.keys ?? [])].slice(0, 100),
    };
    const plaintext = new TextEncoder().encode(JSON.stringify(keys));
    const value = this.#options.cipher?.encrypt(signingKeysStorePath, plaintext) ?? plaintext;
    await store.txn({
      compare: [{ key: storeKey, target: "mod", result: "=", operand: expectedRevision }],
      success: [{ type: "put", key: storeKey, value }],
      failure: [],
    });
  }

  #watchKeys(revision: number): void {
    const { store, clock, log } = this.#options;
    this.#watch = store.watch(
      { key: storeKey, startRevision: revision + 1 },
      {
        events: (_revision, events) => {
          const last = events.at(-1);
          if (last?.type !== "put") return;
          try {
            this.#keys = this.#parse(last.kv).keys.map(importKey);
          } catch (error) {
            log.error("cannot read the updated ServiceAccount signing keys", { error: describeError(error) });
          }
        },
        ended: () => {
          if (this.#stopped) return;
          const logFailure = (error: unknown) =>
            log.error("stopped watching the ServiceAccount signing keys", { error: describeError(error) });
          clock.schedule(retryMs, () => void this.#load().catch(logFailure));
        },
      },
    );
  }

  #parse({ value }: KeyValue): StoredKeys {
    const { cipher } = this.#options;
    // Decrypt outside the `try` block, so that an EncryptionError keeps its own, more specific message.
    const plaintext =
      cipher && value[0] === encryptedValueVersion ? cipher.decrypt(signingKeysStorePath, value) : value;
    try {
      return StoredKeys.parse(JSON.parse(new TextDecoder().decode(plaintext)));
    } catch {
      // Omit the cause, because it may quote key material.
      throw new Error(
        `Cannot read the ServiceAccount signing keys in the store key ${signingKeysStorePath}. Delete that key and restart the server to generate new signing keys`,
      );
    }
  }
}

function importKey({ key, signsFromMs }: StoredKeys["keys"][number]): SigningKey {
  const privateKey = createPrivateKey({ key, format: "jwk" });
  const publicKey = createPublicKey(privateKey);
  const der = publicKey.export({ type: "spki", format: "der" });
  return { id: createHash("sha256").update(der).digest("base64url"), privateKey, publicKey, signsFromMs };
}

/**
 * Generates a P-256 key. Uses the injected random source, so that a simulation generates the same key from the same
 * seed.
 */
function generateKey(random: Random): StoredKeys["keys"][number]["key"] {
  const curve = createECDH("prime256v1");
  const secret = random.bytes(32);
  curve.setPrivateKey(secret);
  // An uncompressed point: the byte 4, then 32 bytes each for x and y.
  const point = curve.getPublicKey();
  const encode = (bytes: Uint8Array) => Buffer.from(bytes).toString("base64url");
  return {
    kty: "EC",
    crv: "P-256",
    d: encode(secret),
    x: encode(point.subarray(1, 33)),
    y: encode(point.subarray(33)),
  };
}
