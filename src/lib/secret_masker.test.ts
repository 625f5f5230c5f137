import { expect, test } from "bun:test";
import { SecretMasker } from "./secret_masker.ts";

test("masks overlapping secrets and each line of a multi-line secret, but does not mask short values", () => {
  const masker = SecretMasker.forLogs(["token", "token-two", "first\r\nsecond\r\n", "on"], 4);
  expect(masker.mask("token-two, token, first, second, on")).toBe("***, ***, ***, ***, on");
});

test("replaces the values of variables in a message with their names", () => {
  const masker = SecretMasker.forMessages({ KEY: "hunter2", URL: "db://hunter2@db", DEBUG: "true" });
  expect(masker.mask("db://hunter2@db, hunter2, true")).toBe(`\${URL}, \${KEY}, true`);
});
