/** This node's WireGuard key. It is generated once, and stored in a file that only its owner can read. */
import { createPrivateKey, createPublicKey, generateKeyPairSync } from "node:crypto";
import { readFile, writeFile } from "node:fs/promises";

/** The PKCS #8 prefix that precedes the 32 bytes of an X25519 key (RFC 8410). */
const pkcs8Prefix = Buffer.from("302e020100300506032b656e04220420", "hex");
const spkiPrefixLength = 12;

/** Reads or generates the private key, in the base64 format of `wg genkey`. */
export async function loadOrCreatePrivateKey(file: string): Promise<string> {
  try {
    return (await readFile(file, "utf8")).trim();
  } catch (error) {
    if (!(error instanceof Error && "code" in error && error.code === "ENOENT")) throw error;
  }
  const { privateKey } = generateKeyPairSync("x25519");
  const key = privateKey.export({ type: "pkcs8", format: "der" }).subarray(-32).toString("base64");
  await writeFile(file, `${key}\n`, { mode: 0o600 });
  return key;
}

/** Derives the public key, like `wg pubkey`. */
export function publicKeyOf(privateKey: string): string {
  const der = Buffer.concat([pkcs8Prefix, Buffer.from(privateKey, "base64")]);
  const keyObject = createPrivateKey({ key: der, format: "der", type: "pkcs8" });
  return createPublicKey(keyObject)
    .export({ type: "spki", format: "der" })
    .subarray(spkiPrefixLength)
    .toString("base64");
}
