import { cryptAlphabet } from "./digest_crypt.ts";

/**
 * Implements traditional DES crypt(3), the hash format of `htpasswd -d` and `openssl passwd -crypt`. The tables come
 * from FIPS 46-3.
 */

type Bits = readonly number[];

const parseBitPositions = (text: string): number[] => text.split(" ").map((position) => Number(position) - 1);
const permutedChoice1 = parseBitPositions(
  "57 49 41 33 25 17 9 1 58 50 42 34 26 18 10 2 59 51 43 35 27 19 11 3 60 52 44 36 " +
    "63 55 47 39 31 23 15 7 62 54 46 38 30 22 14 6 61 53 45 37 29 21 13 5 28 20 12 4",
);
const permutedChoice2 = parseBitPositions(
  "14 17 11 24 1 5 3 28 15 6 21 10 23 19 12 4 26 8 16 7 27 20 13 2 " +
    "41 52 31 37 47 55 30 40 51 45 33 48 44 49 39 56 34 53 46 42 50 36 29 32",
);
const permutation = parseBitPositions(
  "16 7 20 21 29 12 28 17 1 15 23 26 5 18 31 10 2 8 24 14 32 27 3 9 19 13 30 6 22 11 4 25",
);
const finalPermutation = [40, 39, 38, 37, 36, 35, 34, 33].flatMap((first) =>
  [0, -32, 8, -24, 16, -16, 24, -8].map((offset) => first + offset - 1),
);
const keyShifts = [1, 1, 2, 2, 2, 2, 2, 2, 1, 2, 2, 2, 2, 2, 2, 1];
/** The eight S-boxes. Each string holds one box: four rows of 16 hexadecimal digits. */
const sBoxes = [
  "e4d12fb83a6c59070f74e2d1a6cb953841e8d62bfc973a50fc8249175b3ea06d",
  "f18e6b34972dc05a3d47f28ec01a69b50e7ba4d158c6932fd8a13f42b67c05e9",
  "a09e63f51dc7b428d709346a285ecbf1d6498f30b12c5ae71ad069874fe3b52c",
  "7de3069a1285bc4fd8b56f03472c1ae9a690cb7df13e52843f06a1d8945bc72e",
  "2c417ab6853fd0e9eb2c47d150fa3986421bad78f9c5630eb8c71e2d6f09a453",
  "c1af92680d34e75baf427c9561de0b389ef528c3704a1db6432c95fabe17608d",
  "4b2ef08d3c975a61d0b7491ae35c2f8614bdc37eaf6805926bd814a7950fe23c",
  "d2846fb1a93e50c71fd8a374c56b0e927b419ce206adf35821e74a8dfc90356b",
].map((digits) => [...digits].map((digit) => Number.parseInt(digit, 16)));

const permute = (bits: Bits, positions: Bits): number[] => positions.map((at) => bits[at] ?? 0);
const bitsToNumber = (bits: Bits): number => bits.reduce((value, bit) => (value << 1) | bit, 0);

/** Encrypts a block of zeros 25 times with the first 8 bytes of the password as the key. */
export function desCrypt(password: Uint8Array, salt: string): string {
  const keys = roundKeys(password);
  const expansion = saltedExpansion(salt);
  let left: Bits = new Array<number>(32).fill(0);
  let right = left;
  for (let pass = 0; pass < 25; pass++) {
    for (const key of keys) {
      const mixed = feistel(permute(right, expansion), key);
      [left, right] = [right, left.map((bit, at) => bit ^ (mixed[at] ?? 0))];
    }
    [left, right] = [right, left];
  }
  const block = [...permute([...left, ...right], finalPermutation), 0, 0];
  let text = salt;
  for (let at = 0; at < block.length; at += 6) text += cryptAlphabet[bitsToNumber(block.slice(at, at + 6))];
  return text;
}

function roundKeys(password: Uint8Array): Bits[] {
  const key = Array.from({ length: 64 }, (_, at) => (((password[at >> 3] ?? 0) << 1) >> (7 - (at & 7))) & 1);
  const halves = permute(key, permutedChoice1);
  let shift = 0;
  return keyShifts.map((step) => {
    shift += step;
    return permutedChoice2.map((at) => halves[(at < 28 ? 0 : 28) + ((at + shift) % 28)] ?? 0);
  });
}

/** Returns the DES expansion table, modified by the 12-bit salt: each set bit swaps two of the table's outputs. */
function saltedExpansion(salt: string): Bits {
  const bits = cryptAlphabet.indexOf(salt.charAt(0)) | (cryptAlphabet.indexOf(salt.charAt(1)) << 6);
  return Array.from({ length: 48 }, (_, output) => {
    const at = ((bits >> (output % 24)) & 1) === 1 ? (output + 24) % 48 : output;
    return (Math.floor(at / 6) * 4 + (at % 6) + 31) % 32;
  });
}

function feistel(expanded: Bits, key: Bits): Bits {
  const substituted: number[] = [];
  for (const [index, box] of sBoxes.entries()) {
    let input = 0;
    for (let at = index * 6; at < index * 6 + 6; at++) input = (input << 1) | ((expanded[at] ?? 0) ^ (key[at] ?? 0));
    const output = box[(input & 32) | ((input & 1) << 4) | ((input >> 1) & 15)] ?? 0;
    substituted.push(output >> 3, (output >> 2) & 1, (output >> 1) & 1, output & 1);
  }
  return permute(substituted, permutation);
}
