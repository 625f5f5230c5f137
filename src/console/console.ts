/**
 * Wraps the API handler to also serve the web console's page and sign-in routes. DESIGN.md lists the security
 * guarantees.
 */
import { z } from "zod";
import type { HttpHandler, Peer } from "../env/http.ts";
import { tryParseJson } from "../lib/json/try_parse.ts";
import type { AppFiles } from "./app_files.ts";
import type { CookieKeyOptions } from "./encrypted_cookie.ts";
import type { Issuer, OidcSignIn } from "./oidc_sign_in.ts";
import { pageHeaders, renderPage } from "./page.ts";
import {
  isConsolePath,
  isSameOrigin,
  messageResponse,
  oidcCallbackPath,
  pathOf,
  sessionKeyOfRequest,
  sessionKeyOfWebSocket,
  stripSessionCredentials,
} from "./requests.ts";
import { ServedFiles, textResponse } from "./served_files.ts";
import { createSessionCookie, fitsCookieSizeLimit, type SessionCookie } from "./session_cookie.ts";
import { SignInCodes } from "./sign_in_codes.ts";

export interface ConsoleOptions extends CookieKeyOptions {
  readonly api: HttpHandler;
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

const maxBodyLength = 64 * 1024;

const SignInRequest = z.union([
  // `page` is a random ID that the browser generates on each page load. A code normally works only once, but a request
  // with the same `page` may use it again, so that the browser can retry.
  z.object({ code: z.string(), page: z.string().optional() }),
  z.object({ token: z.string().trim().min(1) }),
]);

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
      if (isConsolePath(path)) return routes.serve(request, path, peer);
      if (request.headers.has("cookie")) applySession(request, sessionKeyOfRequest(request));
      return api.fetch(request, peer);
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
  #oidc: Promise<OidcSignIn> | undefined;

  constructor(options: ConsoleOptions, cookie: SessionCookie, codes: SignInCodes) {
    this.#options = options;
    this.#cookie = cookie;
    this.#codes = codes;
    this.#files = new ServedFiles(options.loadAppFiles);
  }

  async serve(request: Request, path: string, _peer: Peer): Promise<Response> {
    switch (`${request.method} ${path}`) {
      case "GET /console":
        return new Response(null, { status: 308, headers: { location: "/console/" } });
      case "GET /console/":
        return this.#page(request);
      case "POST /console/code":
        return this.#createCode(request);
      case "POST /console/session":
        return this.#signIn(request);
      case "GET /console/oidc":
        return (await this.#loadOidc())?.begin(request) ?? notFound(path);
      case `GET ${oidcCallbackPath}`:
        return (await this.#loadOidc())?.finish(request) ?? notFound(path);
      case "DELETE /console/session":
        return messageResponse(200, "Signed out.", { "set-cookie": this.#cookie.deletionHeader });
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
      hasSession: this.#cookie.hasValidCookie(request),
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
        "The console needs a token, and this kubeconfig has none. Create one with `wherry create token NAME`.",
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

  async #signIn(request: Request): Promise<Response> {
    if (!isSameOrigin(request))
      return messageResponse(403, "Cross-origin sign-in is not allowed. Sign in on the console's page.");
    const text = await request.text();
    const parsed = SignInRequest.safeParse(text.length > maxBodyLength ? undefined : tryParseJson(text));
    if (!parsed.success) return messageResponse(400, "Signing in requires a token or a code from `wherry console`.");
    const token = "code" in parsed.data ? this.#codes.redeem(parsed.data.code, parsed.data.page) : parsed.data.token;
    if (token === undefined)
      return messageResponse(401, "This link was already used or has expired. Run `wherry console` to get a new one.");
    if (!(await this.#options.isValidToken(token)))
      return messageResponse(
        401,
        "The cluster rejected this token. It is mistyped, has expired, or belongs to another cluster.",
      );
    const { cookie, key } = this.#cookie.create(token);
    if (!fitsCookieSizeLimit(cookie))
      return messageResponse(
        400,
        `This token has ${token.length} characters, which is too long for a browser cookie. Use a token of fewer than 2900 characters.`,
      );
    return Response.json(
      { message: "Signed in.", key },
      { headers: { "set-cookie": cookie, "cache-control": "no-store" } },
    );
  }
}

const notFound = (path: string) => messageResponse(404, `Not found in the console: ${path}`);
