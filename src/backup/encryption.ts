/**
 * Backups are compressed with gzip and encrypted in the age format (age-encryption.org/v1), so `age -d FILE | tar xz`
 * also extracts them. The library is loaded on first use.
 */
import { describeError } from "../env/log.ts";
import { BackupError } from "./backup_error.ts";

/** Whom a backup is sealed for. */
export type Encryption =
  | {
      readonly passphrase: string;
      /** Of scrypt, as a power of two: 18 takes a second and 256 MiB of memory, each less half of that. Default 18. */
      readonly workFactor?: number;
    }
  /** "age1...": who has the key of one of them opens it. */
  | { readonly recipients: readonly string[] };

/** For servers, which have other work to do, and for small hosts: scrypt takes a tenth of a second and 32 MiB. */
export const lightWorkFactor = 15;

/** What opens it again. */
export type Decryption = { readonly passphrase: string } | { readonly identities: readonly string[] };

/** The passphrase or key is not the one that the backup was encrypted with, or is malformed. */
export class WrongKeyError extends BackupError {}

/** The keys in the text of an identity file, as age-keygen writes it. */
export function identitiesIn(text: string): string[] {
  const lines = text.split("\n").map((line) => line.trim());
  return lines.filter((line) => line !== "" && !line.startsWith("#"));
}

/** Throws BackupError for what cannot be sealed for. */
export async function encryptBackup(
  plain: AsyncIterable<Uint8Array>,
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
  return chunks(await encrypter.encrypt(streamOf(plain).pipeThrough(new CompressionStream("gzip"))));
}

/** Rejects with BackupError when it is not sealed, was sealed for others, or is damaged; the latter may come while it is read. */
export async function decryptBackup(
  name: string,
  content: AsyncIterable<Uint8Array>,
  opening: Decryption,
): Promise<AsyncIterable<Uint8Array>> {
  const { Decrypter } = await import("age-encryption");
  const decrypter = new Decrypter();
  if ("passphrase" in opening) decrypter.addPassphrase(opening.passphrase);
  else
    for (const identity of opening.identities)
      try {
        decrypter.addIdentity(identity);
      } catch (cause) {
        // Not with what it says: it is secret.
        throw new WrongKeyError(
          "the identity is not an age secret key: use the file that age-keygen writes, in which the key starts with AGE-SECRET-KEY-",
          {
            cause,
          },
        );
      }
  let plain: ReadableStream<Uint8Array>;
  try {
    plain = await decrypter.decrypt(streamOf(content));
  } catch (cause) {
    throw whyNot(name, opening, describeError(cause));
  }
  return readWhole(name, streamOf(chunks(plain)).pipeThrough(new DecompressionStream("gzip")));
}

function whyNot(name: string, opening: Decryption, why: string): BackupError {
  if (!why.includes("no identity matched"))
    return new BackupError(
      `${name} cannot be decrypted: it is not an encrypted backup, or its header is damaged (${why})`,
    );
  return new WrongKeyError(
    "passphrase" in opening
      ? `${name} cannot be decrypted: it was encrypted with another passphrase, or for an age key (in that case, use --identity FILE)`
      : `${name} cannot be decrypted: it was encrypted for another age key, or with a passphrase`,
  );
}

async function* readWhole(name: string, plain: ReadableStream<Uint8Array>): AsyncGenerator<Uint8Array> {
  try {
    yield* chunks(plain);
  } catch (cause) {
    throw new BackupError(`${name} is damaged or truncated: use another copy of the backup (${describeError(cause)})`);
  }
}

async function* chunks(stream: ReadableStream<Uint8Array>): AsyncGenerator<Uint8Array> {
  const reader = stream.getReader();
  try {
    for (;;) {
      const { done, value } = await reader.read();
      if (done) return;
      yield value;
    }
  } finally {
    await reader.cancel().catch(() => undefined);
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
