/** Encrypts the files beside the repository with its password: a nonce, the data in AES-256-GCM, and the tag. */
import { createCipheriv, createDecipheriv, createHmac } from "node:crypto";

const nonceBytes = 12;
const tagBytes = 16;

export const hmac = (password: string, message: string | Uint8Array): Buffer =>
  createHmac("sha256", password).update(message).digest();

/** The key depends on `purpose`, so the result is valid only as the file that it was written for. */
export function encrypt(password: string, purpose: string, plaintext: Uint8Array): Buffer {
  // The nonce is derived from the plaintext, so that it is never reused for a different plaintext.
  const nonce = hmac(password, plaintext).subarray(0, nonceBytes);
  const cipher = createCipheriv("aes-256-gcm", hmac(password, purpose), nonce);
  return Buffer.concat([nonce, cipher.update(plaintext), cipher.final(), cipher.getAuthTag()]);
}

/** Throws if the data is damaged, or was encrypted for another purpose. */
export function decrypt(password: string, purpose: string, data: Buffer): Buffer {
  const decipher = createDecipheriv("aes-256-gcm", hmac(password, purpose), data.subarray(0, nonceBytes));
  decipher.setAuthTag(data.subarray(-tagBytes));
  return Buffer.concat([decipher.update(data.subarray(nonceBytes, -tagBytes)), decipher.final()]);
}
