/**
 * The cluster's keys for encryption at rest, in DATA-DIR/pki/encryption.keys (mode 0600, one base64 key per line). The
 * first key encrypts, and every key decrypts. A joining server receives them with the cluster's other secrets.
 */

import { EncryptionKeys } from "../../api/cluster_service.ts";
import type { CredentialOptions } from "../../api/credentials.ts";
import { derivedKey, type ValueCipher } from "../../api/registry/storage/encryption.ts";
import { describeError, type Log } from "../../env/log.ts";
import { StatusError } from "../../kinds/meta/status_error.ts";
import type { GroupCall } from "../../rpc/call_all.ts";
import { adoptEncryptionKeys } from "../rpc/server_operations.ts";

const requestTimeoutMs = 20_000;

const pathOf = (dataDir: string) => `${dataDir}/pki/encryption.keys`;

/** The keys of this server; at the first start the one that every server derives from the cluster's authority. */
export async function loadEncryptionKeys(options: CredentialOptions, caKeyPem: string): Promise<string[]> {
  const path = pathOf(options.dataDir);
  if (!(await options.disk.exists(path))) {
    const keys = [Buffer.from(derivedKey(caKeyPem)).toString("base64")];
    await saveEncryptionKeys(options, keys);
    return keys;
  }
  const lines = new TextDecoder()
    .decode(await options.disk.readFile(path))
    .trim()
    .split("\n");
  const parsed = EncryptionKeys.safeParse(lines);
  // Not with what is in it: it is secret.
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

export const keyBytes = (keys: readonly string[]) => keys.map((key) => new Uint8Array(Buffer.from(key, "base64")));

export interface KeyRingOptions {
  readonly credentials: CredentialOptions;
  readonly cipher: ValueCipher;
  /** Calls all other servers, including those that are down. */
  readonly callServers: GroupCall;
  /** Writes anew what is not sealed by the newest key; resolves with how many values that were. */
  readonly reseal: () => Promise<number>;
  readonly log: Log;
}

export class KeyRing {
  readonly #options: KeyRingOptions;
  #keys: readonly string[];
  #rotating = false;

  constructor(options: KeyRingOptions, keys: readonly string[]) {
    this.#options = options;
    this.#keys = keys;
  }

  get keys(): readonly string[] {
    return this.#keys;
  }

  /** On disk first: what is sealed by a key must be readable after a power cut. */
  async adopt(keys: readonly string[]): Promise<void> {
    const { credentials, cipher } = this.#options;
    await saveEncryptionKeys(credentials, keys);
    this.#keys = keys;
    cipher.setKeys(keyBytes(keys));
  }

  /**
   * A new key in the place of all others. Every server can read by it before any writes by it, and the old ones go when nothing is sealed by
   * them any more. Interrupted anywhere, all stays readable, and another rotation finishes it.
   */
  async rotate(): Promise<number> {
    if (this.#rotating) throw new StatusError(409, "Conflict", "an encryption key rotation is already in progress", {});
    this.#rotating = true;
    try {
      const added = Buffer.from(this.#options.credentials.random.bytes(32)).toString("base64");
      const old = this.#keys;
      await this.#everywhere([...old, added]);
      await this.#everywhere([added, ...old]);
      const rewritten = await this.#options.reseal();
      await this.#everywhere([added]);
      this.#options.log.info("the encryption key was rotated", { rewritten });
      return rewritten;
    } finally {
      this.#rotating = false;
    }
  }

  async #everywhere(keys: readonly string[]): Promise<void> {
    // Wait for all of them, so that no call of this rotation overlaps with the next one.
    const outcomes = await Array.fromAsync(this.#options.callServers(adoptEncryptionKeys, [...keys], requestTimeoutMs));
    for (const outcome of outcomes)
      if (!outcome.ok) throw notEverywhere(outcome.nodeName, describeError(outcome.error), outcome.error);
    await this.adopt(keys);
  }
}

function notEverywhere(server: string, why: string, cause?: unknown): StatusError {
  return new StatusError(
    503,
    "ServiceUnavailable",
    `Cannot rotate the encryption key: every server needs the new key, but sending it to ${server} failed: ${why}. Try again when that server is back, or remove it from the cluster`,
    {},
    cause,
  );
}
