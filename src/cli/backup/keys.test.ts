import { expect, test } from "bun:test";
import { lowerWorkFactorOnSmallHost, readDecryptionKey, readEncryptionKey } from "./keys.ts";

test("lowers the scrypt work factor only if a passphrase is used and the host has little memory", async () => {
  const passphrase = { passphrase: "correct horse" };
  const key = { recipients: ["age1example"] };
  const warnings: string[] = [];
  const warn = async (line: string) => void warnings.push(line);
  expect(await lowerWorkFactorOnSmallHost(passphrase, 4e9, warn)).toEqual(passphrase);
  expect(await lowerWorkFactorOnSmallHost(passphrase, undefined, warn)).toEqual(passphrase);
  expect(await lowerWorkFactorOnSmallHost(key, 1e9, warn)).toEqual(key);
  expect(warnings).toEqual([]);
  expect(await lowerWorkFactorOnSmallHost(passphrase, 1e9, warn)).toEqual({ ...passphrase, workFactor: 15 });
  expect(warnings).toEqual([expect.stringContaining("lighter key derivation")]);
});

test.each([
  ["UTF-16", Buffer.from("\uFEFFcorrect horse\r\n", "utf16le")],
  ["UTF-16 without a mark", Buffer.from("correct horse", "utf16le")],
  ["big-endian UTF-16", Buffer.from("\uFEFFcorrect horse", "utf16le").swap16()],
])("a passphrase file in %s makes no new backup, and still opens an earlier one", async (_, bytes) => {
  const cli = { env: { workingDirectory: "/", disk: { readFile: async () => bytes } } } as never;
  const flags = { passphraseFile: "words.txt" };
  await expect(readEncryptionKey(cli, flags)).rejects.toThrow("words.txt is UTF-16 or binary");
  expect(await readDecryptionKey(cli, flags, "s3://bucket")).toEqual({ passphrase: new TextDecoder().decode(bytes) });
});
