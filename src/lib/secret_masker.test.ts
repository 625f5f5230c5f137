import { expect, test } from "bun:test";
import { SecretMasker } from "./secret_masker.ts";

test("masks overlapping secrets and each line of a CRLF secret, but no short values", () => {
  const masker = new SecretMasker(["token", "token-two", "first\r\nsecond\r\n", "on"], 4);
  expect(masker.mask("token-two, token, first, second, on")).toBe("***, ***, ***, ***, on");
});
