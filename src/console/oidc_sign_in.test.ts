import { expect, test } from "bun:test";
import { createHash } from "node:crypto";
import type { Log } from "../env/log.ts";
import { VirtualClock } from "../sim/clock.ts";
import { SeededRandom } from "../sim/random.ts";
import { OidcSignIn } from "./oidc_sign_in.ts";
import { createSessionCookie } from "./session_cookie.ts";

const issuerUrl = "https://id.example.com";
const standardClaims = { iss: issuerUrl, aud: "wherry", sub: "1", iat: 1, exp: 2 ** 32 };
const encodePart = (part: object) => Buffer.from(JSON.stringify(part)).toString("base64url");
const idTokenWith = (claims: object) =>
  `${encodePart({ alg: "RS256" })}.${encodePart({ ...standardClaims, ...claims })}.signature`;
const cookiesOf = (response: Response) =>
  response.headers
    .getSetCookie()
    .map((cookie) => cookie.split(";")[0])
    .join("; ");

/**
 * Sets up a sign-in against a fake issuer. `discovery` overrides fields of the issuer's discovery document.
 * `client.secret` is the client secret that Wherry is configured with. `client.requiredAuth` is the only client
 * authentication that the issuer accepts: "post SECRET" (in the form body) or "basic ID:SECRET" (HTTP Basic).
 */
function setUp(discovery: object = {}, client?: { readonly secret: string; readonly requiredAuth: string }) {
  const keyOptions = { caKeyPem: "key", clock: new VirtualClock(), random: new SeededRandom(1) };
  const session = createSessionCookie(keyOptions);
  const issuer = {
    claims: {} as object | undefined,
    tokenRequests: [] as URLSearchParams[],
    warnings: [] as unknown[],
  };
  let nonce: string | null;
  const endpoints = { authorization_endpoint: `${issuerUrl}/auth?tenant=1`, token_endpoint: `${issuerUrl}/token` };
  const oidc = new OidcSignIn({
    ...keyOptions,
    session,
    isValidToken: async (token) => !Buffer.from(token.split(".")[1] ?? "", "base64url").includes("stranger"),
    issuer: {
      issuerUrl,
      clientId: "wherry",
      clientSecret: client?.secret,
      usernameClaim: "email",
      groupsClaim: "groups",
      log: { warn: (_: string, fields: unknown) => issuer.warnings.push(fields) } as unknown as Log,
      httpClient: {
        fetch: async (url, init) => {
          if (url !== endpoints.token_endpoint) return Response.json({ issuer: issuerUrl, ...endpoints, ...discovery });
          issuer.tokenRequests.push(new URLSearchParams(String(init?.body)));
          const header = new Headers(init?.headers).get("authorization");
          const sentAuth =
            header === null
              ? `post ${issuer.tokenRequests.at(-1)?.get("client_secret")}`
              : `basic ${atob(header.slice(6))}`;
          if (client !== undefined && sentAuth !== client.requiredAuth)
            return Response.json({ error: "invalid_client", request: [header, init?.body] }, { status: 401 });
          if (issuer.claims === undefined) return Response.json({ error: "invalid_grant" }, { status: 400 });
          return Response.json({
            access_token: "a",
            token_type: "Bearer",
            id_token: idTokenWith({ nonce, ...issuer.claims }),
          });
        },
      },
    },
  });
  const begin = async () => {
    const response = await oidc.begin(new Request("https://192.0.2.11:6443/console/oidc"));
    const location = response.headers.get("location") ?? "";
    const query = new URL(location, issuerUrl).searchParams;
    nonce = query.get("nonce");
    const finish = (callbackQuery = `code=c&state=${query.get("state")}`, cookie = cookiesOf(response)) =>
      oidc.finish(new Request(`${query.get("redirect_uri")}?${callbackQuery}`, { headers: { cookie } }));
    return { location, query, finish };
  };
  const sessionTokenOf = (response: Response) =>
    session.tokenOf(
      new Request(issuerUrl, { headers: { cookie: cookiesOf(response) } }),
      response.headers.get("location")?.split("#key=")[1],
    );
  return { ...keyOptions, issuer, begin, sessionTokenOf };
}

