import { expect, test } from "bun:test";
import { lowerWorkFactorOnSmallHost } from "./keys.ts";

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
