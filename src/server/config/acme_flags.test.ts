import { expect, test } from "bun:test";
import { readConfig } from "./read_config.ts";

const acmeOf = (...argv: string[]) =>
  readConfig({ argv, environment: {}, readYaml: () => undefined, hostName: () => "n1", hostAddress: () => "192.0.2.7" })
    .acme;

test("the ACME contact email and the external account binding are read from flags", () => {
  expect(acmeOf("--acme-email=ops@example.com", "--acme-eab-kid=k", "--acme-eab-hmac-key=c2Vj-_cmV0")).toMatchObject({
    email: "ops@example.com",
    externalAccount: { keyId: "k", hmacKey: "c2Vj-_cmV0" },
  });
});

test("an incomplete or malformed external account binding is rejected without printing the key", () => {
  expect(() => acmeOf("--acme-eab-kid=k")).toThrow("--acme-eab-kid requires --acme-eab-hmac-key");
  expect(() => acmeOf("--acme-eab-kid=k", "--acme-eab-hmac-key=top secret")).toThrow(
    /^--acme-eab-hmac-key is not base64url: copy/,
  );
  expect(() => acmeOf("--acme-email=ops")).toThrow("must be an address");
});