test("the code is redeemed with its PKCE verifier, and the token is stored only in the cookie", async () => {
  const { begin, issuer, sessionTokenOf } = setUp();
  const { query, finish } = await begin();
  expect(Object.fromEntries(query)).toMatchObject({
    tenant: "1",
    response_type: "code",
    scope: "openid email",
    redirect_uri: "https://192.0.2.11:6443/console/oidc/callback",
    code_challenge_method: "S256",
  });
  const response = await finish();
  const verifier = issuer.tokenRequests[0]?.get("code_verifier") ?? "";
  expect(query.get("code_challenge")).toBe(createHash("sha256").update(verifier).digest("base64url"));
  expect([response.headers.get("location"), sessionTokenOf(response)]).toEqual([
    expect.stringMatching(/^\/console\/#key=[0-9a-f]{32}$/),
    idTokenWith({ nonce: query.get("nonce") }),
  ]);
});

test("rejects an expired callback or a callback for another browser's sign-in", async () => {
  const { begin, issuer, clock } = setUp();
  const ownSignIn = await begin();
  const otherSignIn = await begin();
  const responses = [
    await ownSignIn.finish(`code=c&state=${otherSignIn.query.get("state")}`),
    await ownSignIn.finish("code=c"),
    await ownSignIn.finish(undefined, ""),
  ];
  await clock.advance(600_000);
  for (const response of [...responses, await ownSignIn.finish()])
    expect([response.headers.get("location"), cookiesOf(response)]).toEqual(["/console/#failed=stale", ""]);
  expect(issuer.tokenRequests).toEqual([]);
});

// Each row has the expected failure reason and the ID token's claims. If the claims are undefined, the issuer rejects
// the code. The cluster rejects the user "stranger".
test.each([
  ["unknown", { nonce: "of another sign-in" }],
  ["unknown", { sub: "stranger" }],
  ["unknown", { aud: "shop" }],
  ["long", { groups: "g".repeat(3000) }],
  ["refused", undefined],
])("an unusable token fails the sign-in with the reason %s", async (reason, claims) => {
  const { begin, issuer, sessionTokenOf } = setUp();
  issuer.claims = claims;
  const response = await (await begin()).finish();
  expect([response.headers.get("location"), sessionTokenOf(response)]).toEqual([
    `/console/#failed=${reason}`,
    undefined,
  ]);
});

test.each([{ issuer: "https://other.example.com" }, { authorization_endpoint: "http://id.example.com/auth" }])(
  "the browser is not redirected to an issuer whose discovery document has %j",
  async (discovery) => {
    const { begin, issuer } = setUp(discovery);
    expect((await begin()).location).toBe("/console/#failed=unreachable");
    expect(issuer.warnings.length).toBe(1);
  },
);

test("a code that another issuer has sent is not redeemed", async () => {
  const { begin, issuer } = setUp();
  const { query, finish } = await begin();
  const response = await finish(`code=c&state=${query.get("state")}&iss=https://other.example.com`);
  expect([response.headers.get("location"), issuer.tokenRequests]).toEqual(["/console/#failed=refused", []]);
});

const bothMethods = ["client_secret_post", "client_secret_basic"];

test.each([
  [undefined, "basic wherry:s%3A%2B+%C3%A9", 1],
  [bothMethods, "basic wherry:s%3A%2B+%C3%A9", 1],
  [["client_secret_post"], "post s:+ é", 1],
  [bothMethods, "post s:+ é", 2],
])(
  "authenticates to an issuer that lists the methods %j and requires %j",
  async (methods, requiredAuth, requestCount) => {
    const { begin, issuer } = setUp(
      { token_endpoint_auth_methods_supported: methods },
      { secret: "s:+ é", requiredAuth },
    );
    const { location, finish } = await begin();
    expect(location).not.toContain("secret");
    expect((await finish()).headers.get("location")).toStartWith("/console/#key=");
    expect(issuer.tokenRequests.map((form) => form.has("code_verifier"))).toEqual(Array(requestCount).fill(true));
  },
);

test.each([[bothMethods], [["private_key_jwt"]]])(
  "reports failed client authentication with the methods %j without logging the secret",
  async (methods) => {
    const { begin, issuer } = setUp(
      { token_endpoint_auth_methods_supported: methods },
      { secret: "hunter2", requiredAuth: "" },
    );
    expect((await (await begin()).finish()).headers.get("location")).toBe("/console/#failed=client");
    expect(issuer.warnings.length).toBeGreaterThan(0);
    expect(JSON.stringify(issuer.warnings)).not.toMatch(new RegExp(`hunter2|${btoa("wherry:hunter2")}`));
  },
);
