/**
 * A second key file for the restic repository, which opens it without a slow key derivation.
 *
 * restic tunes scrypt to half a second and up to 60 MB for every command, and has no option to change that. The cost
 * protects a password that can be guessed. Wherry's password is 256 random bits, so guessing it is no easier than
 * guessing the master key. The format is in restic's design document, under "Keys, Encryption and MAC".
 */
import { createCipheriv, createHash, createHmac, scryptSync } from "node:crypto";

/** The start of the key file's name. As RESTIC_KEY_HINT, it makes restic try this key before its own. */
export const quickKeyPrefix = "0000";

/** Whether the password has the form that `ensurePassword` generates. One that a person has chosen needs scrypt. */
export const isGeneratedPassword = (password: string): boolean => /^[0-9a-f]{64}$/.test(password);

const cost = { N: 16, r: 1, p: 1 };

/**
 * Returns the key file for `masterKey`, which is the output of `restic cat masterkey`. The file depends only on the
 * arguments, so all nodes produce the same one.
 */
export function quickKeyFile(password: string, masterKey: Uint8Array): { name: string; content: Buffer } {
  // Each master key gets its own salt, and so its own encryption key. A nonce is therefore never used for two messages.
  const derive = (purpose: string) => createHmac("sha512", password).update(purpose).update(masterKey).digest();
  const salt = derive("salt");
  const nonce = derive("nonce").subarray(0, 16);
  const keys = scryptSync(password, salt, 64, cost);
  const ciphertext = createCipheriv("aes-256-ctr", keys.subarray(0, 32), nonce).update(masterKey);
  const pad = createCipheriv("aes-128-ecb", keys.subarray(32, 48), null).setAutoPadding(false).update(nonce);
  const data = Buffer.concat([nonce, ciphertext, poly1305(ciphertext, keys.subarray(48), pad)]).toString("base64");
  const fields = JSON.stringify({ kdf: "scrypt", ...cost, salt: salt.toString("base64"), data, username: "wherry" });
  // A file's name must be its SHA-256. The host name is only a comment, so it is varied until the prefix matches.
  for (let attempt = 0; ; attempt++) {
    const text = `${fields.slice(0, -1)},"hostname":"${attempt}"}`;
    const name = createHash("sha256").update(text).digest("hex");
    if (name.startsWith(quickKeyPrefix)) return { name, content: Buffer.from(text) };
  }
}

const littleEndian = (bytes: Uint8Array) => bytes.reduceRight((sum, byte) => (sum << 8n) | BigInt(byte), 0n);

/** RFC 8439, section 2.5. node:crypto offers Poly1305 only together with ChaCha20. */
function poly1305(message: Uint8Array, rBytes: Uint8Array, pad: Uint8Array): Uint8Array {
  const r = littleEndian(rBytes) & 0x0ffffffc0ffffffc0ffffffc0fffffffn;
  let sum = 0n;
  for (let at = 0; at < message.length; at += 16)
    sum = ((sum + littleEndian(Uint8Array.of(...message.subarray(at, at + 16), 1))) * r) % (2n ** 130n - 5n);
  const tag = sum + littleEndian(pad);
  return Uint8Array.from({ length: 16 }, (_, index) => Number((tag >> BigInt(8 * index)) & 0xffn));
}
