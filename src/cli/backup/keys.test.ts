import { expect, test } from "bun:test";
import { withinMemory } from "./keys.ts";

test("uses the lighter key derivation only for a passphrase on a small host", async () => {
  const [passphrase, key] = [{ passphrase: "correct horse" }, { recipients: ["age1example"] }];
  const warnings: string[] = [];
  const warn = async (line: string) => void warnings.push(line);
  expect(await withinMemory(passphrase, 4e9, warn)).toEqual(passphrase);
  expect(await withinMemory(passphrase, undefined, warn)).toEqual(passphrase);
  expect(await withinMemory(key, 1e9, warn)).toEqual(key);
  expect(warnings).toEqual([]);
  expect(await withinMemory(passphrase, 1e9, warn)).toEqual({ ...passphrase, workFactor: 15 });
  expect(warnings).toEqual([expect.stringContaining("lighter key derivation")]);
});
