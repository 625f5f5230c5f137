/**
 * Makes a deploy generate the same random variable values (such as passwords) as its preview, although the preview
 * stores nothing. Both derive the values from a random seed, which is appended to the preview's digest and sent back by
 * the client.
 */
import { sha256 } from "@noble/hashes/sha2.js";
import type { Random } from "../../../env/random.ts";

export function splitDigest(text: string | undefined, random: Random): { digest: string | undefined; seed: string } {
  const [digest, seed = ""] = text?.split(".") ?? [];
  return { digest, seed: /^[0-9a-f]{64}$/.test(seed) ? seed : random.bytes(32).toHex() };
}

export const joinDigest = (digest: string, seed: string): string => `${digest}.${seed}`;

/** Returns a deterministic random generator, based on SHA-256 in counter mode. */
export function seededRandom(seed: string): Random {
  let counter = 0;
  const bytes = (length: number) => {
    const blocks = Array.from({ length: Math.ceil(length / 32) }, () => sha256(Buffer.from(`${seed}:${counter++}`)));
    return new Uint8Array(Buffer.concat(blocks).subarray(0, length));
  };
  return { bytes, fraction: () => Buffer.from(bytes(4)).readUInt32BE() / 2 ** 32 };
}
