import { expect, test } from "bun:test";
import { createHmac, generateKeyPairSync, sign } from "node:crypto";
import type { Clock } from "../../env/clock.ts";
import { ManualClock, silentLog } from "../registry/cluster.test_support.ts";
import { type OidcSettings, OidcVerifier } from "./oidc_verifier.ts";

const issuerUrl = "https://id.example.com";
const clock: ManualClock & Clock = new ManualClock();
const nowSeconds = () => Math.floor(clock.now() / 1000);
const rsa = generateKeyPairSync("rsa", { modulusLength: 2048 });
const encodePart = (value: unknown) => Buffer.from(JSON.stringify(value)).toString("base64url");

function idToken(claims: object, kid = "k1", key = rsa.privateKey): string {
  const body = { iss: issuerUrl, aud: "wherry", exp: nowSeconds() + 600, sub: "42", ...claims };
  const signingInput = `${encodePart({ alg: "RS256", kid })}.${encodePart(body)}`;
  return `${signingInput}.${sign("sha256", Buffer.from(signingInput), key).toString("base64url")}`;
}

function createVerifier(changes: Partial<OidcSettings> = {}) {
  const fetchedUrls: string[] = [];
  const jwk = { ...rsa.publicKey.export({ format: "jwk" }), kid: "k1", use: "sig" };
  const documents: Record<string, unknown> = {
    [`${issuerUrl}/.well-known/openid-configuration`]: { issuer: issuerUrl, jwks_uri: `${issuerUrl}/keys` },
    [`${issuerUrl}/keys`]: { keys: [{ kty: "odd" }, jwk] },
  };
  const settings = { issuerUrl, clientId: "wherry", usernameClaim: "sub", groupsPrefix: "", ...changes };
  const httpClient = {
    fetch: async (url: string) => {
      fetchedUrls.push(url);
      return Response.json(documents[url] ?? {}, { status: documents[url] ? 200 : 404 });
    },
  };
  const verifier = new OidcVerifier({ settings, httpClient, clock, log: silentLog });
  const identityOf = async (claims: object, ...rest: [string?, typeof rsa.privateKey?]) =>
    (await verifier.verify(idToken(claims, ...rest)))?.identity;
  return { documents, fetchedUrls, identityOf, verifier };
}

test("the username is prefixed with the issuer, and the issuer's keys are fetched once", async () => {
  const { identityOf, fetchedUrls } = createVerifier({ groupsClaim: "groups", groupsPrefix: "oidc:" });
  expect(await identityOf({ groups: ["clerks"] })).toEqual({ name: `${issuerUrl}#42`, groups: ["oidc:clerks"] });
  expect(await identityOf({ groups: "night" })).toEqual({ name: `${issuerUrl}#42`, groups: ["oidc:night"] });
  expect(fetchedUrls).toHaveLength(2);
});

test("an email username has no prefix, and is rejected if email_verified is false", async () => {
  const { identityOf } = createVerifier({ usernameClaim: "email" });
  expect((await identityOf({ email: "jane@example.com", email_verified: true }))?.name).toBe("jane@example.com");
  await expect(identityOf({ email: "jane@example.com", email_verified: false })).rejects.toThrow("email not verified");
  await expect(identityOf({})).rejects.toThrow('no claim "email"');
});

test("an issuer cannot grant system groups", async () => {
  const { identityOf } = createVerifier({ groupsClaim: "groups" });
  expect((await identityOf({ groups: ["system:masters", "clerks"] }))?.groups).toEqual(["clerks"]);
});

test("rejects a token with an invalid audience, issuer, signature or expiry", async () => {
  const { identityOf, verifier, fetchedUrls } = createVerifier();
  await expect(identityOf({ aud: "shop" })).rejects.toThrow("expected audience");
  await expect(identityOf({ exp: undefined })).rejects.toThrow("no expiry");
  await expect(identityOf({ exp: nowSeconds() - 60 })).rejects.toThrow("expired");
  expect(await verifier.verify(idToken({ iss: "https://else.example.com" }))).toBeUndefined();
  const otherKey = generateKeyPairSync("rsa", { modulusLength: 2048 }).privateKey;
  await expect(identityOf({}, "k1", otherKey)).rejects.toThrow("signature");
  // An unknown key ID makes the verifier fetch the keys again, but at most once every 10 seconds.
  await identityOf({}, "k1");
  const fetchCountBefore = fetchedUrls.length;
  for (let attempt = 0; attempt < 5; attempt++) await expect(identityOf({}, "made-up")).rejects.toThrow("signature");
  expect(fetchedUrls).toHaveLength(fetchCountBefore);
  clock.advance(11_000);
  await identityOf({}, "made-up").catch(() => undefined);
  expect(fetchedUrls).toHaveLength(fetchCountBefore + 2);
});

test("a token cannot choose an algorithm without a signature, or use the public key as an HMAC secret", async () => {
  const { verifier } = createVerifier();
  const secret = rsa.publicKey.export({ type: "spki", format: "pem" });
  for (const alg of ["none", "HS256", "ES256", "__proto__"]) {
    const input = `${encodePart({ alg, kid: "k1" })}.${idToken({}).split(".")[1]}`;
    const token = `${input}.${createHmac("sha256", secret).update(input).digest("base64url")}`;
    await expect(verifier.verify(token)).rejects.toThrow("signature");
  }
});

test("cached keys stay valid while the issuer is down", async () => {
  const { identityOf, documents, fetchedUrls } = createVerifier();
  await identityOf({});
  delete documents[`${issuerUrl}/keys`];
  clock.advance(2 * 3_600_000);
  expect([(await identityOf({}))?.name, fetchedUrls.length]).toEqual([`${issuerUrl}#42`, 4]);
});

test("concurrent verifications share a single fetch of the issuer's keys", async () => {
  const { identityOf, fetchedUrls } = createVerifier();
  const identities = await Promise.all([identityOf({}), identityOf({}), identityOf({})]);
  expect(identities.map((identity) => identity?.name)).toEqual(Array(3).fill(`${issuerUrl}#42`));
  expect(fetchedUrls).toHaveLength(2);
});
