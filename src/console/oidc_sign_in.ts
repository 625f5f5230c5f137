/**
 * OpenID Connect sign-in: the authorization code flow (OpenID Connect Core 1.0, 3.1) with PKCE (RFC 7636), for a public
 * or a confidential client. The server redeems the code, so JavaScript in the browser never sees a token or the client
 * secret.
 */
import * as oauth from "oauth4webapi";
import { z } from "zod";
import { describeError, type Log } from "../env/log.ts";
import { discover, fetchFromIssuer, type IssuerConnection } from "../protocols/oidc/issuer.ts";
import { clientCredentials, withoutSecret } from "./client_credentials.ts";
import { type CookieKeyOptions, EncryptedCookie } from "./encrypted_cookie.ts";
import { oidcCallbackPath } from "./requests.ts";
import { fitsCookieSizeLimit, type SessionCookie } from "./session_cookie.ts";

export interface Issuer extends IssuerConnection {
  readonly clientId: string;
  /** Absent for a public client. */
  readonly clientSecret?: string | undefined;
  readonly usernameClaim: string;
  readonly groupsClaim?: string | undefined;
  readonly log: Log;
}

export interface OidcOptions extends CookieKeyOptions {
  readonly issuer: Issuer;
  readonly session: SessionCookie;
  readonly isValidToken: (token: string) => Promise<boolean>;
}

/**
 * Why a sign-in failed. The page has a fixed message for each reason, so it never displays text from the URL.
 * - "unreachable": the issuer's discovery document is unavailable or invalid.
 * - "stale": the attempt has expired, or was started in another browser.
 * - "denied": the issuer returned no authorization code.
 * - "client": the console could not authenticate to the issuer.
 * - "refused": the token request failed for another reason.
 * - "unknown": the ID token is invalid, such as by its nonce, or the cluster rejects it.
 * - "long": the ID token is too long for a cookie.
 */
export type OidcFailure = "unreachable" | "stale" | "denied" | "client" | "refused" | "unknown" | "long";

const httpsUrl = z.url({ protocol: /^https$/ });
/** The fields of the discovery document that the console needs, with their defaults. */
const Discovery = z.object({
  authorization_endpoint: httpsUrl,
  token_endpoint: httpsUrl,
  scopes_supported: z.array(z.string()).default([]),
  token_endpoint_auth_methods_supported: z.array(z.string()).default(["client_secret_basic"]),
});
type Discovery = oauth.AuthorizationServer & z.infer<typeof Discovery>;
const SignInAttempt = z.object({ state: z.string(), nonce: z.string(), verifier: z.string(), redirectUri: z.string() });
type SignInAttempt = z.infer<typeof SignInAttempt>;

/**
 * How long the discovery document is cached, so that unauthenticated clients cannot cause a flood of requests to the
 * issuer.
 */
const discoveryCacheMs = 10_000;

export class OidcSignIn {
  readonly #options: OidcOptions;
  readonly #attemptCookie: EncryptedCookie<SignInAttempt>;
  #discovery: { readonly atMs: number; readonly document: Promise<Discovery | undefined> } | undefined;

  constructor(options: OidcOptions) {
    this.#options = options;
    // SameSite=Lax, because the cookie must be sent when the issuer redirects the browser back.
    const spec = { purpose: "wherry console sign-in 1", maxAgeSeconds: 600, contentSchema: SignInAttempt };
    this.#attemptCookie = new EncryptedCookie({ ...spec, name: "__Host-wherry-oidc", sameSite: "Lax" }, options);
  }

