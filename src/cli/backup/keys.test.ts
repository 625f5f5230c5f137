import { expect, test } from "bun:test";
import { withinMemory } from "./keys.ts";

test("only a passphrase on a small host gets the lighter key derivation", () => {
  const [passphrase, key] = [{ passphrase: "correct horse" }, { recipients: ["age1example"] }];
  expect(withinMemory(passphrase, 1e9)).toEqual({ ...passphrase, workFactor: 15 });
  expect(withinMemory(passphrase, 4e9)).toEqual(passphrase);
  expect(withinMemory(passphrase, undefined)).toEqual(passphrase);
  expect(withinMemory(key, 1e9)).toEqual(key);
});
