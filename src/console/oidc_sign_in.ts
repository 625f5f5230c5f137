/**
 * OpenID Connect sign-in: the authorization code flow (OpenID Connect Core 1.0, 3.1) with PKCE (RFC 7636), for a public
 * or a confidential client. The server redeems the code, so JavaScript in the browser never sees a token or the client
 * secret.
 */
import { createHash } from "node:crypto";
import { z } from "zod";
import type { ClientInit, HttpClient } from "../env/http.ts";
import { describeError, type Log } from "../env/log.ts";
import { clientCredentials, withoutSecret } from "./client_credentials.ts";
import { type CookieKeyOptions, EncryptedCookie } from "./encrypted_cookie.ts";
import { fitsCookieSizeLimit, type SessionCookie } from "./session_cookie.ts";

export interface Issuer {
  readonly issuerUrl: string;
  readonly clientId: string;
  /** Absent for a public client. */
  readonly clientSecret?: string | undefined;
  readonly usernameClaim: string;
  readonly groupsClaim?: string | undefined;
  /** The issuer's CA certificate in PEM format (default: the system CAs). */
  readonly caPem?: string | undefined;
  readonly httpClient: HttpClient;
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
 * - "unknown": the ID token has the wrong nonce, or the cluster rejects it.
 * - "long": the ID token is too long for a cookie.
 */
export type OidcFailure = "unreachable" | "stale" | "denied" | "client" | "refused" | "unknown" | "long";

export const callbackPath = "/console/oidc/callback";

const httpsUrl = z.url({ protocol: /^https$/ });
const Discovery = z.object({
  issuer: z.string(),
  authorization_endpoint: httpsUrl,
  token_endpoint: httpsUrl,
  scopes_supported: z.array(z.string()).default([]),
  token_endpoint_auth_methods_supported: z.array(z.string()).default(["client_secret_basic"]),
});
const Tokens = z.object({ id_token: z.string() });
const Claims = z.object({ nonce: z.string() });
const SignInAttempt = z.object({ state: z.string(), nonce: z.string(), verifier: z.string(), redirectUri: z.string() });

/**
 * The limits for requests to the issuer. The timeout is short, because a browser is waiting. `attempts` does not apply
 * to the POST that redeems a code, which is never retried.
 */
const limits = { totalMs: 10_000, attempts: 2, maxBytes: 1 << 20 };
/**
 * How long the discovery document is cached, so that unauthenticated clients cannot cause a flood of requests to the
 * issuer.
 */
const discoveryCacheMs = 10_000;

export class OidcSignIn {
  readonly #options: OidcOptions;
  readonly #attemptCookie: EncryptedCookie<z.infer<typeof SignInAttempt>>;
  #discovery: { readonly atMs: number; readonly document: Promise<z.infer<typeof Discovery> | undefined> } | undefined;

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
    const redirectUri = `https://${request.headers.get("host") ?? new URL(request.url).host}${callbackPath}`;
    const attempt = { state: randomValue(), nonce: randomValue(), verifier: randomValue(), redirectUri };
    const url = new URL(discovery.authorization_endpoint);
    const query = {
      response_type: "code",
      client_id: issuer.clientId,
      redirect_uri: redirectUri,
      scope: scopesOf(issuer, discovery.scopes_supported).join(" "),
      state: attempt.state,
      nonce: attempt.nonce,
      code_challenge: createHash("sha256").update(attempt.verifier).digest("base64url"),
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
    const code = query.get("code");
    if (code === null) return failureRedirect("denied", deletionHeader);
    const discovery = await this.#discover();
    if (discovery === undefined) return failureRedirect("unreachable", deletionHeader);
    const tokensOrFailure = await this.#redeem(discovery, {
      grant_type: "authorization_code",
      code,
      redirect_uri: attempt.redirectUri,
      code_verifier: attempt.verifier,
    });
    if (typeof tokensOrFailure === "string") return failureRedirect(tokensOrFailure, deletionHeader);
    const token = tokensOrFailure.id_token;
    if (nonceOf(token) !== attempt.nonce || !(await isValidToken(token)))
      return failureRedirect("unknown", deletionHeader);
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
  async #redeem(discovery: z.infer<typeof Discovery>, grant: Readonly<Record<string, string>>) {
    const { issuer } = this.#options;
    const methods = discovery.token_endpoint_auth_methods_supported;
    const candidates = clientCredentials(issuer, methods);
    if (candidates.length === 0)
      issuer.log.warn("the OIDC issuer supports neither client_secret_basic nor client_secret_post", {
        methods: methods.join(", "),
      });
    for (const { headers, fields } of candidates) {
      const tokensOrFailure = await this.#request(discovery.token_endpoint, Tokens, {
        method: "POST",
        headers: { "content-type": "application/x-www-form-urlencoded", ...headers },
        body: new URLSearchParams({ ...grant, ...fields }).toString(),
        // Do not follow redirects, which would send the client secret to another URL.
        ...(issuer.clientSecret === undefined ? {} : { redirect: "manual" }),
      });
      if (tokensOrFailure !== "client") return tokensOrFailure;
    }
    return "client";
  }

  async #discover(): Promise<z.infer<typeof Discovery> | undefined> {
    const { clock, issuer } = this.#options;
    const atMs = clock.monotonicMs();
    if (this.#discovery === undefined || atMs - this.#discovery.atMs > discoveryCacheMs) {
      const MatchingDiscovery = Discovery.refine(
        (document) => document.issuer === issuer.issuerUrl,
        "the discovery document's issuer does not match --oidc-issuer-url",
      );
      const url = `${issuer.issuerUrl.replace(/\/$/, "")}/.well-known/openid-configuration`;
      this.#discovery = {
        atMs,
        document: this.#request(url, MatchingDiscovery).then((found) =>
          typeof found === "string" ? undefined : found,
        ),
      };
    }
    return this.#discovery.document;
  }

  /**
   * Sends a request to the issuer and parses the response. On failure, logs the cause and returns "client" if the
   * issuer rejected the client credentials, or "refused" for any other error.
   */
  async #request<T extends object>(
    url: string,
    schema: z.ZodType<T>,
    init: ClientInit = {},
  ): Promise<T | "client" | "refused"> {
    const { issuer } = this.#options;
    const { httpClient, caPem, log } = issuer;
    let isClientRejected = false;
    try {
      const tls = caPem === undefined ? {} : { caPem };
      const response = await httpClient.fetch(url, { ...init, tls, isExternal: true, limits });
      const text = await response.text();
      if (response.ok) return schema.parse(JSON.parse(text));
      isClientRejected = response.status === 401 || /"(invalid|unauthorized)_client"/.test(text);
      throw new Error(`HTTP status ${response.status}: ${withoutSecret(text, issuer).slice(0, 300)}`);
    } catch (error) {
      log.warn("console sign-in through the OIDC issuer failed", { url, error: describeError(error) });
      return isClientRejected ? "client" : "refused";
    }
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

function nonceOf(token: string): string | undefined {
  try {
    return Claims.parse(JSON.parse(Buffer.from(token.split(".")[1] ?? "", "base64url").toString())).nonce;
  } catch {
    return undefined;
  }
}

const failureRedirect = (reason: OidcFailure, ...cookies: readonly string[]) =>
  redirectTo(`/console/#failed=${reason}`, ...cookies);

function redirectTo(location: string, ...cookies: readonly string[]): Response {
  const headers = new Headers({ location, "cache-control": "no-store", "referrer-policy": "no-referrer" });
  for (const cookie of cookies) headers.append("set-cookie", cookie);
  return new Response(null, { status: 303, headers });
}
