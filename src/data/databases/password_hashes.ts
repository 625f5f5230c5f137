/** The forms in which PostgreSQL and MariaDB store a password. A statement with one shows no password to a log. */
import { createHash, createHmac, pbkdf2 } from "node:crypto";
import { promisify } from "node:util";

const defaultIterations = 4096;
/** The database's owner chooses the number, and the server computes it. */
const maxIterations = 100_000;

/** RFC 5802. */
export async function scramVerifier(password: string, salt: Uint8Array, iterations = defaultIterations) {
  const salted = await promisify(pbkdf2)(password.normalize("NFKC"), salt, iterations, 32, "sha256");
  const keyOf = (name: string) => createHmac("sha256", salted).update(name).digest();
  const storedKey = createHash("sha256").update(keyOf("Client Key")).digest("base64");
  const serverKey = keyOf("Server Key").toString("base64");
  return `SCRAM-SHA-256$${iterations}:${Buffer.from(salt).toString("base64")}$${storedKey}:${serverKey}`;
}

export const md5Verifier = (password: string, user: string) =>
  `md5${createHash("md5").update(`${password}${user}`).digest("hex")}`;

/** The hash of the plugin mysql_native_password. */
export function nativeHash(password: string): string {
  const once = createHash("sha1").update(password).digest();
  return `*${createHash("sha1").update(once).digest("hex").toUpperCase()}`;
}

export async function isHashOf(hash: string, password: string, user: string): Promise<boolean> {
  const [, iterations, salt] = /^SCRAM-SHA-256\$([1-9]\d*):([^$]+)\$/.exec(hash) ?? [];
  if (salt === undefined) return hash === md5Verifier(password, user) || hash === nativeHash(password);
  if (Number(iterations) > maxIterations) return false;
  return hash === (await scramVerifier(password, Buffer.from(salt, "base64"), Number(iterations)));
}
