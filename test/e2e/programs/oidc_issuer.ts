/**
 * An OpenID Connect issuer on loopback, for the console test: `bun oidc_issuer.ts PORT DIR`. It has one public client
 * and one user, and requires PKCE. It writes its CA certificate to DIR/issuer.crt once it is listening.
 */
import { createHash, generateKeyPairSync, randomUUID, sign } from "node:crypto";
import { writeFile } from "node:fs/promises";
import { join } from "node:path";
import { realClock } from "../../../src/env/real/clock.ts";
import { realPki } from "../../../src/env/real/pki/pki.ts";
import { realRandom } from "../../../src/env/real/random.ts";

const [port = "", directory = ""] = process.argv.slice(2);
const issuer = `https://127.0.0.1:${port}`;
const { publicKey, privateKey } = generateKeyPairSync("rsa", { modulusLength: 2048 });
const granted = new Map<string, URLSearchParams>();

function idToken(nonce: string | null): string {
  const iat = Math.floor(Date.now() / 1000);
  const user = { sub: "1", email: "ada@example.com", groups: ["staff"] };
  const claims = { iss: issuer, aud: "wherry", ...user, nonce, iat, exp: iat + 3600 };
  const signed = [{ alg: "RS256", kid: "one" }, claims]
    .map((part) => Buffer.from(JSON.stringify(part)).toString("base64url"))
    .join(".");
  return `${signed}.${sign("sha256", Buffer.from(signed), privateKey).toString("base64url")}`;
}

function loginPage(query: URLSearchParams): Response {
  const code = randomUUID();
  granted.set(code, query);
  const redirectUrl = (parameters: string) =>
    `${query.get("redirect_uri")}?state=${query.get("state")}&amp;${parameters}`;
  const links = `<a href="${redirectUrl(`code=${code}`)}">I am Ada</a> <a href="${redirectUrl("error=access_denied")}">Deny</a>`;
  return new Response(`<!doctype html><p>${query.get("scope")}</p>${links}`, {
    headers: { "content-type": "text/html" },
  });
}

function redeem(form: URLSearchParams): Response {
  const authorization = granted.get(form.get("code") ?? "");
  granted.delete(form.get("code") ?? "");
  const challenge = createHash("sha256")
    .update(form.get("code_verifier") ?? "")
    .digest("base64url");
  const isValid =
    authorization?.get("code_challenge_method") === "S256" &&
    authorization.get("code_challenge") === challenge &&
    authorization.get("redirect_uri") === form.get("redirect_uri") &&
    form.get("client_id") === "wherry" &&
    form.get("grant_type") === "authorization_code";
  return isValid
    ? Response.json({ access_token: "unused", token_type: "Bearer", id_token: idToken(authorization.get("nonce")) })
    : Response.json({ error: "invalid_grant" }, { status: 400 });
}

const pki = realPki(realClock, realRandom);
const ca = await pki.createCa("the test's issuer", 2);
const serverCertificate = await pki.issue(ca, {
  commonName: "issuer",
  ipAddresses: ["127.0.0.1"],
  usages: ["server"],
  validDays: 1,
});
Bun.serve({
  hostname: "127.0.0.1",
  port: Number(port),
  tls: { cert: serverCertificate.certificatePem, key: serverCertificate.privateKeyPem },
  async fetch(request) {
    const { pathname, searchParams } = new URL(request.url);
    if (pathname === "/authorize") return loginPage(searchParams);
    if (pathname === "/token") return redeem(new URLSearchParams(await request.text()));
    if (pathname === "/keys") return Response.json({ keys: [{ ...publicKey.export({ format: "jwk" }), kid: "one" }] });
    const endpoints = {
      authorization_endpoint: `${issuer}/authorize`,
      token_endpoint: `${issuer}/token`,
      jwks_uri: `${issuer}/keys`,
    };
    return Response.json({ issuer, ...endpoints, scopes_supported: ["openid", "email", "groups"] });
  },
});
await writeFile(join(directory, "issuer.crt"), ca.certificatePem);
