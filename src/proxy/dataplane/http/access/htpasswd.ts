import { Buffer, isUtf8 } from "node:buffer";
import { timingSafeEqual } from "node:crypto";
import { detectHashScheme } from "../../../../ingress/htpasswd_file.ts";
import { desCrypt } from "./des_crypt.ts";
import { digest, md5Crypt, shaCrypt } from "./digest_crypt.ts";

/**
 * The maximum password length. A limit is needed because the MD5 and SHA schemes get slower as the password grows. The
 * htpasswd tool itself accepts only 255 bytes.
 */
const maxPasswordBytes = 1024;
/**
 * bcrypt uses only this many bytes of a password. `matchesBcrypt` truncates longer passwords itself, because Bun would
 * pre-hash them instead.
 */
const maxBcryptPasswordBytes = 72;

/** Whether a password matches an htpasswd hash. The slow schemes do not block the event loop. */
export async function matchesHash(password: Buffer, hash: string): Promise<boolean> {
  if (password.length > maxPasswordBytes || password.includes(0)) return false;
  const scheme = detectHashScheme(hash);
  switch (scheme) {
    case "bcrypt":
      return matchesBcrypt(password, hash);
    case "md5":
      return constantTimeEqual(await md5Crypt(password, hash), hash);
    case "sha256":
    case "sha512":
      return constantTimeEqual(await shaCrypt(scheme, password, hash), hash);
    case "des":
      return constantTimeEqual(desCrypt(password, hash.slice(0, 2)), hash);
    case "sha1":
    case "saltedSha1": {
      const stored = Buffer.from(hash.slice(hash.indexOf("}") + 1), "base64");
      return constantTimeEqual(digest("sha1", [password, stored.subarray(20)]), stored.subarray(0, 20));
    }
    case "plain":
      return constantTimeEqual(password, hash.slice("{PLAIN}".length));
    default:
      return false;
  }
}

async function matchesBcrypt(password: Buffer, hash: string): Promise<boolean> {
  // Prefer Bun's implementation, because it runs on another thread. It rejects an empty password, so that case uses the
  // portable implementation.
  if (typeof Bun !== "undefined" && password.length > 0)
    return Bun.password.verify(new Uint8Array(password.subarray(0, maxBcryptPasswordBytes)), hash, "bcrypt");
  return matchesPortableBcrypt(password, hash);
}

/**
 * Verifies a bcrypt hash in pure JavaScript, for Deno. The library takes a string, so a password that is not valid
 * UTF-8 never matches.
 */
export async function matchesPortableBcrypt(password: Buffer, hash: string): Promise<boolean> {
  const { compare } = await import("bcryptjs");
  return isUtf8(password) && compare(password.toString(), hash);
}

/** Compares two values in constant time. Hashes them first, so that the timing does not reveal their length either. */
function constantTimeEqual(a: string | Buffer, b: string | Buffer): boolean {
  const digestOf = (value: string | Buffer) =>
    digest("sha256", [typeof value === "string" ? Buffer.from(value) : value]);
  return timingSafeEqual(digestOf(a), digestOf(b));
}
