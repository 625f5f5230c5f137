import { Buffer } from "node:buffer";
import { createHash } from "node:crypto";
import { setImmediate } from "node:timers/promises";

/**
 * The MD5 and SHA schemes of crypt(3). Each scheme takes the salt and round count from `storedHash`, hashes the
 * password, and returns the result in the same format.
 */

export const cryptAlphabet = "./0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz";
/** How many rounds to hash before yielding to the event loop. This is about a millisecond of work. */
const roundsPerTick = 250;

export function digest(algorithm: string, parts: readonly Uint8Array[]): Buffer {
  const hash = createHash(algorithm);
  for (const part of parts) hash.update(part);
  return hash.digest();
}

/** Computes an MD5 crypt hash ("$1$") or Apache's variant ("$apr1$"), which differs only in its prefix. */
export async function md5Crypt(password: Buffer, storedHash: string): Promise<string> {
  const [, id = "", saltText = ""] = storedHash.split("$");
  const salt = Buffer.from(saltText);
  const alternate = digest("md5", [password, salt, password]);
  const parts = [password, Buffer.from(`$${id}$`), salt, Buffer.alloc(password.length, alternate)];
  for (let bits = password.length; bits > 0; bits >>= 1)
    parts.push((bits & 1) === 1 ? Buffer.alloc(1) : password.subarray(0, 1));
  const hash = await stretch("md5", digest("md5", parts), password, salt, 1000);
  const groups = [0, 1, 2, 3, 4].map((at) => [at, at + 6, at === 4 ? 5 : at + 12]);
  return `$${id}$${saltText}$${encode(hash, [...groups, [11]])}`;
}

/** Computes a "$5$" or "$6$" hash, as specified in "Unix crypt using SHA-256 and SHA-512". */
export async function shaCrypt(algorithm: "sha256" | "sha512", password: Buffer, storedHash: string): Promise<string> {
  const [prefix = "", rounds = "5000", saltText = ""] = /^\$.\$(?:rounds=(\d+)\$)?([^$]*)\$/.exec(storedHash) ?? [];
  const salt = Buffer.from(saltText);
  const alternate = digest(algorithm, [password, salt, password]);
  const parts = [password, salt, Buffer.alloc(password.length, alternate)];
  for (let bits = password.length; bits > 0; bits >>= 1) parts.push((bits & 1) === 1 ? alternate : password);
  const initialDigest = digest(algorithm, parts);
  const deriveBytes = (from: Buffer, times: number) =>
    Buffer.alloc(from.length, digest(algorithm, new Array<Buffer>(times).fill(from)));
  const key = deriveBytes(password, password.length);
  const derivedSalt = deriveBytes(salt, 16 + (initialDigest[0] ?? 0));
  const hash = await stretch(algorithm, initialDigest, key, derivedSalt, Math.max(1000, Number(rounds)));
  return `${prefix}${encode(hash, shaByteOrder[algorithm])}`;
}

async function stretch(
  algorithm: string,
  initialDigest: Buffer,
  key: Buffer,
  salt: Buffer,
  rounds: number,
): Promise<Buffer> {
  let hash = initialDigest;
  for (let round = 0; round < rounds; round++) {
    const middle: Buffer[] = [];
    if (round % 3 !== 0) middle.push(salt);
    if (round % 7 !== 0) middle.push(key);
    hash = digest(algorithm, (round & 1) === 1 ? [key, ...middle, hash] : [hash, ...middle, key]);
    if (round % roundsPerTick === 0) await setImmediate();
  }
  return hash;
}

/**
 * Returns the order in which SHA crypt encodes the digest, as groups of three byte indexes. Group `n` is [n, n + count,
 * n + 2 * count], rotated by `n * step` positions.
 */
const rotatedGroups = (count: number, step: number): number[][] =>
  Array.from({ length: count }, (_, n) => [0, 1, 2].map((at) => n + count * ((at + n * step) % 3)));

const shaByteOrder = {
  sha256: [...rotatedGroups(10, 2), [31, 30]],
  sha512: [...rotatedGroups(21, 1), [63]],
};

/**
 * Encodes a hash in crypt's base 64. Each group of bytes is read as a big-endian number, and its digits are written
 * least significant first.
 */
function encode(hash: Buffer, groups: readonly (readonly number[])[]): string {
  let text = "";
  for (const group of groups) {
    const value = group.reduce((sum, at) => (sum << 8) | (hash[at] ?? 0), 0);
    for (let digit = 0; digit <= group.length; digit++) text += cryptAlphabet[(value >> (digit * 6)) & 63];
  }
  return text;
}
