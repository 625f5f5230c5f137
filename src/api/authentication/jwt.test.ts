import { describe, expect, test } from "bun:test";
import { createHmac, generateKeyPairSync, type KeyObject, sign } from "node:crypto";
import * as fc from "fast-check";
import { InvalidToken } from "./bearer_tokens.ts";
import { audiencesOf, claimedIssuer, signJwt, verifyJwt } from "./jwt.ts";

const { privateKey, publicKey } = generateKeyPairSync("ec", { namedCurve: "P-256" });
const rsa = generateKeyPairSync("rsa", { modulusLength: 2048 });
const encodePart = (value: unknown) => Buffer.from(JSON.stringify(value)).toString("base64url");
const badSignature = "bad signature";

/** Returns the claims, or the message of InvalidToken. */
const outcomeOf = (token: string, key = publicKey) =>
  verifyJwt(token, { findKey: () => key, nowMs: 1_000_000, leewayMs: 10_000, badSignature }).catch((error: unknown) =>
    error instanceof InvalidToken ? error.message : Promise.reject(error),
  );

/** Signs as releases up to 0.4 did, without jose. */
function signDirectly(alg: string, claims: object, key: KeyObject): string {
  const input = `${encodePart({ alg, kid: "k1" })}.${encodePart(claims)}`;
  return `${input}.${sign("sha256", Buffer.from(input), { key, dsaEncoding: "ieee-p1363" }).toString("base64url")}`;
}

test("a signed token verifies only with its key and its original claims", async () => {
  const token = await signJwt({ iss: "us", sub: "ann" }, privateKey, "k1");
  expect([claimedIssuer(token), await outcomeOf(token)]).toEqual(["us", { iss: "us", sub: "ann" }]);
  expect(await outcomeOf(token, rsa.publicKey)).toBe(badSignature);
  const [header, , signature] = token.split(".");
  expect(await outcomeOf(`${header}.${encodePart({ sub: "root" })}.${signature}`)).toBe(badSignature);
});

test("a token of an earlier release verifies, and a new token has the same header and payload", async () => {
  const claims = { aud: ["a"], exp: 2000, "kubernetes.io": { namespace: "shop" } };
  const earlier = signDirectly("ES256", claims, privateKey);
  expect(await outcomeOf(earlier)).toEqual(claims);
  expect((await signJwt(claims, privateKey, "k1")).split(".", 2)).toEqual(earlier.split(".", 2));
});

test("the token's alg header cannot weaken verification", async () => {
  const body = encodePart({ sub: "root" });
  // The algorithm confusion attack, which uses the public key as an HMAC secret.
  const signingInput = `${encodePart({ alg: "HS256" })}.${body}`;
  const secret = rsa.publicKey.export({ type: "spki", format: "pem" });
  const hmacToken = `${signingInput}.${createHmac("sha256", secret).update(signingInput).digest("base64url")}`;
  expect(await outcomeOf(hmacToken, rsa.publicKey)).toBe(badSignature);
  for (const alg of ["none", "RS256", "PS256", "ES384", "__proto__", "constructor", 7])
    expect(await outcomeOf(`${encodePart({ alg })}.${body}.AA`)).toBe(badSignature);
});

test("RS256, which most issuers use, is accepted", async () => {
  expect(await outcomeOf(signDirectly("RS256", { sub: "ann" }, rsa.privateKey), rsa.publicKey)).toEqual({ sub: "ann" });
});

test("exp and nbf are checked with a leeway", async () => {
  const outcomeFor = (claims: object) => outcomeOf(signDirectly("ES256", claims, privateKey));
  expect(await outcomeFor({})).toEqual({});
  expect(await outcomeFor({ exp: 991, nbf: 1009 })).toEqual({ exp: 991, nbf: 1009 });
  expect(await outcomeFor({ exp: 990 })).toBe("token has expired");
  expect(await outcomeFor({ exp: "never" })).toBe('"exp" claim must be a number');
  expect(await outcomeFor({ nbf: 1011 })).toBe("token is not valid yet");
});

test("the audience is a string or a list", () => {
  expect([{}, { aud: "a" }, { aud: ["a", "b"] }].map(audiencesOf)).toEqual([[], ["a"], ["a", "b"]]);
});

describe("for arbitrary input,", () => {
  const anyToken = fc.oneof(
    fc.string({ unit: "binary", maxLength: 200 }),
    fc
      .tuple(fc.jsonValue(), fc.jsonValue(), fc.base64String())
      .map(([header, body, signature]) => `${encodePart(header)}.${encodePart(body)}.${signature}`),
    fc.array(fc.base64String(), { maxLength: 5 }).map((parts) => parts.join(".")),
  );

  test("reading the issuer does not throw, and verification fails", async () => {
    await fc.assert(
      fc.asyncProperty(anyToken, async (token) => {
        claimedIssuer(token);
        expect(await outcomeOf(token)).toBe(badSignature);
      }),
      { numRuns: 500 },
    );
  });

  test("changing one character invalidates a token", async () => {
    const token = await signJwt({ sub: "ann" }, privateKey, "k1");
    await fc.assert(
      fc.asyncProperty(fc.nat(token.length - 3), fc.constantFrom(..."Aa0_-."), async (position, char) => {
        if (token[position] === char) return;
        expect(await outcomeOf(token.slice(0, position) + char + token.slice(position + 1))).toBe(badSignature);
      }),
    );
  });

  test("an oversized token is rejected without parsing", () => {
    expect(claimedIssuer(`e30.${encodePart({ iss: "us", padding: "a".repeat(20_000) })}.AA`)).toBeUndefined();
  });
});
