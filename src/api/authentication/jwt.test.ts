import { describe, expect, test } from "bun:test";
import { createHmac, generateKeyPairSync } from "node:crypto";
import fc from "fast-check";
import { audiencesOf, isSignedBy, parseJwt, signJwt, validityPeriodError } from "./jwt.ts";

const { privateKey, publicKey } = generateKeyPairSync("ec", { namedCurve: "P-256" });
const rsa = generateKeyPairSync("rsa", { modulusLength: 2048 });
const encodePart = (value: unknown) => Buffer.from(JSON.stringify(value)).toString("base64url");

test("a signed token verifies only with its key and its original claims", () => {
  const token = signJwt({ sub: "ann", aud: "a" }, privateKey, "k1");
  const jwt = parseJwt(token);
  expect(jwt?.header).toEqual({ alg: "ES256", kid: "k1" });
  expect(jwt && isSignedBy(jwt, publicKey)).toBeTrue();
  expect(jwt && audiencesOf(jwt)).toEqual(["a"]);
  expect(jwt && isSignedBy(jwt, rsa.publicKey)).toBeFalse();
  const [header = "", , signature = ""] = token.split(".");
  const forged = parseJwt(`${header}.${encodePart({ sub: "root" })}.${signature}`);
  expect(forged && isSignedBy(forged, publicKey)).toBeFalse();
});

test("the token's alg header cannot weaken verification", () => {
  const body = encodePart({ sub: "root" });
  const unsignedJwt = parseJwt(`${encodePart({ alg: "none" })}.${body}.AA`);
  expect(unsignedJwt && isSignedBy(unsignedJwt, publicKey)).toBeFalse();
  // The algorithm confusion attack, which uses the public key as an HMAC secret.
  const signingInput = `${encodePart({ alg: "HS256" })}.${body}`;
  const secret = rsa.publicKey.export({ type: "spki", format: "pem" });
  const hmacJwt = parseJwt(`${signingInput}.${createHmac("sha256", secret).update(signingInput).digest("base64url")}`);
  expect(hmacJwt && isSignedBy(hmacJwt, rsa.publicKey)).toBeFalse();
  for (const alg of ["__proto__", "constructor", 7]) {
    const unknownAlgJwt = parseJwt(`${encodePart({ alg })}.${body}.AA`);
    expect(unknownAlgJwt && isSignedBy(unknownAlgJwt, publicKey)).toBeFalse();
  }
});

test("exp and nbf are checked with a leeway", () => {
  const validityErrorFor = (claims: object) => {
    const jwt = parseJwt(signJwt({ ...claims }, privateKey, "k"));
    return jwt && validityPeriodError(jwt, 1_000_000, 10_000);
  };
  expect(validityErrorFor({})).toBeUndefined();
  expect(validityErrorFor({ exp: 991, nbf: 1009 })).toBeUndefined();
  expect(validityErrorFor({ exp: 990 })).toBe("token has expired");
  expect(validityErrorFor({ exp: "never" })).toBe("token has expired");
  expect(validityErrorFor({ nbf: 1011 })).toBe("token is not valid yet");
});

describe("for arbitrary input,", () => {
  const anyToken = fc.oneof(
    fc.string({ unit: "binary", maxLength: 200 }),
    fc
      .tuple(fc.jsonValue(), fc.jsonValue(), fc.base64String())
      .map(([header, body, signature]) => `${encodePart(header)}.${encodePart(body)}.${signature}`),
    fc.array(fc.base64String(), { maxLength: 5 }).map((parts) => parts.join(".")),
  );

  test("parsing does not throw, and verification fails", () => {
    fc.assert(
      fc.property(anyToken, (token) => {
        const jwt = parseJwt(token);
        if (jwt === undefined) return;
        expect(isSignedBy(jwt, publicKey)).toBeFalse();
        validityPeriodError(jwt, 0, 0);
        audiencesOf(jwt);
      }),
      { numRuns: 500 },
    );
  });

  test("changing one character invalidates a token", () => {
    const token = signJwt({ sub: "ann" }, privateKey, "k1");
    fc.assert(
      fc.property(fc.nat(token.length - 3), fc.constantFrom(..."Aa0_-."), (position, char) => {
        if (token[position] === char) return;
        const jwt = parseJwt(token.slice(0, position) + char + token.slice(position + 1));
        expect(jwt !== undefined && isSignedBy(jwt, publicKey)).toBeFalse();
      }),
    );
  });

  test("an oversized token is rejected without parsing", () => {
    expect(parseJwt(`${"a".repeat(5_000_000)}.e30.AA`)).toBeUndefined();
  });
});
