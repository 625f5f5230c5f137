import { expect, test } from "bun:test";
import { generateKeyPairSync, sign } from "node:crypto";
import type { Clock } from "../../env/clock.ts";
import { ManualClock, silentLog } from "../registry/cluster.test_support.ts";
import { type OidcSettings, OidcUsers } from "./oidc_users.ts";

const issuerUrl = "https://id.example.com";
const clock: ManualClock & Clock = new ManualClock();
const seconds = () => Math.floor(clock.now() / 1000);
const rsa = generateKeyPairSync("rsa", { modulusLength: 2048 });
const part = (value: unknown) => Buffer.from(JSON.stringify(value)).toString("base64url");

function idToken(claims: object, kid = "k1", key = rsa.privateKey): string {
  const body = { iss: issuerUrl, aud: "wherry", exp: seconds() + 600, sub: "42", ...claims };
  const signed = `${part({ alg: "RS256", kid })}.${part(body)}`;
  return `${signed}.${sign("sha256", Buffer.from(signed), key).toString("base64url")}`;
}

function users(changes: Partial<OidcSettings> = {}) {
  const asked: string[] = [];
  const jwk = { ...rsa.publicKey.export({ format: "jwk" }), kid: "k1", use: "sig" };
  const answers: Record<string, unknown> = {
    [`${issuerUrl}/.well-known/openid-configuration`]: { issuer: issuerUrl, jwks_uri: `${issuerUrl}/keys` },
    [`${issuerUrl}/keys`]: { keys: [{ kty: "odd" }, jwk] },
  };
  const settings = { issuerUrl, clientId: "wherry", usernameClaim: "sub", groupsPrefix: "", ...changes };
  const httpClient = {
    fetch: async (url: string) => {
      asked.push(url);
      return Response.json(answers[url] ?? {}, { status: answers[url] ? 200 : 404 });
    },
  };
  const verifier = new OidcUsers({ settings, httpClient, clock, log: silentLog });
  const who = async (claims: object, ...rest: [string?, typeof rsa.privateKey?]) =>
    (await verifier.verify(idToken(claims, ...rest)))?.identity;
  return { asked, who, verifier };
}

test("a person is who the issuer says, under its name, and the issuer is asked for its keys once", async () => {
  const { who, asked } = users({ groupsClaim: "groups", groupsPrefix: "oidc:" });
  expect(await who({ groups: ["clerks"] })).toEqual({ name: `${issuerUrl}#42`, groups: ["oidc:clerks"] });
  expect(await who({ groups: "night" })).toEqual({ name: `${issuerUrl}#42`, groups: ["oidc:night"] });
  expect(asked).toHaveLength(2);
});

test("an e-mail address stands by itself, when it was verified", async () => {
  const { who } = users({ usernameClaim: "email" });
  expect((await who({ email: "jane@example.com", email_verified: true }))?.name).toBe("jane@example.com");
  expect(who({ email: "jane@example.com", email_verified: false })).rejects.toThrow("email not verified");
  expect(who({})).rejects.toThrow('no claim "email"');
});

test("no issuer makes administrators", async () => {
  const { who } = users({ groupsClaim: "groups" });
  expect((await who({ groups: ["system:masters", "clerks"] }))?.groups).toEqual(["clerks"]);
});

test("tokens for others, of others, without an end, ended or signed by others do not count", async () => {
  const { who, verifier, asked } = users();
  expect(who({ aud: "shop" })).rejects.toThrow("expected audience");
  expect(who({ exp: undefined })).rejects.toThrow("no expiry");
  expect(who({ exp: seconds() - 60 })).rejects.toThrow("expired");
  expect(await verifier.verify(idToken({ iss: "https://else.example.com" }))).toBeUndefined();
  const other = generateKeyPairSync("rsa", { modulusLength: 2048 }).privateKey;
  expect(who({}, "k1", other)).rejects.toThrow("signature");
  // An unknown key triggers a fetch, but at a limited rate.
  await who({}, "k1");
  const before = asked.length;
  for (let again = 0; again < 5; again++) expect(who({}, "made-up")).rejects.toThrow("signature");
  expect(asked).toHaveLength(before);
  clock.advance(11_000);
  await who({}, "made-up").catch(() => undefined);
  expect(asked).toHaveLength(before + 2);
});

test("tokens that arrive while the keys are being fetched wait for them", async () => {
  const { who, asked } = users();
  const identities = await Promise.all([who({}), who({}), who({})]);
  expect(identities.map((identity) => identity?.name)).toEqual(Array(3).fill(`${issuerUrl}#42`));
  expect(asked).toHaveLength(2);
});
