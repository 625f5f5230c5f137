import { expect, test } from "bun:test";
import { signAdHoc, signatureProblem, withValidSignature } from "./mach_o.ts";

const [textCommand, linkEditCommand, signatureCommand] = [32, 104, 176];
/** It is not a multiple of the page size. */
const codeBytes = 2 * 4096 + 48;

function unsigned(): Buffer {
  const file = Buffer.alloc(codeBytes, "code").fill(0, 0, 192);
  file.writeUInt32LE(0xfeedfacf, 0);
  file.writeUInt32LE(3, 16);
  for (const [at, name, offset] of [
    [textCommand, "__TEXT", 0n],
    [linkEditCommand, "__LINKEDIT", 8192n],
  ] as const) {
    file.writeUInt32LE(0x19, at);
    file.writeUInt32LE(72, at + 4);
    file.write(name, at + 8);
    file.writeBigUInt64LE(offset, at + 40);
  }
  for (const [index, value] of [0x1d, 16, codeBytes].entries()) file.writeUInt32LE(value, signatureCommand + 4 * index);
  return file;
}

const signed = signAdHoc(unsigned(), "wherry");

function edited(edit: (file: Buffer) => unknown): Buffer {
  const file = Buffer.from(signed);
  edit(file);
  return file;
}

test("a change of any byte of the code or of its hashes is caught", () => {
  expect(signatureProblem(signed)).toBeUndefined();
  const positions = [...signed.keys()].filter((at) => at < codeBytes || at >= signed.length - 3 * 32);
  const flipped = (at: number) => edited((file) => file.writeUInt8(file.readUInt8(at) ^ 1, at));
  expect(positions.filter((at) => signatureProblem(flipped(at)) === undefined)).toEqual([]);
  expect(signatureProblem(flipped(codeBytes - 1))).toBe("the hash of page 2 is wrong");
});

test.each([
  ["is followed by other bytes", Buffer.concat([signed, Buffer.alloc(1)]), "but the file at"],
  ["is cut off", signed.subarray(0, -1), "but the file at"],
  ["is larger than its space", edited((file) => file.writeUInt32BE(4096, codeBytes + 4)), "truncated"],
  ["covers only a part", edited((file) => file.writeUInt32BE(4096, codeBytes + 20 + 32)), "covers 4096 of"],
  ["has too few hashes", edited((file) => file.writeUInt32BE(2, codeBytes + 20 + 28)), "2 hashes for 3 pages"],
  ["is outside __LINKEDIT", edited((file) => file.writeBigUInt64LE(48n, linkEditCommand + 48)), "__LINKEDIT"],
])("a signature that %s is caught and replaced", (_, file, problem) => {
  expect(signatureProblem(file)).toContain(problem);
  expect(withValidSignature(file)).toEqual(signed);
});

test("a valid signature is kept, and a file that cannot be signed fails the build", () => {
  const other = signAdHoc(unsigned(), "a.out");
  expect(withValidSignature(other)).toBe(other);
  expect(() => withValidSignature(edited((file) => file.writeUInt32LE(2, 16)))).toThrow("LC_CODE_SIGNATURE");
});
