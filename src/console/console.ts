/**
 * Wraps the API handler to also serve the web console's page and sign-in routes. DESIGN.md lists the security
 * guarantees.
 */

import { sessionLifetimeMs } from "../cluster/access/accounts.ts";
import { AttemptLimiter } from "../cluster/access/attempts.ts";
import type { HttpHandler, Peer } from "../env/http.ts";
import { StatusError } from "../kinds/meta/status_error.ts";
import { AccountRoutes } from "./account_routes.ts";
import { deviceLabel } from "./app/model/passkeys.ts";
import type { AppFiles } from "./app_files.ts";
import type { EndedSessions } from "./ended_sessions.ts";
import type { Issuer, OidcSignIn } from "./oidc_sign_in.ts";
import { pageHeaders, renderPage } from "./page.ts";
import type { PasskeysOptions } from "./passkeys.ts";
import { withPlainErrors } from "./plain_errors.ts";
import {
  isConsolePath,
  jsonResponse,
  messageResponse,
  oidcCallbackPath,
  pathOf,
  readJson,
  requireSameOrigin,
  sessionKeyOfRequest,
  sessionKeyOfWebSocket,
  stripSessionCredentials,
} from "./requests.ts";
import { ServedFiles, textResponse } from "./served_files.ts";
import { createSessionCookie, fitsCookieSizeLimit, type SessionCookie } from "./session_cookie.ts";
import { SignInCodes } from "./sign_in_codes.ts";
import { InvitationRequest, SignInRequest } from "./sign_in_request.ts";

export interface ConsoleOptions extends PasskeysOptions {
  readonly api: HttpHandler;
  readonly endedSessions: Pick<EndedSessions, "end">;
  /** Returns whether the API server accepts the token. */
  readonly isValidToken: (token: string) => Promise<boolean>;
  /** This server's address, such as "192.0.2.11:6443". A sign-in code is valid only on the server that issued it. */
  readonly address: string;
  /** Returns the console's public hostname, if one is configured and has a valid certificate. */
  readonly publicHost?: () => Promise<string | undefined>;
  /** The OpenID Connect issuer, if users can also sign in through one. */
  readonly issuer?: Issuer | undefined;
  /** Loads the console's static files. Throws if they cannot be bundled. */
  readonly loadAppFiles: () => Promise<AppFiles>;
}

export function withConsole(options: ConsoleOptions): HttpHandler {
  const { api } = options;
  const cookie = createSessionCookie(options);
  const codes = new SignInCodes(options.clock, options.random);
  const routes = new ConsoleRoutes(options, cookie, codes);
  // A browser proves its session with two values: the cookie, and the session key that it received at sign-in. If both
  // are valid, replace them with the user's bearer token.
  const applySession = (request: Request, key: string | undefined) => {
    const token = cookie.tokenOf(request, key);
    if (token === undefined) return;
    stripSessionCredentials(request);
    if (!request.headers.has("authorization")) request.headers.set("authorization", `Bearer ${token}`);
  };
  return {
    fetch(request, peer) {
      const path = pathOf(request.url);
      if (isConsolePath(path)) return routes.serve(request, path, peer).catch(errorResponse);
      if (!request.headers.has("cookie")) return api.fetch(request, peer);
      applySession(request, sessionKeyOfRequest(request));
      return api.fetch(request, peer).then(withPlainErrors).then(withoutProxyBuffering);
    },
    upgrade(request, peer) {
      if (request.headers.has("cookie")) applySession(request, sessionKeyOfWebSocket(request));
      return api.upgrade(request, peer);
    },
  };
}

class ConsoleRoutes {
  readonly #options: ConsoleOptions;
  readonly #cookie: SessionCookie;
  readonly #codes: SignInCodes;
  readonly #files: ServedFiles;
  readonly #accounts: AccountRoutes;
  readonly #attempts: AttemptLimiter;
  #oidc: Promise<OidcSignIn> | undefined;

  constructor(options: ConsoleOptions, cookie: SessionCookie, codes: SignInCodes) {
    this.#options = options;
    this.#cookie = cookie;
    this.#codes = codes;
    this.#files = new ServedFiles(options.loadAppFiles);
    this.#accounts = new AccountRoutes(options, cookie);
    this.#attempts = new AttemptLimiter(options.clock);
  }

