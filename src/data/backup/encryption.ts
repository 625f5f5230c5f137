/**
 * Backups are compressed with gzip and encrypted in the age format (age-encryption.org/v1), so `age -d FILE | tar xz`
 * also extracts them. The age library is loaded on first use.
 */
import { bodyChunks } from "../../env/http.ts";
import { describeError } from "../../env/log.ts";
import { BackupError } from "./backup_error.ts";

/** The passphrase or the public keys to encrypt a backup with. */
export type Encryption =
  | {
      readonly passphrase: string;
      /**
       * The scrypt cost, as a power of two. The default of 18 needs one second and 256 MiB of memory. Lowering the
       * value by 1 halves both.
       */
      readonly workFactor?: number | undefined;
    }
  /** age public keys ("age1..."). The secret key of any one recipient decrypts the backup. */
  | { readonly recipients: readonly string[] };

/**
 * A lower scrypt cost, which needs 0.1 s and 32 MiB of memory. It is used on small hosts, and for backups that a
 * running server encrypts, so that the server is not slowed down.
 */
export const lowScryptWorkFactor = 15;

/** Returns a schedule's key with the cost at which a server can use it. */
export const withLowWorkFactor = (key: Encryption): Encryption =>
  "passphrase" in key ? { ...key, workFactor: key.workFactor ?? lowScryptWorkFactor } : key;

/** The passphrase or the secret keys to decrypt a backup with. */
export type Decryption = { readonly passphrase: string } | { readonly identities: readonly string[] };

/** The passphrase or secret key is malformed, or does not match the backup. */
export class WrongKeyError extends BackupError {}

/** Returns the secret keys in an identity file written by age-keygen. */
export function identitiesIn(text: string): string[] {
  const lines = text.split("\n").map((line) => line.trim());
  return lines.filter((line) => line !== "" && !line.startsWith("#"));
}

/** Compresses and encrypts a stream. Throws BackupError if a recipient is invalid. */
export async function encryptBackup(
  plaintext: AsyncIterable<Uint8Array>,
  encryption: Encryption,
): Promise<AsyncIterable<Uint8Array>> {
  const { Encrypter } = await import("age-encryption");
  const encrypter = new Encrypter();
  if ("passphrase" in encryption) {
    encrypter.setPassphrase(encryption.passphrase);
    if (encryption.workFactor !== undefined) encrypter.setScryptWorkFactor(encryption.workFactor);
  } else
    for (const recipient of encryption.recipients)
      try {
        encrypter.addRecipient(recipient);
      } catch (cause) {
        throw new BackupError(
          `"${recipient}" is not an age recipient. Use the public key that age-keygen prints, which starts with age1 (the secret key, AGE-SECRET-KEY-1..., is for decryption)`,
          { cause },
        );
      }
  return bodyChunks(await encrypter.encrypt(streamOf(plaintext).pipeThrough(new CompressionStream("gzip"))));
}

/**
 * Decrypts and decompresses a backup. Throws BackupError if the input is not an age file, the key is wrong, or the
 * content is damaged. Damage may be detected only while the returned stream is read.
 */
export async function decryptBackup(
  backupName: string,
  content: AsyncIterable<Uint8Array>,
  decryption: Decryption,
): Promise<AsyncIterable<Uint8Array>> {
  const { Decrypter } = await import("age-encryption");
  const decrypter = new Decrypter();
  if ("passphrase" in decryption) decrypter.addPassphrase(decryption.passphrase);
  else
    for (const identity of decryption.identities)
      try {
        decrypter.addIdentity(identity);
      } catch (cause) {
        // The message omits the identity, because it is secret.
        throw new WrongKeyError(
          "the identity is not an age secret key: use the file that age-keygen writes, in which the key starts with AGE-SECRET-KEY-",
          {
            cause,
          },
        );
      }
  let plaintext: ReadableStream<Uint8Array>;
  try {
    plaintext = await decrypter.decrypt(streamOf(content));
  } catch (cause) {
    throw decryptionError(backupName, decryption, describeError(cause));
  }
  return readOrThrowIfDamaged(backupName, streamOf(bodyChunks(plaintext)).pipeThrough(new DecompressionStream("gzip")));
}

function decryptionError(backupName: string, decryption: Decryption, reason: string): BackupError {
  if (!reason.includes("no identity matched"))
    return new BackupError(
      `${backupName} cannot be decrypted: it is not an encrypted backup, or its header is damaged (${reason})`,
    );
  return new WrongKeyError(
    "passphrase" in decryption
      ? `${backupName} cannot be decrypted: it was encrypted with another passphrase, or for an age key (in that case, use --identity FILE)`
      : `${backupName} cannot be decrypted: it was encrypted for another age key, or with a passphrase`,
  );
}

async function* readOrThrowIfDamaged(
  backupName: string,
  plaintext: ReadableStream<Uint8Array>,
): AsyncGenerator<Uint8Array> {
  try {
    yield* bodyChunks(plaintext);
  } catch (cause) {
    throw new BackupError(
      `${backupName} is damaged or truncated: use another copy of the backup (${describeError(cause)})`,
    );
  }
}

function streamOf(content: AsyncIterable<Uint8Array>): ReadableStream<Uint8Array<ArrayBuffer>> {
  const source = content[Symbol.asyncIterator]();
  return new ReadableStream<Uint8Array<ArrayBuffer>>({
    async pull(controller) {
      const { done, value } = await source.next();
      if (done === true) controller.close();
      else controller.enqueue(new Uint8Array(value));
    },
    async cancel() {
      await source.return?.();
    },
  });
}
