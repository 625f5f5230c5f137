import { Buffer } from "node:buffer";
import { createHash, timingSafeEqual } from "node:crypto";

/** Passwords as files of htpasswd have them. */

/** Whether the password is that of the hash: bcrypt, apr1, MD5's crypt, {SHA} or {SSHA}. Others are nobody's. */
export function fitsHash(password: Buffer, hash: string): boolean | Promise<boolean> {
  const [, magic = "", salt = ""] = /^(\$apr1\$|\$1\$)([^$]{0,8})\$/.exec(hash) ?? [];
  if (magic !== "") return isSame(md5Crypt(password, salt, magic), hash);
  if (/^\$2[aby]\$/.test(hash)) return fitsBcrypt(password, hash);
  if (hash.startsWith("{SHA}")) return isSame(sha1(password).toString("base64"), hash.slice(5));
  if (hash.startsWith("{SSHA}")) {
    const stored = Buffer.from(hash.slice(6), "base64");
    return isSame(sha1(password, stored.subarray(20)).toString("hex"), stored.toString("hex", 0, 20));
  }
  return false;
}

/** In a thread of the runtime's: it takes its time on purpose. Only Bun has it. */
async function fitsBcrypt(password: Buffer, hash: string): Promise<boolean> {
  if (typeof Bun === "undefined" || password.length === 0) return false;
  try {
    return await Bun.password.verify(new Uint8Array(password), hash, "bcrypt");
  } catch {
    return false;
  }
}

const sha1 = (...parts: readonly Uint8Array[]) => digest("sha1", parts);
const md5 = (...parts: readonly Uint8Array[]) => digest("md5", parts);

function digest(name: string, parts: readonly Uint8Array[]): Buffer {
  const hash = createHash(name);
  for (const part of parts) hash.update(part);
  return hash.digest();
}

function isSame(a: string, b: string): boolean {
  const [left, right] = [Buffer.from(a), Buffer.from(b)];
  return left.length === right.length && timingSafeEqual(left, right);
}

const alphabet = "./0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz";
const rounds = 1000;

/** Poul-Henning Kamp's crypt(3), and Apache's variant of it, which differs in `magic` alone. */
function md5Crypt(password: Buffer, saltText: string, magic: string): string {
  const salt = Buffer.from(saltText);
  const inner = md5(password, salt, password);
  const parts: Uint8Array[] = [password, Buffer.from(magic), salt];
  for (let left = password.length; left > 0; left -= 16) parts.push(inner.subarray(0, Math.min(16, left)));
  for (let bits = password.length; bits > 0; bits >>= 1)
    parts.push((bits & 1) === 1 ? Buffer.from([0]) : password.subarray(0, 1));
  let hash = md5(...parts);
  for (let round = 0; round < rounds; round++) {
    const isOdd = (round & 1) === 1;
    const middle: Uint8Array[] = [];
    if (round % 3 !== 0) middle.push(salt);
    if (round % 7 !== 0) middle.push(password);
    hash = isOdd ? md5(password, ...middle, hash) : md5(hash, ...middle, password);
  }
  let text = "";
  const put = (value: number, digits: number) => {
    for (let at = 0; at < digits; at++) text += alphabet[(value >> (at * 6)) & 63];
  };
  const byte = (at: number) => hash[at] ?? 0;
  for (let at = 0; at < 5; at++) put((byte(at) << 16) | (byte(at + 6) << 8) | byte(at === 4 ? 5 : at + 12), 4);
  put(byte(11), 2);
  return `${magic}${saltText}$${text}`;
}