  async serve(request: Request, path: string, peer: Peer): Promise<Response> {
    switch (`${request.method} ${path}`) {
      case "GET /console":
        return new Response(null, { status: 308, headers: { location: "/console/" } });
      case "GET /console/":
        return this.#page(request);
      case "POST /console/code":
        return this.#createCode(request);
      case "POST /console/session":
        return this.#signIn(request, peer);
      case "POST /console/invitation": {
        requireSameOrigin(request);
        const { invitation, page } = await readJson(request, InvitationRequest, "This requires an invitation's code.");
        return this.#attempts.run(peer, () => this.#accounts.describeInvitation(invitation, page));
      }
      case "POST /console/challenge":
        requireSameOrigin(request);
        return (await this.#accounts.passkeys()).beginSignIn(request);
      case "POST /console/passkeys/challenge": {
        requireSameOrigin(request);
        const person = await this.#accounts.personOf(request);
        return (await this.#accounts.passkeys()).beginRegistration(request, person);
      }
      case "POST /console/passkeys": {
        requireSameOrigin(request);
        const person = await this.#accounts.personOf(request);
        return this.#attempts.run(peer, async () => (await this.#accounts.passkeys()).register(request, person));
      }
      case "GET /console/passkeys":
        return this.#accounts.listPasskeys(request);
      case "DELETE /console/passkeys":
        requireSameOrigin(request);
        return this.#accounts.removePasskey(request);
      case "GET /console/oidc":
        return (await this.#loadOidc())?.begin(request) ?? notFound(path);
      case `GET ${oidcCallbackPath}`:
        return (await this.#loadOidc())?.finish(request) ?? notFound(path);
      case "DELETE /console/session":
        return this.#signOut(request);
      default:
        return request.method === "GET" && /\.(js|css)$/.test(path)
          ? this.#file(path, request.headers)
          : notFound(path);
    }
  }

  /** Loads the OpenID Connect library on first use. Returns undefined if no issuer is configured. */
  #loadOidc(): Promise<OidcSignIn> | undefined {
    const { issuer } = this.#options;
    if (issuer !== undefined)
      this.#oidc ??= import("./oidc_sign_in.ts").then(
        ({ OidcSignIn }) => new OidcSignIn({ ...this.#options, issuer, session: this.#cookie }),
      );
    return this.#oidc;
  }

  async #page(request: Request): Promise<Response> {
    const { issuer, random } = this.#options;
    const nonce = random.bytes(16).toBase64();
    const text = renderPage({
      nonce,
      issuerHost: issuer === undefined ? "" : new URL(issuer.issuerUrl).host,
      hasSession: this.#cookie.read(request) !== undefined,
      ...(await this.#files.pageAssets()),
    });
    return textResponse(text, pageHeaders("text/html; charset=utf-8", nonce), request.headers);
  }

  async #file(path: string, requestHeaders: Headers): Promise<Response> {
    try {
      return (await this.#files.serve(path.slice("/console/".length), requestHeaders)) ?? notFound(path);
    } catch (error) {
      return messageResponse(501, error instanceof Error ? error.message : String(error));
    }
  }

  /**
   * Exchanges a bearer token for a one-time sign-in code. `wherry console` calls this route with the token from the
   * user's kubeconfig.
   */
  async #createCode(request: Request): Promise<Response> {
    const token = /^Bearer +(\S+) *$/i.exec(request.headers.get("authorization") ?? "")?.[1];
    if (token === undefined)
      return messageResponse(
        400,
        "The console needs a token, and this kubeconfig has none. Run `wherry console` on a server, or get an invitation from `wherry invite NAME`.",
      );
    if (!(await this.#options.isValidToken(token))) return messageResponse(401, "The cluster rejected this token.");
    const { address, publicHost } = this.#options;
    const host = await publicHost?.();
    const code = this.#codes.create(token);
    // The code is valid only on this server, so append this server's IP address to the link. The console page passes
    // that address to the ingress proxy, which then routes the sign-in request here.
    const link = host && `https://${host}/console/#code=${code}_${address.replace(/:\d+$/, "").replaceAll(".", "_")}`;
    return Response.json({ code, address, link });
  }

  async #signIn(request: Request, peer: Peer): Promise<Response> {
    requireSameOrigin(request);
    const expected = "Signing in requires a passkey, an invitation, a token or a code from `wherry console`.";
    const body = await readJson(request, SignInRequest, expected);
    const token = await this.#attempts.run(peer, () => this.#tokenFor(body, request));
    const isAccountSession = "passkey" in body || "invitation" in body;
    const { cookie, key } = this.#cookie.create(token, isAccountSession ? sessionLifetimeMs / 1000 : undefined);
    if (!fitsCookieSizeLimit(cookie))
      return messageResponse(
        400,
        `This token has ${token.length} characters, which is too long for a browser cookie. Use a token of fewer than 2900 characters.`,
      );
    return jsonResponse({ message: "Signed in.", key }, cookie);
  }

  async #signOut(request: Request): Promise<Response> {
    const session = this.#cookie.read(request);
    const hasKey = this.#cookie.tokenOf(request, sessionKeyOfRequest(request)) !== undefined;
    if (session !== undefined && hasKey) await this.#options.endedSessions.end(session);
    return messageResponse(200, "Signed out.", { "set-cookie": this.#cookie.deletionHeader });
  }

  /** Returns the bearer token that a credential stands for. Throws StatusError 401. */
  async #tokenFor(body: SignInRequest, request: Request): Promise<string> {
    const { accounts, isValidToken } = this.#options;
    if ("passkey" in body) return (await this.#accounts.passkeys()).signIn(request, body.passkey);
    if ("invitation" in body) {
      const device = deviceLabel(request.headers.get("user-agent") ?? "");
      return (await accounts.redeem(body.invitation, { kind: "session", device, retryId: body.page })).token;
    }
    const token = "code" in body ? this.#codes.redeem(body.code, body.page) : body.token;
    if (token !== undefined && (await isValidToken(token))) return token;
    const problem =
      token === undefined
        ? "This link was already used or has expired. Run `wherry console` to get a new one."
        : "The cluster rejected this token. It is mistyped, has expired, or belongs to another cluster.";
    throw new StatusError(401, "Unauthorized", problem);
  }
}

/** Otherwise, nginx would hold back the events of a watch or a deploy until its buffer is full. */
function withoutProxyBuffering(response: Response): Response {
  response.headers.set("x-accel-buffering", "no");
  return response;
}

function errorResponse(error: unknown): Response {
  if (!(error instanceof StatusError)) throw error;
  return messageResponse(error.code, error.message);
}

const notFound = (path: string) => messageResponse(404, `Not found in the console: ${path}`);
