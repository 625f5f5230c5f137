/**
 * Makes a deploy generate the same random values (such as passwords) as its preview did, even though the preview stores
 * nothing. The preview derives its values from a random seed, and appends that seed to the digest that it returns. The
 * client sends the digest back with the deploy request, so the deploy can use the same seed.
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
