import { expect, test } from "bun:test";
import { realClock } from "../../env/real/clock.ts";
import { BearerTokens, type StaticToken, staticToken } from "../authentication/bearer_tokens.ts";
import { createAuthenticator } from "./authentication.ts";

const ann = staticToken("token-of-ann-0123", { name: "ann", groups: ["devs"] });
const bob = staticToken("token-of-bob-0123", { name: "bob", groups: [] });
const request = (token: string) => new Request("https://localhost/", { headers: { authorization: `Bearer ${token}` } });
const peer = { address: "127.0.0.1" };
const authenticator = (staticTokens: () => readonly StaticToken[]) =>
  createAuthenticator(new BearerTokens({ staticTokens, verifiers: [], audiences: ["wherry"], clock: realClock }));

test("each request on a connection is authenticated by its own token", async () => {
  const authenticate = authenticator(() => [ann, bob]);
  // No `await` is needed, because a static token is verified synchronously.
  expect(authenticate(request("token-of-ann-0123"), peer)).toEqual({
    name: "ann",
    groups: ["devs", "system:authenticated"],
  });
  expect(authenticate(request("token-of-bob-0123"), peer)).toMatchObject({ name: "bob" });
  await expect(Promise.resolve(authenticate(request("token-of-ann-012"), peer))).rejects.toThrow("Unauthorized");
  expect(authenticate(new Request("https://localhost/"), peer)).toBeUndefined();
});

test("a removed token is rejected, even on a connection that used it before", async () => {
  let tokens: StaticToken[] = [ann];
  const authenticate = authenticator(() => tokens);
  expect(authenticate(request("token-of-ann-0123"), peer)).toMatchObject({ name: "ann" });
  tokens = [bob];
  await expect(Promise.resolve(authenticate(request("token-of-ann-0123"), peer))).rejects.toThrow("Unauthorized");
});

test("a client certificate provides the user and a credential ID", () => {
  const certificate = { commonName: "ann", organizations: ["devs"], sha256: "ab12" };
  expect(authenticator(() => [])(request("ignored"), { ...peer, certificate })).toEqual({
    name: "ann",
    groups: ["devs", "system:authenticated"],
    extra: { "authentication.kubernetes.io/credential-id": ["X509SHA256=ab12"] },
  });
});