  /** Redirects the browser to the issuer. */
  async begin(request: Request): Promise<Response> {
    const { issuer, random } = this.#options;
    const discovery = await this.#discover();
    if (discovery === undefined) return failureRedirect("unreachable");
    const randomValue = () => Buffer.from(random.bytes(32)).toString("base64url");
    const redirectUri = `https://${request.headers.get("host") ?? new URL(request.url).host}${oidcCallbackPath}`;
    const attempt = { state: randomValue(), nonce: randomValue(), verifier: randomValue(), redirectUri };
    const url = new URL(discovery.authorization_endpoint);
    const query = {
      response_type: "code",
      client_id: issuer.clientId,
      redirect_uri: redirectUri,
      scope: scopesOf(issuer, discovery.scopes_supported).join(" "),
      state: attempt.state,
      nonce: attempt.nonce,
      code_challenge: await oauth.calculatePKCECodeChallenge(attempt.verifier),
      code_challenge_method: "S256",
    };
    for (const [name, value] of Object.entries(query)) url.searchParams.set(name, value);
    return redirectTo(url.href, this.#attemptCookie.creationHeader(attempt));
  }

  /** Handles the issuer's redirect back to the console. */
  async finish(request: Request): Promise<Response> {
    const { session, isValidToken } = this.#options;
    const query = new URL(request.url).searchParams;
    const attempt = this.#attemptCookie.read(request);
    if (attempt === undefined || query.get("state") !== attempt.state) return failureRedirect("stale");
    const { deletionHeader } = this.#attemptCookie;
    if (!query.has("code")) return failureRedirect("denied", deletionHeader);
    const discovery = await this.#discover();
    if (discovery === undefined) return failureRedirect("unreachable", deletionHeader);
    const result = await this.#redeem(discovery, query, attempt).catch((error: unknown) => {
      this.#warn(error);
      return "refused" as const;
    });
    if (typeof result === "string") return failureRedirect(result, deletionHeader);
    const { id_token: token = "" } = result;
    if (!(await isValidToken(token))) return failureRedirect("unknown", deletionHeader);
    const { cookie, key } = session.create(token);
    return fitsCookieSizeLimit(cookie)
      ? redirectTo(`/console/#key=${key}`, cookie, deletionHeader)
      : failureRedirect("long", deletionHeader);
  }

  /**
   * Exchanges the authorization code for tokens. Tries each client authentication method in turn, because an issuer may
   * list several methods but accept only the one that this client is registered with. Retrying is safe, because a
   * request that fails client authentication does not use up the code.
   */
  async #redeem(server: Discovery, query: URLSearchParams, { state, nonce, verifier, redirectUri }: SignInAttempt) {
    const { issuer } = this.#options;
    const client = { client_id: issuer.clientId };
    const callback = oauth.validateAuthResponse(server, client, query, state);
    const methods = server.token_endpoint_auth_methods_supported;
    const candidates = clientCredentials(issuer, methods);
    if (candidates.length === 0)
      this.#warn(`the issuer supports neither client_secret_basic nor client_secret_post: ${methods.join(", ")}`);
    // With a client secret, do not follow redirects, which would send it to another URL.
    const redirects = issuer.clientSecret === undefined ? {} : { redirect: "manual" as const };
    for (const auth of candidates) {
      const response = await oauth.authorizationCodeGrantRequest(
        server,
        client,
        auth,
        callback,
        redirectUri,
        verifier,
        {
          [oauth.customFetch]: (url, { method, headers, body }) =>
            fetchFromIssuer(issuer, url, { method, headers, body: body.toString(), ...redirects }),
        },
      );
      if (response.ok)
        return oauth
          .processAuthorizationCodeResponse(server, client, response, { expectedNonce: nonce })
          .catch((error: unknown) => {
            this.#warn(error);
            return "unknown" as const;
          });
      const text = await response.text();
      this.#warn(`HTTP status ${response.status}: ${text}`);
      if (response.status !== 401 && !/"(invalid|unauthorized)_client"/.test(text)) return "refused";
    }
    return "client";
  }

  #discover(): Promise<Discovery | undefined> {
    const { clock, issuer } = this.#options;
    const atMs = clock.monotonicMs();
    if (this.#discovery === undefined || atMs - this.#discovery.atMs > discoveryCacheMs) {
      const document = discover(issuer).then((server) => ({ ...server, ...Discovery.parse(server) }));
      this.#discovery = { atMs, document: document.catch((error: unknown) => void this.#warn(error)) };
    }
    return this.#discovery.document;
  }

  #warn(error: unknown): void {
    const { issuer } = this.#options;
    // The cause of oauth4webapi's errors is not an error, but the issuer's response.
    const text = error instanceof oauth.OperationProcessingError ? error.message : describeError(error);
    issuer.log.warn("console sign-in through the OIDC issuer failed", {
      issuer: issuer.issuerUrl,
      error: withoutSecret(text, issuer).slice(0, 300),
    });
  }
}

/**
 * Returns the scopes that provide the username and groups claims. A groups scope is requested only if the issuer lists
 * it, because that scope is not standard and issuers reject unknown scopes.
 */
function scopesOf({ usernameClaim, groupsClaim }: Issuer, supported: readonly string[]): string[] {
  const nameScopes = usernameClaim === "sub" ? [] : [usernameClaim === "email" ? "email" : "profile"];
  const groupScopes = groupsClaim === undefined ? [] : [groupsClaim, "groups"].filter((one) => supported.includes(one));
  return [...new Set(["openid", ...nameScopes, ...groupScopes])];
}

const failureRedirect = (reason: OidcFailure, ...cookies: readonly string[]) =>
  redirectTo(`/console/#failed=${reason}`, ...cookies);

function redirectTo(location: string, ...cookies: readonly string[]): Response {
  const headers = new Headers({ location, "cache-control": "no-store", "referrer-policy": "no-referrer" });
  for (const cookie of cookies) headers.append("set-cookie", cookie);
  return new Response(null, { status: 303, headers });
}
