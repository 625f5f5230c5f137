/**
 * The cluster's keys for encryption at rest, in DATA-DIR/pki/encryption.keys (mode 0600, one base64 key per line). The
 * first key encrypts, and every key decrypts. A joining server receives the keys with the cluster's other secrets.
 */

import { EncryptionKeys } from "../../api/cluster_service.ts";
import type { CredentialOptions } from "../../api/credentials.ts";
import { deriveClusterKey, type ValueCipher } from "../../api/registry/storage/encryption.ts";
import type { GroupCall } from "../../cluster/rpc/call_all.ts";
import { describeError, type Log } from "../../env/log.ts";
import { StatusError } from "../../kinds/meta/status_error.ts";
import { adoptEncryptionKeys } from "../rpc/server_operations.ts";

const requestTimeoutMs = 20_000;

const pathOf = (dataDir: string) => `${dataDir}/pki/encryption.keys`;

/** Loads this server's keys. At the first start, every server derives the same initial key from the CA's key. */
export async function loadEncryptionKeys(options: CredentialOptions, caKeyPem: string): Promise<string[]> {
  const path = pathOf(options.dataDir);
  if (!(await options.disk.exists(path))) {
    const keys = [Buffer.from(deriveClusterKey(caKeyPem)).toString("base64")];
    await saveEncryptionKeys(options, keys);
    return keys;
  }
  const lines = new TextDecoder()
    .decode(await options.disk.readFile(path))
    .trim()
    .split("\n");
  const parsed = EncryptionKeys.safeParse(lines);
  // Do not include the file's content in the error, because it is secret.
  if (!parsed.success) throw new Error(`Cannot read ${path}: restore it from a backup, or copy it from another server`);
  return parsed.data;
}

export async function saveEncryptionKeys(
  { disk, dataDir }: Pick<CredentialOptions, "disk" | "dataDir">,
  keys: readonly string[],
): Promise<void> {
  await disk.makeDirectory(`${dataDir}/pki`);
  await disk.writeFileAtomic(pathOf(dataDir), new TextEncoder().encode(`${keys.join("\n")}\n`), { mode: 0o600 });
}

export const decodeKeys = (keys: readonly string[]) => keys.map((key) => new Uint8Array(Buffer.from(key, "base64")));

export interface KeyRingOptions {
  readonly credentials: CredentialOptions;
  readonly cipher: ValueCipher;
  /** Calls all other servers, including those that are down. */
  readonly callServers: GroupCall;
  /** Re-encrypts every value that does not use the newest key. Resolves with the number of values rewritten. */
  readonly reencrypt: () => Promise<number>;
  readonly log: Log;
}

export class KeyRing {
  readonly #options: KeyRingOptions;
  #keys: readonly string[];
  #isRotating = false;

  constructor(options: KeyRingOptions, keys: readonly string[]) {
    this.#options = options;
    this.#keys = keys;
  }

  get keys(): readonly string[] {
    return this.#keys;
  }

  /**
   * Switches to the given keys. They are saved before they are used, so that encrypted values are still readable after
   * a power failure.
   */
  async adopt(keys: readonly string[]): Promise<void> {
    const { credentials, cipher } = this.#options;
    await saveEncryptionKeys(credentials, keys);
    this.#keys = keys;
    cipher.setKeys(decodeKeys(keys));
  }

  /**
   * Replaces all keys with a new one. Every server can decrypt with the new key before any server encrypts with it, and
   * the old keys are dropped only when no value uses them. If the rotation is interrupted, all data stays readable, and
   * the next rotation finishes the work. Returns the number of re-encrypted values.
   */
  async rotate(): Promise<number> {
    if (this.#isRotating)
      throw new StatusError(409, "Conflict", "an encryption key rotation is already in progress", {});
    this.#isRotating = true;
    try {
      const newKey = Buffer.from(this.#options.credentials.random.bytes(32)).toString("base64");
      const oldKeys = this.#keys;
      await this.#distribute([...oldKeys, newKey]);
      await this.#distribute([newKey, ...oldKeys]);
      const rewritten = await this.#options.reencrypt();
      await this.#distribute([newKey]);
      this.#options.log.info("the encryption key was rotated", { rewritten });
      return rewritten;
    } finally {
      this.#isRotating = false;
    }
  }

  async #distribute(keys: readonly string[]): Promise<void> {
    // Wait for every server even if one fails, so that no call of this rotation overlaps with the next rotation.
    const outcomes = await Array.fromAsync(this.#options.callServers(adoptEncryptionKeys, [...keys], requestTimeoutMs));
    for (const outcome of outcomes)
      if (!outcome.ok) throw distributionError(outcome.nodeName, describeError(outcome.error), outcome.error);
    await this.adopt(keys);
  }
}

function distributionError(server: string, reason: string, cause?: unknown): StatusError {
  return new StatusError(
    503,
    "ServiceUnavailable",
    `Cannot rotate the encryption key: every server needs the new key, but sending it to ${server} failed: ${reason}. Try again when that server is back, or remove it from the cluster`,
    {},
    cause,
  );
}
