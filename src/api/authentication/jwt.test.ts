import { describe, expect, test } from "bun:test";
import { createHmac, createPublicKey, generateKeyPairSync, sign } from "node:crypto";
import fc from "fast-check";
import { audiencesOf, isSignedBy, readJwt, signJwt, timeProblem } from "./jwt.ts";

const { privateKey, publicKey } = generateKeyPairSync("ec", { namedCurve: "P-256" });
const rsa = generateKeyPairSync("rsa", { modulusLength: 2048 });
const encodePart = (value: unknown) => Buffer.from(JSON.stringify(value)).toString("base64url");

test("a signed token verifies only with its key and its original claims", () => {
  const token = signJwt({ sub: "ann", aud: "a" }, privateKey, "k1");
  const jwt = readJwt(token);
  expect(jwt?.header).toEqual({ alg: "ES256", kid: "k1" });
  expect(jwt && isSignedBy(jwt, publicKey)).toBeTrue();
  expect(jwt && audiencesOf(jwt)).toEqual(["a"]);
  expect(jwt && isSignedBy(jwt, rsa.publicKey)).toBeFalse();
  const [head = "", , signature = ""] = token.split(".");
  const forged = readJwt(`${head}.${encodePart({ sub: "root" })}.${signature}`);
  expect(forged && isSignedBy(forged, publicKey)).toBeFalse();
});

test("the token's alg header cannot weaken verification", () => {
  const body = encodePart({ sub: "root" });
  const none = readJwt(`${encodePart({ alg: "none" })}.${body}.AA`);
  expect(none && isSignedBy(none, publicKey)).toBeFalse();
  // The algorithm confusion attack, which uses the public key as an HMAC secret.
  const signingInput = `${encodePart({ alg: "HS256" })}.${body}`;
  const secret = rsa.publicKey.export({ type: "spki", format: "pem" });
  const confused = readJwt(`${signingInput}.${createHmac("sha256", secret).update(signingInput).digest("base64url")}`);
  expect(confused && isSignedBy(confused, rsa.publicKey)).toBeFalse();
  for (const alg of ["__proto__", "constructor", 7]) {
    const odd = readJwt(`${encodePart({ alg })}.${body}.AA`);
    expect(odd && isSignedBy(odd, publicKey)).toBeFalse();
  }
});

test("RS256, which most issuers use, is accepted", () => {
  const signingInput = `${encodePart({ alg: "RS256" })}.${encodePart({ sub: "ann" })}`;
  const jwt = readJwt(
    `${signingInput}.${sign("sha256", Buffer.from(signingInput), rsa.privateKey).toString("base64url")}`,
  );
  expect(jwt && isSignedBy(jwt, createPublicKey(rsa.privateKey))).toBeTrue();
});

test("exp and nbf are checked with a leeway", () => {
  const problem = (claims: object) => {
    const jwt = readJwt(signJwt({ ...claims }, privateKey, "k"));
    return jwt && timeProblem(jwt, 1_000_000, 10_000);
  };
  expect(problem({})).toBeUndefined();
  expect(problem({ exp: 991, nbf: 1009 })).toBeUndefined();
  expect(problem({ exp: 990 })).toBe("token has expired");
  expect(problem({ exp: "never" })).toBe("token has expired");
  expect(problem({ nbf: 1011 })).toBe("token is not valid yet");
});

describe("for arbitrary input,", () => {
  const anyToken = fc.oneof(
    fc.string({ unit: "binary", maxLength: 200 }),
    fc
      .tuple(fc.jsonValue(), fc.jsonValue(), fc.base64String())
      .map(([head, body, end]) => `${encodePart(head)}.${encodePart(body)}.${end}`),
    fc.array(fc.base64String(), { maxLength: 5 }).map((parts) => parts.join(".")),
  );

  test("parsing does not throw, and verification fails", () => {
    fc.assert(
      fc.property(anyToken, (token) => {
        const jwt = readJwt(token);
        if (jwt === undefined) return;
        expect(isSignedBy(jwt, publicKey)).toBeFalse();
        timeProblem(jwt, 0, 0);
        audiencesOf(jwt);
      }),
      { numRuns: 500 },
    );
  });

  test("changing one character invalidates a token", () => {
    const token = signJwt({ sub: "ann" }, privateKey, "k1");
    fc.assert(
      fc.property(fc.nat(token.length - 3), fc.constantFrom(..."Aa0_-."), (at, char) => {
        if (token[at] === char) return;
        const jwt = readJwt(token.slice(0, at) + char + token.slice(at + 1));
        expect(jwt !== undefined && isSignedBy(jwt, publicKey)).toBeFalse();
      }),
    );
  });

  test("an oversized token is rejected without parsing", () => {
    expect(readJwt(`${"a".repeat(5_000_000)}.e30.AA`)).toBeUndefined();
  });
});
